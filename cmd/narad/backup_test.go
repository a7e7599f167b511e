package main

import (
	"bytes"
	"crypto/rand"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/narad-mq/narad/client"
	"github.com/narad-mq/narad/internal/testing/testutil"
)

// failsWith runs a command that has to fail, and to say so with a text.
func failsWith(t *testing.T, text, stdin string, args ...string) {
	t.Helper()
	if code, out, errOut := cli(t, stdin, args...); code != exitFailure || !strings.Contains(out+errOut, text) {
		t.Errorf("narad %s: exit code %d, want %q in\n%s%s", strings.Join(args, " "), code, text, out, errOut)
	}
}

func TestBAK1BackupAndRestoreOfASecuredNode(t *testing.T) {
	testutil.Long(t)
	const password = "a password of this test"
	from := securedNode(t, t.TempDir(), adminPasswordEnv+"="+password)
	from.Start()
	t.Setenv("NARAD_ADDR", from.URL)
	t.Setenv("NARAD_USER", "admin")
	t.Setenv("NARAD_PASS", password)
	t.Setenv("NARAD_CLUSTER_ADDR", "127.0.0.1:0")
	cl := from.Client(client.WithBasicAuth("admin", password))
	_, err := cl.CreateTopic(t.Context(), client.CreateTopic{Name: "orders", Schema: []byte(`{"type":"integer"}`)})
	_, err2 := cl.CreateUser(t.Context(), "shop", password, client.Grant{Action: "produce", Patterns: []string{"orders"}})
	if err := errors.Join(err, err2); err != nil {
		t.Fatal(err)
	}
	must(t, "", "produce", "orders", "111", "--key", "k")
	must(t, "", "consume", "orders", "--wait", "30s", "--ack")
	from.Stop() // so that the ack is certainly written
	from.Start()
	t.Setenv("NARAD_ADDR", from.URL)
	must(t, "", "produce", "orders", "222", "--key", "k")

	file := filepath.Join(t.TempDir(), "b.narad")
	failsWith(t, "admin", "", "backup", file, "--user", "shop")
	if left, _ := os.ReadDir(filepath.Dir(file)); len(left) > 0 {
		t.Errorf("a backup that failed left %v", left)
	}
	out, progress := must(t, "", "backup", file)
	want(t, "progress", progress, `(?s).*backing up: 100%.*`)
	if verified, _ := must(t, "", "restore", file, "--verify-only"); verified != out {
		t.Errorf("taken:\n%sverified:\n%s", out, verified)
	}
	failsWith(t, "never overwrites", "", "backup", file)
	failsWith(t, "overwrites nothing", "", "restore", file, "--data-dir", from.Dir)
	failsWith(t, "a node is running on this directory", "", "server", "check", "--addr", "127.0.0.1:0", "--node-id", "n1", "--data-dir", from.Dir)
	piped, _ := must(t, "", "backup", "-")
	from.Stop()

	to := securedNode(t, filepath.Join(t.TempDir(), "data"))
	to.ID = "other"
	cut := piped[:len(piped)-1]
	if err := os.WriteFile(file+".cut", []byte(cut), 0o600); err != nil {
		t.Fatal(err)
	}
	failsWith(t, "cut short; nothing was written", "", "restore", file+".cut", "--data-dir", to.Dir)
	failsWith(t, "cluster.peers is not set", "", "restore", file+".cut", "--data-dir", to.Dir, "--token", "drill")
	half := testutil.NewNode(t, t.TempDir())
	failsWith(t, "cut short", cut, "restore", "-", "--data-dir", half.Dir)
	if half.Launch() || !half.Logged("did not finish") {
		t.Error("a node starts on half a restore")
	}

	must(t, "", "restore", file, "--node-id", to.ID, "--data-dir", to.Dir, "--by", "ann")
	must(t, "", "server", "check", "--addr", "127.0.0.1:0", "--node-id", to.ID, "--data-dir", to.Dir)
	to.Start()
	t.Setenv("NARAD_ADDR", to.URL)
	out, _ = must(t, "", "consume", "orders", "--wait", "30s", "--ack")
	want(t, "what was not acked", out, `\[p\d @1\] key=k .* 222\n`)
	failsWith(t, "schema", "", "produce", "orders", `"text"`, "--user", "shop")
	must(t, "", "produce", "orders", "333", "--key", "k", "--user", "shop")
	out, _ = must(t, "", "consume", "orders", "--wait", "30s", "--ack")
	want(t, "the next message", out, `\[p\d @2\] key=k .* 333\n`)
	if !from.Logged(`"cluster.backup"`, `"shop"`, `"denied"`) || !from.Logged(`"cluster.backup"`, `"admin"`, `"ok"`) || !to.Logged(`"cluster.restore"`, `"ann"`) {
		t.Error("an audit line is missing")
	}
}

// The archive is larger than the buffers of a connection, so the node is in its middle until it is read.
func TestBK3ABackupThatFailsHasNoEnd(t *testing.T) {
	testutil.Long(t)
	n := testutil.NewNode(t, t.TempDir())
	n.Start()
	t.Setenv("NARAD_ADDR", n.URL)
	cl := n.Client()
	must(t, "", "topic", "create", "big")
	must(t, "", "topic", "create", "later", "--parent", "big", "--delay", "1h") // parents are read first, by name
	must(t, "", "topic", "create", "parent")
	must(t, "", "topic", "create", "child", "--parent", "parent")
	noise := make([]byte, 1_000_000)
	rand.Read(noise)
	for range 48 {
		if _, err := cl.ProduceCommitted(t.Context(), "big", client.Message{Payload: noise}); err != nil {
			t.Fatal(err)
		}
	}
	n.Stop() // none is left in the WAL, which is read before the metadata
	n.Start()
	t.Setenv("NARAD_ADDR", n.URL)
	archive, err := n.Client().Backup(t.Context())
	if err == nil {
		defer archive.Close()
		_, err = io.CopyN(io.Discard, archive, 4096)
	}
	if err != nil {
		t.Fatal(err)
	}
	failsWith(t, "another backup", "", "backup", "-")
	must(t, "", "topic", "delete", "parent", "--force")
	rest, err := io.ReadAll(archive)
	if failures, _ := n.Metric("narad_backup_failures_total"); err == nil || failures != 1 || !bytes.Contains(rest, []byte("take the backup again")) {
		t.Errorf("%d bytes, %v, %v failures", len(rest), err, failures)
	}
}

func TestBackupOverwritesNoFileThatAppearsMeanwhile(t *testing.T) {
	name := filepath.Join(t.TempDir(), "b.narad")
	err := createAtomic(name, func(io.Writer) error { return os.WriteFile(name, []byte("another"), 0o600) })
	kept, _ := filepath.Glob(name + ".*")
	if has, _ := os.ReadFile(name); !errors.Is(err, os.ErrExist) || string(has) != "another" || len(kept) != 1 {
		t.Errorf("%v; the file has %q, beside it are %v", err, has, kept)
	}
}
