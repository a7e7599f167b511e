package cluster

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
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
	"github.com/narad-mq/narad/internal/storage/disk"
	"github.com/narad-mq/narad/internal/storage/identity"
	"github.com/narad-mq/narad/internal/testing/testutil"
)

const formatTopic = "attributes"

// The whole life of data format 3, with this tree and the release before it.
func TestFMT21ANewFormatWaitsForEveryMemberAndThenShutsOutOlderReleases(t *testing.T) {
	c := newCluster(t, 3)
	released, current := testutil.ReleaseBinary(t, testutil.ReleaseFormat2), testutil.Binary(t)
	n1, n2, n3 := c.nodes[0], c.nodes[1], c.nodes[2]
	n1.Binary, n2.Binary, n3.Binary = current, released, released
	c.start(c.nodes...)
	testutil.Eventually(t, patience, func() bool {
		_, err := n1.client().EnsureTopic(t.Context(), client.CreateTopic{Name: formatTopic, Replicas: 3})
		return err == nil
	}, "the topic")
	n1.isHeldBackBy(n2, n3)
	n1.rejectsUnknownBatchFields() // without an origin
	n3.rejectsUnknownBatchFields()

	// Until a request needs the format, a node can be rolled back.
	n2.switchTo(current)
	n1.isHeldBackBy(n3)
	n3.switchTo(current)
	n1.seesMemberRead(n3, model.DataFormat3)
	n2.switchTo(released)
	n1.isHeldBackBy(n2)
	n2.switchTo(current)

	for _, n := range c.nodes {
		n.seesMemberRead(n2, model.DataFormat3)
	}
	follower, payloads := c.followers()[0], map[string]bool{}
	if err := follower.produceWithAttributes("invalid", "\xf0\x00"); err == nil || !strings.Contains(err.Error(), "attribute 30 is unknown") {
		t.Fatalf("an unknown attribute: %v", err)
	}
	beforeRaise := n1.backUpWith(current)
	for _, n := range c.nodes {
		n.isMarked(model.DataFormat2)
	}
	for i := range 10 {
		payload := fmt.Sprint("message-", i)
		payloads[payload] = true
		testutil.Eventually(t, patience, func() bool { return follower.produceWithAttributes(payload, attributesOf(payload)) == nil }, payload+" to be accepted")
	}
	for _, n := range c.nodes {
		n.isMarked(model.DataFormat3)
	}
	archive := n1.backUpWith(current)

	joiner := c.add()
	joiner.Binary = released
	c.launch(joiner)
	testutil.Eventually(t, patience, func() bool { return joiner.Logged("this node runs an older release than the cluster") }, "the join to be rejected")
	joiner.Kill()

	c.kill(n1, n2, n3)
	for _, n := range c.initial {
		n.isRejectedBy(released, "version 3")
	}
	c.start(n1, n2, n3)
	n3.delivers(formatTopic, payloads)
	c.kill(n1, n2, n3)
	c.storesAttributesOf(payloads)

	// This release treats the next format as the last one treats format 3.
	id, err := identity.Read(disk.OS{}, n1.Dir, n1.ID)
	id.Format = model.NewestDataFormat + 1
	if err := errors.Join(err, id.Save(disk.OS{}, n1.Dir)); err != nil {
		t.Fatal(err)
	}
	n1.isRejectedBy(current, fmt.Sprintf("written by a newer release (data format %d", id.Format))

	restoreInFormat3(c.beside(3), beforeRaise, archive, payloads, released, current)
}

// restoreInFormat3 checks that the format follows a backup, and a snapshot to a new member (FMT-25).
func restoreInFormat3(c *cluster, beforeRaise, archive string, payloads map[string]bool, released, current string) {
	t, first := c.t, c.nodes[0]
	for file, restores := range map[string]bool{beforeRaise: true, archive: false} {
		out, err := first.runOffline(released, "restore", file, "--token", "format")
		if (err == nil) != restores || !restores && !strings.Contains(out, "newer release") {
			t.Fatalf("the older release restores a backup: %v, want %t\n%s", err, restores, out)
		}
		if err := os.RemoveAll(first.Dir); err != nil {
			t.Fatal(err)
		}
	}
	for _, n := range c.initial {
		if out, err := n.runOffline(current, "restore", archive, "--token", "format"); err != nil {
			t.Fatalf("restore: %v\n%s", err, out)
		}
		n.Binary = current
		n.isRejectedBy(released, "version 3")
	}
	c.start(c.initial...)
	joiner := c.add() // the log of a restored cluster starts after a snapshot, so a joiner gets that
	joiner.Binary = current
	c.start(joiner)
	joiner.isMarked(model.DataFormat3)
	joiner.delivers(formatTopic, payloads)
	c.kill(c.nodes...)
	c.storesAttributesOf(payloads)
	joiner.isRejectedBy(released, "version 3")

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

func attributesOf(payload string) string {
	return string(testutil.HeaderAttributes("of", payload))
}

// produceWithAttributes sends a message as a remote child does. The error has the status and the response.
func (n *node) produceWithAttributes(payload, attrs string) error {
	return n.postBatch(fmt.Sprintf(`{"origin":%q,"messages":[{"source_offset":0,"source_time_ms":0,"payload_encoding":"base64","payload":%q,"attributes":%q}]}`,
		payload, base64.StdEncoding.EncodeToString([]byte(payload)), base64.StdEncoding.EncodeToString([]byte(attrs))))
}

func (n *node) postBatch(body string) error {
	resp, err := http.Post(n.url+"/v1/topics/"+formatTopic+"/produce/batch", "application/json", strings.NewReader(body))
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	var rejection struct{ Code, Error string }
	if err := json.NewDecoder(resp.Body).Decode(&rejection); err != nil || resp.StatusCode == http.StatusAccepted {
		return err
	}
	return fmt.Errorf("%d %s: %s", resp.StatusCode, rejection.Code, rejection.Error)
}

// storesAttributesOf checks that the logs of the stopped cluster hold the attributes of each message.
func (c *cluster) storesAttributesOf(payloads map[string]bool) {
	c.t.Helper()
	var logs []byte
	for _, n := range c.initial {
		segments, _ := filepath.Glob(filepath.Join(n.Dir, "topics", formatTopic, "*", "*.log"))
		for _, name := range segments {
			b, _ := os.ReadFile(name)
			logs = append(logs, b...)
		}
	}
	for payload := range payloads {
		if n := strings.Count(string(logs), attributesOf(payload)+payload); n < 2 {
			c.t.Errorf("%d replicas of %s have its attributes, want at least 2", n, payload)
		}
	}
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

// isHeldBackBy checks that a request for format 3 is rejected with the names of exactly these members.
func (n *node) isHeldBackBy(members ...*node) {
	t := n.c.t
	t.Helper()
	var names []string
	for _, m := range members {
		names = append(names, fmt.Sprintf("%q", m.ID))
	}
	for _, m := range n.c.nodes {
		format := model.DataFormat3
		if slices.Contains(members, m) {
			format--
		}
		n.seesMemberRead(m, format)
	}
	err := n.produceWithAttributes("too early", attributesOf("too early"))
	if text := fmt.Sprint(err); !strings.HasPrefix(text, "412 old_release:") || !strings.Contains(text, "remove "+strings.Join(names, ", ")+":") {
		t.Fatalf("got %v, want 412 old_release that names %s", err, names)
	}
	t.Log(err)
}

// rejectsUnknownBatchFields checks that the node, as the target of a remote child, would not drop a new field (FMT-27).
func (n *node) rejectsUnknownBatchFields() {
	t := n.c.t
	t.Helper()
	for _, body := range []string{`{"messages":[{"payload":1,"attributes":"AgA="}]}`, `{"attributes":1,"messages":[{"payload":1}]}`} {
		if text := fmt.Sprint(n.postBatch(body)); !strings.HasPrefix(text, "400 ") || !strings.Contains(text, "attributes") {
			t.Fatalf("%s: %s", body, text)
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
