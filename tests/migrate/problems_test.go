package migrate_test

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"

	"github.com/narad-mq/narad/internal/node/migrate"
	"github.com/narad-mq/narad/internal/storage/disk"
	"github.com/narad-mq/narad/internal/testing/testutil"
	"github.com/narad-mq/narad/tests/migrate/format1"
)

// Files and counts of the fixture format1.Node.
const (
	ordersDir = "topics/orders/p00000/"
	ordersLog = ordersDir + "00000000000000000000.log"
	walFile   = "ingress/produce/00000000000000000001.wal"

	stored, pending, committedInWAL = 86, 3, 8
)

func options(dirs ...string) migrate.Options {
	return migrate.Options{DropDuplicates: true, Dirs: dirs, Now: time.Now(), Progress: func(string, int64, int64) {}}
}

func run(t *testing.T, o migrate.Options) (migrate.Report, error) {
	return migrate.Run(t.Context(), io.Discard, o)
}

func wantError(t *testing.T, err error, text string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		t.Errorf("got %v, want an error with %q", err, text)
	}
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// edit replaces the content of a file, which may be missing.
func edit(t *testing.T, dir, name string, change func([]byte) []byte) {
	b, _ := os.ReadFile(filepath.Join(dir, name))
	check(t, os.WriteFile(filepath.Join(dir, name), change(b), 0o600))
}

// flip damages the last place where a file has the text.
func flip(text string) func([]byte) []byte {
	return func(b []byte) []byte {
		b[bytes.LastIndex(b, []byte(text))] ^= 1
		return b
	}
}

func highWatermark(offset int64) func([]byte) []byte {
	b := disk.EncodeFact([4]byte{'N', 'H', 'W', '1'}, offset)
	return func([]byte) []byte { return b[:] }
}

func TestMIG2ReadOnlyDirectoriesAreMigrated(t *testing.T) {
	dir := format1.Unpack(t, format1.Node).Dirs[0]
	testutil.ReadOnly(t, dir)
	_, err := run(t, options(dir))
	check(t, err)
}

func TestMIG2ADirectoryInUseIsRejected(t *testing.T) {
	dir := format1.Unpack(t, format1.Node).Dirs[0]
	lock := filepath.Join(dir, "LOCK")
	release := must(disk.Lock(lock))
	_, err := run(t, options(dir))
	wantError(t, err, "in use by a running node")
	check(t, release())

	o := options(dir)
	o.Progress = func(string, int64, int64) {
		if _, err := disk.Lock(lock); !errors.Is(err, disk.ErrLocked) {
			t.Errorf("a node could start during the migration: %v", err)
		}
	}
	_, err = run(t, o)
	check(t, err)
}

func TestMIG4TheDirectoriesAreThoseOfOneWholeCluster(t *testing.T) {
	c, copied := format1.Unpack(t, format1.Cluster).Dirs, format1.Unpack(t, format1.Cluster).Dirs
	other, compacted := format1.Unpack(t, format1.Node).Dirs[0], format1.Unpack(t, format1.Node).Dirs[0]
	check(t, os.Remove(filepath.Join(compacted, "metastore/raft.db")))
	for _, bad := range []struct {
		dirs, without []string
		want          string
	}{
		{c[:2], nil, `missing for 1 of ["n3"]`},
		{c[2:], nil, `missing for 2 of ["n1" "n2"]`},
		{[]string{c[0], c[1], other}, nil, "different clusters"},
		{[]string{c[0], c[1], compacted}, nil, "different clusters"},
		{[]string{c[0], c[1], c[1] + "/."}, nil, "the same directory"},
		{[]string{c[0], c[1], copied[1]}, nil, "the same node"},
		{c[:2], []string{"n9"}, "names no member"},
		{c, []string{"n3"}, "contradicts"},
	} {
		o := options(bad.dirs...)
		o.Without = bad.without
		_, err := run(t, o)
		wantError(t, err, bad.want)
	}
	o := options(c[:2]...)
	o.Without = []string{"n3"}
	if r, err := run(t, o); err != nil || !slices.Equal(r.Archive.Without, o.Without) || !strings.Contains(strings.Join(r.Warnings, "\n"), `of member "n3" are empty`) {
		t.Errorf("without a lost member: %+v, %v", r, err)
	}
}

func TestMIG5UnusableDirectoriesAreExplained(t *testing.T) {
	dir := format1.Unpack(t, format1.Node).Dirs[0]
	fails := func(dir, want string) {
		t.Helper()
		_, err := run(t, options(dir))
		wantError(t, err, want)
	}
	fails(t.TempDir(), "holds no Narad data")
	fails(filepath.Join(dir, "absent"), "cannot read the data directory")
	fails(filepath.Join(dir, "LOCK"), "is a file")
	edit(t, dir, "identity", func([]byte) []byte { return nil }) // as a failed start of bb7354d leaves it
	_, err := run(t, options(dir))
	check(t, err)
	check(t, os.Truncate(filepath.Join(dir, "topics/blobs/p00000/00000000000000000000.log"), 0))
	fails(dir, "a later release has truncated it")
	edit(t, dir, "topics/orders/incarnation", func([]byte) []byte { return []byte("?") })
	fails(dir, "incarnation is damaged")
	edit(t, dir, "metastore/fsm.db", func(b []byte) []byte { return bytes.ReplaceAll(b, []byte(":45000"), []byte(":46000")) })
	fails(dir, "do not match their checksum")
	check(t, os.Rename(filepath.Join(dir, "metastore/fsm.db"), filepath.Join(dir, "fsm.db.away")))
	fails(dir, "move it back")
}

func TestMIG6MetadataBehindItsRaftLog(t *testing.T) {
	dir := format1.Unpack(t, format1.Node).Dirs[0]
	const id, createTopic = "0123456789abcdef", 23
	log := must(raftboltdb.NewBoltStore(filepath.Join(dir, "metastore/raft.db")))
	entry := append([]byte{createTopic}, must(json.Marshal(map[string]any{"topic": map[string]string{"name": "late", "id": id}}))...)
	check(t, errors.Join(log.StoreLog(&raft.Log{Index: must(log.LastIndex()) + 1, Term: 2, Data: entry}), log.Close()))
	if r, err := run(t, options(dir)); err != nil || r.Archive.Messages != stored || !strings.Contains(strings.Join(r.Warnings, "\n"), "1 changes to topics or users") {
		t.Errorf("with an entry that was never applied: %+v, %v", r, err)
	}

	check(t, os.Mkdir(filepath.Join(dir, "topics/late"), 0o700))
	edit(t, dir, "topics/late/incarnation", func([]byte) []byte { return []byte(id) })
	_, err := run(t, options(dir))
	wantError(t, err, "the metadata is older than the data")
}

func TestMIG7DamageIsCountedAndTornWritesAreNot(t *testing.T) {
	for _, c := range []struct {
		name, file        string
		change            func([]byte) []byte
		damaged           int64
		messages, waiting int64
		warning           string
	}{
		{"intact", ordersLog, func(b []byte) []byte { return b }, 0, stored, pending, ""},
		{"torn log", ordersLog, func(b []byte) []byte { return append(b, b[:40]...) }, 0, stored, pending, "last 40 bytes"},
		{"torn WAL", walFile, flip("blob-7"), 0, stored, pending, "the last write"},
		{"WAL before the checkpoint", walFile, flip(`"id":3,`), 0, stored, pending, ""},
		{"WAL", walFile, flip(`"id":100,`), 1, stored, pending - 1, ""},
		{"WAL header", walFile, flip("NWSEG001"), pending + committedInWAL, stored, 0, ""},
		{"acked messages", ordersLog, func([]byte) []byte { return nil }, 8, stored - 10, pending, ""},
		{"end of a closed log", ordersDir + "hwm", highWatermark(12), 2, stored, pending, ""},
		{"acks", ordersDir + "consumer.ahead", flip("NCA1"), 0, stored, pending, "delivered again"},
		{"cursor", ordersDir + "fanout-orders-audit.offset", flip("epoch"), 0, stored, pending, "messages again"},
	} {
		t.Run(c.name, func(t *testing.T) {
			o := options(format1.Unpack(t, format1.Node).Dirs...)
			edit(t, o.Dirs[0], c.file, c.change)
			if c.damaged > 0 {
				_, err := run(t, o)
				wantError(t, err, "--skip-damaged")
				o.SkipDamaged = true
			}
			r, err := run(t, o)
			warnings := strings.Join(r.Warnings, "\n")
			if err != nil || r.Damaged != c.damaged || r.Archive.Messages != c.messages || r.Archive.Accepted != c.waiting ||
				!strings.Contains(warnings, c.warning) || c.warning == "" && warnings != "" {
				t.Errorf("got %+v, %v", r, err)
			}
		})
	}
}

func TestMIG7MessagesAfterDamageKeepTheirOffsets(t *testing.T) {
	f := format1.Unpack(t, format1.Node)
	var lost int64
	edit(t, f.Dirs[0], ordersLog, func(b []byte) []byte {
		lost = int64(binary.BigEndian.Uint32(b[3:])) // the records of the first frame
		b[30] ^= 1
		return b
	})
	archive := filepath.Join(t.TempDir(), "old.narad")
	if out, err := narad(t, nil, "migrate", f.Dirs[0], "--to", archive, "--skip-damaged"); err != nil || !strings.Contains(out, "of 10 messages") {
		t.Fatalf("migrate: %v\n%s", err, out)
	}
	a := api{t, restore(t, archive, 1).URL, f.Contents}
	want := f.Topics[slices.IndexFunc(f.Topics, func(t format1.Topic) bool { return t.Name == "orders" })].Stored[9:10]
	got, _ := a.message("orders", "partition=0&offset=9")
	a.same("the last message", describe([]format1.Message{got}, true), describe(want, true))
	if status, b := a.request("admin", "GET", "/v1/topics/orders/consume?partition=0&offset=0", ""); lost < 1 || status != 410 {
		t.Errorf("a damaged message: %d %s", status, b)
	}
}

func TestMIG8CommittedWALRecordsAreStoredOnce(t *testing.T) {
	o := options(format1.Unpack(t, format1.Node).Dirs...)
	if r, err := run(t, o); err != nil || r.AlreadyCommitted != committedInWAL || r.Archive.Accepted != pending {
		t.Errorf("got %+v, %v", r, err)
	}
	o.DropDuplicates = false
	if r, err := run(t, o); err != nil || r.AlreadyCommitted != 0 || r.Archive.Accepted != pending+committedInWAL {
		t.Errorf("without DropDuplicates: %+v, %v", r, err)
	}
}
