// Package migrate_test migrates the format-1 fixtures in testdata; see docs/spec/migration.md.
package migrate_test

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io/fs"
	"maps"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/narad-mq/narad/internal/testing/testutil"
	"github.com/narad-mq/narad/tests/migrate/format1"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func narad(t *testing.T, env []string, args ...string) (output string, err error) {
	cmd := exec.Command(testutil.Binary(t), args...)
	cmd.Env = append(os.Environ(), env...)
	b, err := cmd.CombinedOutput()
	return string(b), err
}

// snapshot describes every file and directory by its modification time and content.
func snapshot(t *testing.T, dirs []string) map[string]string {
	all := map[string]string{}
	for _, dir := range dirs {
		if err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
			if err != nil {
				return err
			}
			if all[path] = must(d.Info()).ModTime().String(); !d.IsDir() {
				all[path] += fmt.Sprint(sha256.Sum256(must(os.ReadFile(path))))
			}
			return nil
		}); err != nil {
			t.Fatal(err)
		}
	}
	return all
}

// freePorts returns distinct loopback ports that are free for TCP and UDP.
func freePorts(n int) (ports []int) {
	for len(ports) < n {
		tcp := must(net.Listen("tcp", "127.0.0.1:0"))
		defer tcp.Close()
		if udp, err := net.ListenPacket("udp", tcp.Addr().String()); err == nil {
			defer udp.Close()
			ports = append(ports, tcp.Addr().(*net.TCPAddr).Port)
		}
	}
	return ports
}

// restore starts a secured cluster of the given size from an archive and returns its first node.
func restore(t *testing.T, archive string, size int) *testutil.Node {
	nodes := make([]*testutil.Node, size)
	var peers []string
	ports := freePorts(2 * size)
	for i := range nodes {
		n := testutil.NewNode(t, t.TempDir())
		n.ID, n.Env = fmt.Sprint("new", i), []string{"NARAD_SECURITY_ENABLED=true", "NARAD_CLUSTER_ADDR=127.0.0.1:0"}
		nodes[i], peers = n, append(peers, fmt.Sprintf("%s@127.0.0.1:%d/%d", n.ID, ports[2*i], ports[2*i+1]))
	}
	for i, n := range nodes {
		args := []string{"restore", archive, "--node-id", n.ID, "--data-dir", n.Dir}
		if size > 1 {
			n.Addr, args = fmt.Sprint("127.0.0.1:", ports[2*i+1]), append(args, "--token", "migrated")
			n.Env = append(n.Env, "NARAD_HTTP_ADDR="+n.Addr, fmt.Sprint("NARAD_CLUSTER_ADDR=127.0.0.1:", ports[2*i]), "NARAD_CLUSTER_PEERS="+strings.Join(peers, ","),
				"NARAD_CLUSTER_SECRET=the-secret-of-the-restored-cluster", "NARAD_SECURITY_ALLOW_PLAINTEXT_RAFT=true")
		}
		if out, err := narad(t, n.Env, args...); err != nil {
			t.Fatalf("restore: %v\n%s", err, out)
		}
	}
	for _, n := range nodes {
		if !n.Launch() {
			t.Fatalf("%s did not start: %s", n.ID, n.LastWords())
		}
	}
	for _, n := range nodes {
		testutil.Eventually(t, patience, n.Ready, n.ID+" to become ready")
	}
	return nodes[0]
}

func TestMIG1EverythingSurvivesMigrationAndRestore(t *testing.T) {
	for _, c := range []struct {
		fixture string
		nodes   int
	}{{format1.Node, 1}, {format1.Cluster, 1}, {format1.Cluster, 3}} {
		t.Run(fmt.Sprintf("%s to %d", c.fixture, c.nodes), func(t *testing.T) {
			f := format1.Unpack(t, c.fixture)
			before := snapshot(t, f.Dirs)
			archive := filepath.Join(t.TempDir(), "old.narad")
			// The member whose metadata is behind comes first.
			args := append([]string{"migrate", "--drop-duplicates", "--to", archive, f.Dirs[len(f.Dirs)-1]}, f.Dirs[:len(f.Dirs)-1]...)
			out, err := narad(t, nil, args...)
			if err != nil || !strings.Contains(out, "writing: 100%") || strings.Contains(out, "damaged") {
				t.Fatalf("migrate: %v\n%s", err, out)
			}
			if !maps.Equal(before, snapshot(t, f.Dirs)) {
				t.Error("the migration changed the old directories")
			}
			api{t, restore(t, archive, c.nodes).URL, f.Contents}.checkEverything()
		})
	}
}

func TestMIG3TheArchiveIsPrivateCompleteAndNew(t *testing.T) {
	old, to := format1.Unpack(t, format1.Node).Dirs[0], t.TempDir()
	archive := filepath.Join(to, "old.narad")
	fails := func(want string, args ...string) {
		t.Helper()
		if out, err := narad(t, nil, append([]string{"migrate"}, args...)...); err == nil || !strings.Contains(out, want) {
			t.Errorf("migrate %q: %v, want an error with %q:\n%s", args, err, want, out)
		}
	}
	fails("--to is missing", old)
	fails("is inside", old, "--to", filepath.Join(old, "topics", "old.narad"))
	fails("holds no Narad data", t.TempDir(), "--to", archive)
	if left := must(os.ReadDir(to)); len(left) > 0 {
		t.Errorf("a failed migration left %v", left)
	}

	out, err := narad(t, nil, "migrate", old, "--to", archive, "--json")
	var report struct {
		Archive struct{ Bytes, Accepted int64 }
	}
	if _, object, _ := strings.Cut(out, "{"); err != nil || json.Unmarshal([]byte("{"+object), &report) != nil {
		t.Fatalf("migrate: %v\n%s", err, out)
	}
	if report.Archive.Accepted != pending+committedInWAL {
		t.Errorf("by default the archive has %d WAL messages, want all %d", report.Archive.Accepted, pending+committedInWAL)
	}
	if info := must(os.Stat(archive)); info.Mode().Perm() != 0o600 || info.Size() != report.Archive.Bytes {
		t.Errorf("the archive has mode %v and %d bytes, want 0600 and %d", info.Mode(), info.Size(), report.Archive.Bytes)
	}
	before := snapshot(t, []string{to})
	fails("never overwrites", old, "--to", archive)
	if !maps.Equal(before, snapshot(t, []string{to})) {
		t.Error("the existing archive was changed")
	}
}

func TestMIG5ACurrentDirectoryNeedsNoMigration(t *testing.T) {
	n := testutil.NewNode(t, t.TempDir())
	n.Start()
	n.Stop()
	_, err := run(t, options(n.Dir))
	wantError(t, err, "needs no migration")
}
