package cluster

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/narad-mq/narad/client"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/testing/testutil"
)

// The whole life of a new data format, with the last release, this tree and a rehearsal of the next.
func TestFMT21ANewFormatWaitsForEveryMemberAndThenShutsOutOlderReleases(t *testing.T) {
	c := newCluster(t, 3)
	released, current, next := testutil.ReleaseBinary(t, testutil.ReleaseFormat2), testutil.Binary(t), rehearsalBuild(t)
	n1, n2, n3 := c.nodes[0], c.nodes[1], c.nodes[2]
	n1.Binary, n2.Binary, n3.Binary = next, current, released
	c.start(c.nodes...)
	testutil.Eventually(t, patience, func() bool {
		_, err := n1.client().EnsureTopic(t.Context(), client.CreateTopic{Name: nextFormatTopic, Replicas: 3})
		return err == nil
	}, "the topic")
	n1.isHeldBackBy(n2, n3)
	n3.rejectsUnknownBatchFields()

	// Until a request needs the format, a node can be rolled back.
	n2.switchTo(next)
	n1.isHeldBackBy(n3)
	n3.switchTo(next)
	n1.seesMemberRead(n3, nextFormat)
	n2.switchTo(released)
	n1.isHeldBackBy(n2)
	n2.switchTo(next)

	follower, payloads := c.followers()[0], map[string]bool{}
	for _, n := range c.nodes {
		n.seesMemberRead(n2, nextFormat)
		n.isMarked(model.DataFormat2)
	}
	for i := range 10 {
		payload := fmt.Sprint("message-", i)
		payloads[payload] = true
		testutil.Eventually(t, patience, func() bool { return follower.needNextFormat(payload) == nil }, payload+" to be accepted")
	}
	for _, n := range c.nodes {
		n.isMarked(nextFormat)
	}
	archive := n1.backUpWith(next)

	for _, older := range []string{released, current} {
		joiner := c.add()
		joiner.Binary = older
		c.launch(joiner)
		testutil.Eventually(t, patience, func() bool { return joiner.Logged("this node runs an older release than the cluster") }, "the join to be rejected")
		joiner.Kill()
	}

	c.kill(n1, n2, n3)
	for _, n := range c.initial {
		n.isRejectedBy(released, fmt.Sprintf("version %d", nextFormat))
		n.isRejectedBy(current, fmt.Sprintf("written by a newer release (data format %d", nextFormat))
	}
	c.start(n1, n2, n3)
	n3.delivers(nextFormatTopic, payloads)
	c.kill(n1, n2, n3)

	restoreInNextFormat(c.beside(3), archive, payloads, released, current, next)
}

// restoreInNextFormat checks that the format follows a backup, and a snapshot to a new member.
func restoreInNextFormat(c *cluster, archive string, payloads map[string]bool, released, current, next string) {
	t, first := c.t, c.nodes[0]
	restore := []string{"restore", archive, "--token", "rehearsal"}
	for _, older := range []string{released, current} {
		if out, err := first.runOffline(older, restore...); err == nil || !strings.Contains(out, "newer release") {
			t.Fatalf("restore with an older release: %v\n%s", err, out)
		}
		if err := os.RemoveAll(first.Dir); err != nil {
			t.Fatal(err)
		}
	}
	for _, n := range c.initial {
		if out, err := n.runOffline(next, restore...); err != nil {
			t.Fatalf("restore: %v\n%s", err, out)
		}
		n.Binary = next
		n.isRejectedBy(released, fmt.Sprintf("version %d", nextFormat))
	}
	c.start(c.initial...)
	joiner := c.add() // the log of a restored cluster starts after a snapshot, so a joiner gets that
	joiner.Binary = next
	c.start(joiner)
	joiner.isMarked(nextFormat)
	joiner.delivers(nextFormatTopic, payloads)
	c.kill(c.nodes...)
	joiner.isRejectedBy(released, fmt.Sprintf("version %d", nextFormat))

	// The released build suggests removing an identity file that it cannot read. That gets it no further.
	if err := os.Remove(filepath.Join(first.Dir, "identity")); err != nil {
		t.Fatal(err)
	}
	before := checksums(t, filepath.Join(first.Dir, "topics"))
	first.Binary = released
	if len(before) == 0 || first.Launch() || !first.Logged("written by a newer Narad release") || !maps.Equal(before, checksums(t, filepath.Join(first.Dir, "topics"))) {
		t.Fatalf("the released build opened a newer directory without identity: %s", first.LastWords())
	}
}

func (n *node) switchTo(binary string) {
	n.c.t.Helper()
	n.c.stop(n)
	n.Binary = binary
	n.c.start(n)
}

func (n *node) needNextFormat(payload string) error {
	return n.client().Produce(n.c.t.Context(), nextFormatTopic, client.Message{Payload: []byte(payload)})
}

func (n *node) seesMemberRead(member *node, format model.DataFormat) {
	n.c.t.Helper()
	n.awaitFormat(fmt.Sprintf("narad_member_data_format{member=%q}", member.ID), format)
}

func (n *node) isMarked(format model.DataFormat) {
	n.c.t.Helper()
	n.awaitFormat("narad_data_format", format)
}

func (n *node) awaitFormat(series string, format model.DataFormat) {
	n.c.t.Helper()
	testutil.Eventually(n.c.t, patience, func() bool { v, _ := n.metric(series); return v == float64(format) },
		fmt.Sprintf("%s of %s to be %d", series, n.ID, format))
}

// isHeldBackBy checks that a request for the next format is rejected with the names of exactly these members.
func (n *node) isHeldBackBy(members ...*node) {
	t := n.c.t
	t.Helper()
	var names []string
	for _, m := range members {
		names = append(names, fmt.Sprintf("%q", m.ID))
	}
	for _, m := range n.c.nodes {
		format := nextFormat
		if slices.Contains(members, m) {
			format--
		}
		n.seesMemberRead(m, format)
	}
	err := n.needNextFormat("too early")
	e, ok := errors.AsType[*client.Error](err)
	if !ok || e.Status != http.StatusPreconditionFailed || e.Code != "old_release" || !strings.Contains(e.Message, "remove "+strings.Join(names, ", ")+":") {
		t.Fatalf("got %v, want 412 old_release that names %s", err, names)
	}
	t.Log(e.Message)
}

// rejectsUnknownBatchFields checks that the node, as the target of a remote child, would not drop a new field (FMT-27).
func (n *node) rejectsUnknownBatchFields() {
	t := n.c.t
	t.Helper()
	for _, body := range []string{`{"messages":[{"payload":1,"later":1}]}`, `{"later":1,"messages":[{"payload":1}]}`} {
		resp, err := http.Post(n.url+"/v1/topics/"+nextFormatTopic+"/produce/batch", "application/json", strings.NewReader(body))
		if err != nil {
			t.Fatal(err)
		}
		text, _ := io.ReadAll(resp.Body)
		if _ = resp.Body.Close(); resp.StatusCode != http.StatusBadRequest || !strings.Contains(string(text), "later") {
			t.Fatalf("%s: %d %s", body, resp.StatusCode, text)
		}
	}
}

// isRejectedBy checks that a binary exits with a text and leaves every byte of the stopped node's directory.
func (n *node) isRejectedBy(binary, text string) {
	t := n.c.t
	t.Helper()
	own, before, said := n.Binary, checksums(t, n.Dir), len(n.LogLines(text))
	n.Binary, n.Env = binary, n.c.environment(n)
	if n.Launch() || n.ExitCode() == 0 || len(n.LogLines(text)) == said {
		t.Fatalf("%s: want %s to exit with %q: %s", n.ID, binary, text, n.LastWords())
	}
	if after := checksums(t, n.Dir); !maps.Equal(before, after) {
		t.Fatalf("%s: the directory changed from\n%v to\n%v", n.ID, before, after)
	}
	n.Binary = own
}

func (n *node) runOffline(binary string, args ...string) (string, error) {
	cmd := exec.Command(binary, append(args, "--addr", n.Addr, "--node-id", n.ID, "--data-dir", n.Dir)...)
	cmd.Env = append(os.Environ(), n.c.environment(n)...)
	out, err := cmd.CombinedOutput()
	return string(out), err
}

func (n *node) backUpWith(binary string) (file string) {
	t := n.c.t
	t.Helper()
	file = filepath.Join(t.TempDir(), "backup")
	if out, err := exec.Command(binary, "backup", file, "--server", n.url).CombinedOutput(); err != nil {
		t.Fatalf("backup: %v\n%s", err, out)
	}
	return file
}

// checksums returns the SHA-256 of every file below dir, by path.
func checksums(t *testing.T, dir string) map[string]string {
	t.Helper()
	sums := map[string]string{}
	if err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		b, err := os.ReadFile(path)
		sums[path] = fmt.Sprintf("%x", sha256.Sum256(b))
		return err
	}); err != nil {
		t.Fatal(err)
	}
	return sums
}
