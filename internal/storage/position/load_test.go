package position

import (
	"errors"
	"os"
	"path"
	"syscall"
	"testing"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/storage/disk"
	"github.com/narad-mq/narad/internal/testing/disktest"
)

const dir = "/data/topics/jobs/p00000"

func put(t testing.TB, fsys disk.FS, name string, b []byte) {
	t.Helper()
	if err := fsys.Mkdir(path.Dir(name)); err != nil {
		t.Fatal(err)
	}
	f, err := fsys.Open(name, os.O_RDWR|os.O_CREATE|os.O_TRUNC)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := f.WriteAt(b, 0); err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(f.Sync(), f.Close()); err != nil {
		t.Fatal(err)
	}
}

// file lays out a position file; a nil slot is unused.
func file(slots ...*slot) []byte {
	var out []byte
	for i, s := range slots {
		b := make([]byte, pageSize)
		if s != nil {
			b = s.append(nil)
		}
		for page := range len(b) / pageSize {
			at := int(pageOffset(int64(i), int64(page)))
			out = append(out, make([]byte, max(0, at+pageSize-len(out)))...)
			copy(out[at:], b[page*pageSize:(page+1)*pageSize])
		}
	}
	return out
}

func settled(committed int64, ahead ...model.Run) model.Position {
	return model.Position{Committed: committed, Ahead: ahead}
}

func flip(b []byte, at int) []byte {
	b[at] ^= 1
	return b
}

// TestLoad is the recovery table: which of the copies counts. F8: damage and loss
// deliver again, they never skip.
func TestLoad(t *testing.T) {
	older := &slot{seq: 6, incarnation: testInc, pos: settled(40)}
	newer := &slot{seq: 7, incarnation: testInc, pos: goldenPosition}
	long := &slot{seq: 8, incarnation: testInc, pos: settled(-1, runs(3000, 1, 1)...)}
	unknown := &slot{seq: 9, pos: settled(50)}
	other := &slot{seq: 9, incarnation: "ffffffffffffffff", pos: settled(90)}
	for _, c := range []struct {
		name string
		file []byte // nil = none
		inc  model.Incarnation
		want model.Position
	}{
		{"nothing", nil, testInc, settled(-1)},
		{"empty", []byte{}, testInc, settled(-1)},
		{"zeros", file(nil, nil), testInc, settled(-1)},
		{"newer slot second", file(older, newer), testInc, goldenPosition},
		{"newer slot first", file(newer, older), testInc, goldenPosition},
		{"slot 1 never written", file(newer, nil), testInc, goldenPosition},
		{"several pages beside one", file(newer, long), testInc, long.pos},
		{"several pages first", file(long, newer), testInc, long.pos},
		{"window damaged", flip(file(older, newer), pageSize+20), testInc, settled(40)},
		{"second page of the window damaged", flip(file(older, long), 3*pageSize+9), testInc, settled(40)},
		{"F23 both slots damaged", flip(flip(file(older, newer), 20), pageSize+20), testInc, settled(-1)},
		{"F23 slot zeroed", file(older, nil), testInc, settled(40)},
		{"F24 cut inside slot 1", file(older, newer)[:pageSize+42], testInc, settled(40)},
		{"F24 cut inside its second page", file(older, long)[:3*pageSize+42], testInc, settled(40)},
		{"F24 cut inside slot 0", file(newer)[:42], testInc, settled(-1)},
		{"longer than it should be", append(file(older, newer), 1, 2, 3), testInc, goldenPosition},
		{"another incarnation", file(other, older), testInc, settled(40)},
		{"INV-11 only another incarnation", file(other), testInc, settled(-1)},
		{"incarnation unknown on disk", file(unknown, newer), testInc, settled(50)},
		{"incarnation unknown here", file(other), "", settled(90)},
	} {
		fsys := disktest.NewSim(1)
		if c.file != nil {
			put(t, fsys, path.Join(dir, FileName), c.file)
		}
		got, err := Load(fsys, dir, c.inc)
		if err != nil || !equal(got, c.want) {
			t.Errorf("%s: %+v %v, want %+v", c.name, got, err, c.want)
		}
	}
}

// TestF16LoadReportsIOErrors: a slot that could not be read is not taken for a damaged one,
// whichever it is: it may hold the newest acks.
func TestF16LoadReportsIOErrors(t *testing.T) {
	for _, rule := range []disktest.Rule{{Op: disktest.OpOpen}, {Op: disktest.OpRead}, {Op: disktest.OpRead, N: 1}, {Op: disktest.OpRead, N: 2}} {
		fsys := disktest.NewSim(1)
		put(t, fsys, path.Join(dir, FileName), file(&slot{seq: 6, pos: settled(6)}, &slot{seq: 7, pos: settled(7)}))
		rule.Err = syscall.EIO
		fsys.Fail(rule)
		if got, err := Load(fsys, dir, testInc); !errors.Is(err, syscall.EIO) {
			t.Errorf("%+v: %+v, %v", rule, got, err)
		}
		fsys.ClearRules()
		if got, err := Load(fsys, dir, testInc); err != nil || got.Committed != 7 {
			t.Errorf("%+v, once it reads again: %+v, %v", rule, got, err)
		}
	}
}
