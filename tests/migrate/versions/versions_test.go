// Package versions tests what the real binary does with files of an older or a newer format.
package versions

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"maps"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"go.etcd.io/bbolt"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/storage/disk"
	"github.com/narad-mq/narad/internal/storage/identity"
	"github.com/narad-mq/narad/internal/storage/wal"
	"github.com/narad-mq/narad/internal/testing/testutil"
	"github.com/narad-mq/narad/tests/migrate/format1"
)

const (
	deadline = 30 * time.Second

	olderRemedy = "narad migrate OLD_DIR... --to FILE"
	newerRemedy = "run the release that wrote it"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// checksums returns the checksum of each file below root, and an entry for each directory.
func checksums(t *testing.T, root string) map[string]uint32 {
	sums := map[string]uint32{}
	must(t, filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
		var b []byte
		if err == nil && !d.IsDir() {
			b, err = os.ReadFile(path)
		}
		sums[strings.TrimPrefix(path, root)] = disk.CRC32C(uint32(len(b)), b)
		return err
	}))
	return sums
}

// unchanged returns a function that fails the test if anything below root has changed.
func unchanged(t *testing.T, root string) func() {
	before := checksums(t, root)
	return func() {
		t.Helper()
		if after := checksums(t, root); !maps.Equal(before, after) {
			t.Errorf("%s was changed:\nbefore %v\nafter %v", root, before, after)
		}
	}
}

func glob(t *testing.T, dir, pattern string) []string {
	t.Helper()
	found, _ := filepath.Glob(filepath.Join(dir, pattern))
	if len(found) == 0 {
		t.Fatalf("no %s in %s", pattern, dir)
	}
	return found
}

func narad(t *testing.T, args ...string) (output string, ok bool) {
	cmd := exec.CommandContext(t.Context(), testutil.Binary(t), args...)
	cmd.Env = append(os.Environ(), "NARAD_SECURITY_ENABLED=false", "NARAD_CLUSTER_ADDR=127.0.0.1:0")
	b, err := cmd.CombinedOutput()
	return string(b), err == nil
}

func serverCheck(t *testing.T, dir string) (output string, ok bool) {
	return narad(t, "server", "check", "--data-dir", dir, "--node-id", "n1", "--addr", "127.0.0.1:0")
}

func wantTexts(t *testing.T, who, output string, texts ...string) {
	t.Helper()
	for _, text := range texts {
		if !strings.Contains(output, text) {
			t.Errorf("%s does not say %q:\n%s", who, text, output)
		}
	}
}

func wantCheckFails(t *testing.T, dir string, texts ...string) {
	t.Helper()
	defer unchanged(t, dir)()
	output, ok := serverCheck(t, dir)
	if ok || strings.Contains(output, "is new") || strings.Contains(output, "corrupt") {
		t.Errorf("server check succeeded (%v) or misreports the directory:\n%s", ok, output)
	}
	wantTexts(t, "server check", output, texts...)
}

func wantNoStart(t *testing.T, dir string, texts ...string) {
	t.Helper()
	defer unchanged(t, dir)()
	n := testutil.NewNode(t, dir)
	n.Launch()
	if n.Wait(deadline) == 0 {
		t.Error("serve exited with code 0")
	}
	wantTexts(t, "serve", n.LastWords(), texts...)
}

// Whatever an operator has moved away, the rest of a format 1 directory is recognised.
func TestFMT2Format1DirectoryIsLeftAlone(t *testing.T) {
	for _, c := range []struct {
		name, named string
		remove      []string
		identity    bool // bb7354d writes one before it fails on fsm.db
	}{
		{name: "whole", named: "fsm.db"},
		{name: "without fsm.db", named: ".wal", remove: []string{"metastore/fsm.db"}},
		{name: "without fsm.db after a failed start", named: ".wal", remove: []string{"metastore/fsm.db"}, identity: true},
		{name: "without metastore", named: ".wal", remove: []string{"metastore"}},
		{name: "only topics", named: ".log", remove: []string{"metastore", "ingress"}},
		{name: "only positions", named: "consumer.ahead", remove: []string{"metastore", "ingress", "topics/*/*/*.log"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			dir := format1.Unpack(t, format1.Node).Dirs[0]
			for _, pattern := range c.remove {
				for _, name := range glob(t, dir, pattern) {
					must(t, os.RemoveAll(name))
				}
			}
			if c.identity {
				_, err := identity.Open(disk.OS{}, filepath.ToSlash(dir), "n1")
				must(t, err)
			}
			want := []string{c.named + ": ", "older release (data format 1; this release reads 3)", olderRemedy}
			wantCheckFails(t, dir, want...)
			wantNoStart(t, dir, want...)
		})
	}
}

// The metadata does not know these topics, but they are neither renamed nor removed as deleted ones.
func TestFMT5Format1TopicsInACurrentDirectoryAreKept(t *testing.T) {
	n := testutil.NewNode(t, t.TempDir())
	n.Start()
	if status, response := request(t, n, "/v1/topics", `{"name":"orders"}`); status != http.StatusCreated {
		t.Fatal(status, response)
	}
	n.Stop()
	topics := filepath.Join(n.Dir, "topics")
	must(t, os.CopyFS(topics, os.DirFS(filepath.Join(format1.Unpack(t, format1.Node).Dirs[0], "topics"))))
	defer unchanged(t, topics)()
	n.Start()
	request(t, n, "/v1/topics/orders/consume", "")
	testutil.Eventually(t, deadline, func() bool {
		return n.Logged("reclaim", "topics/blobs/", olderRemedy) && n.Logged("reclaim", "topics/orders/", olderRemedy)
	}, "the sweep to report the directories")
	n.Stop()
}

func request(t *testing.T, n *testutil.Node, path, body string) (status int, response string) {
	t.Helper()
	method := http.MethodPost
	if body == "" {
		method = http.MethodGet
	}
	req, err := http.NewRequestWithContext(t.Context(), method, n.URL+path, strings.NewReader(body))
	must(t, err)
	req.Header.Set("Content-Type", "application/json")
	resp, err := http.DefaultClient.Do(req)
	must(t, err)
	defer resp.Body.Close()
	b, err := io.ReadAll(resp.Body)
	must(t, err)
	return resp.StatusCode, string(b)
}

// currentDirectory returns a stopped node's directory with every kind of file, and its backup. Topic
// "orders" has a child; its partition 0 has one acked and one unacked message.
func currentDirectory(t *testing.T) (dir, archive string) {
	dir, archive = t.TempDir(), filepath.Join(t.TempDir(), "backup")
	n := testutil.NewNode(t, dir)
	n.Start()
	run := func(args ...string) {
		t.Helper()
		if output, ok := narad(t, append(args, "--server", n.URL)...); !ok {
			t.Fatalf("%v: %s", args, output)
		}
	}
	produce := func(payload string) {
		if status, response := request(t, n, "/v1/topics/orders/produce?partition=0", payload); status != http.StatusAccepted {
			t.Fatal(status, response)
		}
	}
	for _, topic := range []string{`{"name":"orders"}`, `{"name":"audit","parent":"orders"}`} {
		if status, response := request(t, n, "/v1/topics", topic); status != http.StatusCreated {
			t.Fatal(status, response)
		}
	}
	produce(`"acked"`)
	run("consume", "orders", "--ack", "--wait", "20s")
	produce(`"unacked"`)
	testutil.Eventually(t, deadline, func() bool {
		b, _ := os.ReadFile(filepath.Join(dir, partition, "fanout-audit.offset"))
		return bytes.Contains(b, []byte(`"next_offset":2`))
	}, "the child to have both messages")
	run("backup", archive)
	n.Stop()
	return dir, archive
}

const partition = "topics/orders/p00000"

func edit(t *testing.T, name string, change func([]byte) []byte) {
	t.Helper()
	b, err := os.ReadFile(name)
	must(t, err)
	must(t, os.WriteFile(name, change(b), 0o600))
}

// editMeta changes the bookkeeping record of fsm.db.
func editMeta(t *testing.T, name string, change func([]byte) []byte) {
	db, err := bbolt.Open(name, 0o600, nil)
	must(t, err)
	must(t, db.Update(func(tx *bbolt.Tx) error {
		meta := tx.Bucket([]byte("fsm_meta"))
		return meta.Put([]byte("applied"), change(bytes.Clone(meta.Get([]byte("applied")))))
	}))
	must(t, db.Close())
}

// set changes one byte, and no checksum.
func set(at int, to byte) func([]byte) []byte {
	return func(b []byte) []byte { b[at] = to; return b }
}

// longer is a later version: it has another length, and no checksum that this release knows.
func longer(at int, version byte) func([]byte) []byte {
	return func(b []byte) []byte {
		return append(append(b[:at:at], version), bytes.Repeat([]byte{0xa5}, len(b)+600)...)
	}
}

// lastFrame changes a byte of the second frame of a segment, and with resum its checksums too.
func lastFrame(at int, to byte, resum bool) func([]byte) []byte {
	const segmentHeader, frameHeader = 36, 47
	return func(b []byte) []byte {
		f := b[segmentHeader+frameHeader+binary.BigEndian.Uint32(b[segmentHeader+35:]):]
		if f[at] = to; resum {
			binary.BigEndian.PutUint32(f[39:], disk.CRC32C(0, f[frameHeader:]))
			binary.BigEndian.PutUint32(f[43:], disk.CRC32C(disk.CRC32C(0, b[4:24]), f[2:43]))
		}
		return b
	}
}

type rawRecord string

func (r rawRecord) Size() int                  { return len(r) }
func (r rawRecord) AppendTo(dst []byte) []byte { return append(dst, r...) }

// appendPending adds a record to the WAL, which a clean stop has left empty.
func appendPending(t *testing.T, dir string) {
	log, err := wal.Open(wal.Options{
		FS: disk.OS{}, Dir: filepath.ToSlash(dir) + "/ingress/produce", Clock: clock.Real(), Logger: slog.New(slog.DiscardHandler), Growing: true,
	})
	must(t, err)
	must(t, log.AppendMany(t.Context(), []wal.Entry{rawRecord("\x03 and the fields")}))
	must(t, log.Close())
}

// pendingRecord changes the version of the first record of a WAL segment, and with resum its checksums too.
func pendingRecord(version byte, resum bool) func([]byte) []byte {
	const frameHeader = 28
	return func(b []byte) []byte {
		if b[frameHeader] = version; resum {
			n := binary.BigEndian.Uint32(b[16:]) & (1<<22 - 1)
			binary.BigEndian.PutUint32(b[20:], disk.CRC32C(0, b[frameHeader:frameHeader+n]))
			binary.BigEndian.PutUint32(b[24:], disk.CRC32C(0, b[:24]))
		}
		return b
	}
}

func TestFMT1EveryKindOfFile(t *testing.T) {
	original, archive := currentDirectory(t)
	oldLog, err := os.ReadFile(glob(t, format1.Unpack(t, format1.Node).Dirs[0], partition+"/*.log")[0])
	must(t, err)
	type change = func([]byte) []byte
	for _, c := range []struct {
		name, file string
		atUse      bool   // serve starts, and reports the file when the partition is used
		other      change // makes the file another version
		says       string
		damage     change // of the version byte alone; may be nil
		fatal      bool   // damage prevents a start too
	}{
		{name: "identity", file: "identity", other: longer(4, 99), says: "newer release (data format 99;", damage: set(4, 99), fatal: true},
		{name: "metadata", file: "metastore/fsm.db", other: longer(0, 4), says: "newer release (metadata version 4; this release reads 3)", damage: set(0, 2), fatal: true},
		{name: "older metadata", file: "metastore/fsm.db", other: longer(0, 2), says: "older release (data format 1;"},
		{name: "checkpoint", file: "ingress/produce/dispatch.checkpoint", other: longer(3, '2'), says: "newer release (checkpoint version 2; this release reads 1)", damage: set(3, '3')},
		{name: "WAL record", file: "ingress/produce/*.wal", other: pendingRecord(5, true), says: "newer release (WAL record version 5; this release reads 4)", damage: pendingRecord(7, false)},
		{name: "older WAL record", file: "ingress/produce/*.wal", other: pendingRecord(2, true), says: "older release (WAL record version 2; this release reads 4)"},
		{name: "segment", file: partition + "/*.log", atUse: true, other: longer(3, '2'), says: "newer release (segment version 2; this release reads 1)", damage: set(3, '3')},
		{name: "older segment", file: partition + "/*.log", atUse: true, other: func([]byte) []byte { return oldLog }, says: "older release (data format 1;"},
		{name: "codec", file: partition + "/*.log", atUse: true, other: lastFrame(10, 2, true), says: "newer release (frame codec 2; this release reads 1)", damage: lastFrame(10, 2, false)},
		{name: "record", file: partition + "/*.log", atUse: true, other: lastFrame(51, 99, true), says: "newer release (record version 99;", damage: lastFrame(51, 99, false)},
		{name: "high watermark", file: partition + "/hwm", atUse: true, other: longer(3, '2'), says: "newer release (high watermark version 2; this release reads 1)", damage: set(3, '3')},
		{name: "position", file: partition + "/consumer.position", atUse: true, says: "newer release (position version 2; this release reads 1)",
			other:  func(b []byte) []byte { return bytes.ReplaceAll(b, []byte("NPO1"), []byte("NPO2")) },
			damage: func(b []byte) []byte { return bytes.ReplaceAll(b, []byte("NPO1"), []byte("NPO3")) }},
		{name: "cursor", file: partition + "/fanout-audit.offset", atUse: true, says: "newer release (cursor version 2; this release reads 1)",
			other: func([]byte) []byte { return []byte(`{"version":2,"at":[2]}`) }, damage: set(20, 'X')},
	} {
		prepare := func(t *testing.T, with change) (dir, file string) {
			dir = filepath.Join(t.TempDir(), "data")
			must(t, os.CopyFS(dir, os.DirFS(original)))
			if filepath.Ext(c.file) == ".wal" {
				appendPending(t, dir)
			}
			if file = glob(t, dir, c.file)[0]; filepath.Ext(file) == ".db" {
				editMeta(t, file, with)
			} else {
				edit(t, file, with)
			}
			return dir, file
		}
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			dir, file := prepare(t, c.other)
			want := []string{file, c.says, newerRemedy}
			if strings.HasPrefix(c.says, "older") {
				want[2] = olderRemedy
			}
			wantCheckFails(t, dir, want...)
			if !c.atUse {
				wantNoStart(t, dir, want...)
				return
			}
			defer unchanged(t, filepath.Join(dir, partition))()
			n := testutil.NewNode(t, dir)
			n.Start()
			// Consumers do not need a child's cursor, so a consume would succeed and store a delivery count.
			use, cursor := "/v1/topics/orders/consume", strings.HasSuffix(file, ".offset")
			if cursor {
				use = "/v1/topics/orders/replay?partition=0&offset=0"
			}
			testutil.Eventually(t, deadline, func() bool {
				request(t, n, use, "")
				return n.Logged(want...)
			}, fmt.Sprintf("a log line with %q", want))
			if !cursor {
				status, response := request(t, n, "/v1/topics/orders/consume?partition=0", "")
				if status != http.StatusInternalServerError || !strings.Contains(response, `"format_version"`) || strings.Contains(response, dir) {
					t.Errorf("consume: %d %s", status, response)
				}
			}
			if output, ok := narad(t, "backup", filepath.Join(t.TempDir(), "backup"), "--server", n.URL); ok {
				t.Errorf("a backup succeeded: %s", output)
			}
			n.Stop()
		})
		if c.damage == nil {
			continue
		}
		t.Run("damaged "+c.name, func(t *testing.T) {
			t.Parallel()
			dir, _ := prepare(t, c.damage)
			if output, _ := serverCheck(t, dir); strings.Contains(output, "written by") {
				t.Errorf("server check takes damage for another version:\n%s", output)
			}
			if c.fatal {
				wantNoStart(t, dir, "corrupt")
				return
			}
			n := testutil.NewNode(t, dir)
			n.Start()
			if status, response := request(t, n, "/v1/topics/orders/consume?partition=0", ""); status >= 300 || n.Logged("written by") {
				t.Errorf("consume: %d %s", status, response)
			}
		})
	}
	t.Run("other files", func(t *testing.T) { testOtherFiles(t, original, archive) })
}

// testOtherFiles covers the files that a table row cannot make by editing one in place.
func testOtherFiles(t *testing.T, original, archive string) {
	t.Run("WAL segment", func(t *testing.T) {
		dir := filepath.Join(t.TempDir(), "data")
		must(t, os.CopyFS(dir, os.DirFS(original)))
		file := filepath.Join(dir, "ingress/produce/00000000000000000009-0102030405060708.v3.wal")
		must(t, os.WriteFile(file, []byte("records"), 0o600))
		want := []string{file, "newer release (WAL segment version 3; this release reads 2)", newerRemedy}
		wantCheckFails(t, dir, want...)
		wantNoStart(t, dir, want...)

		// bb7354d serves a directory with leftovers of format 1, so it has to keep opening.
		must(t, os.Rename(file, filepath.Join(filepath.Dir(file), "00000000000000000001.wal")))
		n := testutil.NewNode(t, dir)
		if n.Start(); !n.Logged("00000000000000000001.wal", "older release") {
			t.Error("the leftover is not reported")
		}
	})
	t.Run("snapshot", func(t *testing.T) {
		dir := filepath.Join(t.TempDir(), "data")
		must(t, os.CopyFS(dir, os.DirFS(original)))
		file := filepath.Join(dir, "metastore/snapshots/2-99-1/state.bin")
		must(t, os.MkdirAll(filepath.Dir(file), 0o700))
		must(t, os.Rename(filepath.Join(dir, "metastore/fsm.db"), file))
		editMeta(t, file, longer(0, 4))
		wantCheckFails(t, dir, file, "newer release (metadata version 4;", newerRemedy)
	})
	t.Run("backup", func(t *testing.T) {
		dir := t.TempDir()
		defer unchanged(t, dir)()
		restore := func() string {
			output, ok := narad(t, "restore", archive, "--data-dir", dir)
			if ok {
				t.Error("the restore succeeded")
			}
			return output
		}
		edit(t, archive, set(7, '3'))
		wantTexts(t, "restore", restore(), "corrupt archive")
		edit(t, archive, longer(7, '2'))
		wantTexts(t, "restore", restore(), archive, "newer release (backup version 2; this release reads 1)", newerRemedy)
	})
}
