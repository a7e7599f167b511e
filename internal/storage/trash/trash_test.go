package trash

import (
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"path"
	"path/filepath"
	"runtime"
	"syscall"
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/storage/disk"
	"github.com/narad-mq/narad/internal/testing/clocktest"
	"github.com/narad-mq/narad/internal/testing/disktest"
	"github.com/narad-mq/narad/internal/testing/testutil"
)

const (
	large    = smallMax + 1
	segment  = "/data/p/segment"
	deadline = time.Minute
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func options(fsys disk.FS, root string) Options {
	return Options{FS: fsys, Dir: path.Join(root, "trash"), Clock: clocktest.NewFake(time.Unix(1, 0)), Logger: slog.New(slog.DiscardHandler)}
}

// create makes a durable file of the given size.
func create(t *testing.T, fsys disk.FS, name string, size int64) {
	t.Helper()
	must(t, disk.MkdirDurable(fsys, path.Dir(name)))
	f, err := fsys.Open(name, os.O_RDWR|os.O_CREATE)
	must(t, err)
	must(t, errors.Join(f.Truncate(size), f.Sync(), f.Close(), disk.SyncDir(fsys, path.Dir(name))))
}

// withSegment returns a simulated disk with one large file.
func withSegment(t *testing.T) *disktest.Sim {
	s := disktest.NewSim(1)
	create(t, s, segment, large)
	return s
}

// wantLeft checks the size of the trash, on disk and as reported.
func wantLeft(t *testing.T, tr *Trash, want int64) {
	t.Helper()
	entries, _ := tr.List(tr.opt.Dir)
	var got int64
	for _, e := range entries {
		got += e.Size
	}
	if got != want || tr.Bytes() != want {
		t.Fatalf("the trash holds %d bytes and reports %d, want %d", got, tr.Bytes(), want)
	}
}

func wantGone(t *testing.T, fsys disk.FS, name string) {
	t.Helper()
	if _, err := fsys.Stat(name); !errors.Is(err, fs.ErrNotExist) {
		t.Fatalf("stat %s: %v, want it gone", name, err)
	}
}

func TestLargeFileIsFreedInSteps(t *testing.T) {
	for name, remove := range map[string]func(*Trash) error{
		"by path": func(tr *Trash) error { return tr.Remove(segment) },
		"in a pinned directory": func(tr *Trash) error {
			dir, err := tr.OpenDir(path.Dir(segment))
			must(t, err)
			defer dir.Close()
			return dir.Remove(path.Base(segment))
		},
	} {
		t.Run(name, func(t *testing.T) {
			tr := load(options(withSegment(t), "/data"))
			must(t, remove(tr))
			wantGone(t, tr, segment)
			for left := int64(large); left > 0; left -= stepMin {
				wantLeft(t, tr, left)
				tr.step(t.Context())
			}
			wantLeft(t, tr, 0)
			if err := remove(tr); !errors.Is(err, fs.ErrNotExist) {
				t.Errorf("second removal: %v", err)
			}
		})
	}
}

func TestUnlinkedDirectly(t *testing.T) {
	for name, prepare := range map[string]func(*disktest.Sim, *Trash){
		"small":              func(s *disktest.Sim, _ *Trash) { create(t, s, segment, smallMax) },
		"almost full":        func(s *disktest.Sim, tr *Trash) { s.SetCapacity(2*headroom - 1); tr.opt.Reserve = headroom },
		"unknown free space": func(s *disktest.Sim, _ *Trash) { s.Fail(disktest.Rule{Op: disktest.OpSpace}) },
		"another volume":     func(s *disktest.Sim, _ *Trash) { s.Fail(disktest.Rule{Op: disktest.OpRename, Err: syscall.EXDEV}) },
		"too many files":     func(_ *disktest.Sim, tr *Trash) { tr.files = make([]*file, filesMax) },
	} {
		t.Run(name, func(t *testing.T) {
			s := withSegment(t)
			tr := load(options(s, "/data"))
			prepare(s, tr)
			must(t, tr.Remove(segment))
			wantGone(t, s, segment)
			wantLeft(t, tr, 0)
		})
	}
}

func TestAlmostFullDiskEmptiesTheTrashInOneStep(t *testing.T) {
	s := withSegment(t)
	create(t, s, segment+"2", large)
	tr := load(options(s, "/data"))
	tr.files = make([]*file, filesMax-2) // the last two that fit
	must(t, errors.Join(tr.Remove(segment), tr.Remove(segment+"2")))
	tr.files = tr.files[filesMax-2:]
	wantLeft(t, tr, 2*large)
	s.SetCapacity(headroom - 1)
	tr.step(t.Context())
	wantLeft(t, tr, 0)
}

// The queued files do not exist, which is also what happens when an operator deletes the directory.
func TestStepsGrowWithTheBacklog(t *testing.T) {
	const perStep, size = 128 << 20, 64 << 20
	tr := load(options(withSegment(t), "/data"))
	for range perStep / size * int(horizon/stepPause) {
		tr.add(&file{path: "/data/trash/absent", size: size, durable: true})
	}
	before := tr.Bytes()
	tr.step(t.Context())
	if freed := before - tr.Bytes(); freed != perStep {
		t.Errorf("a step freed %d bytes, want %d", freed, perStep)
	}
}

func TestCrashLeavesTheFileWholeOrGone(t *testing.T) {
	testutil.CrashPoints(t, func() *disktest.Sim { return withSegment(t) }, func(s *disktest.Sim) error {
		tr := load(options(s, "/data"))
		err := tr.Remove(segment)
		tr.step(t.Context())
		return err
	}, func(s *disktest.Sim, _ int) {
		tr := load(options(s, "/data"))
		for tr.oldest() != nil {
			tr.step(t.Context())
		}
		wantLeft(t, tr, 0)
		if info, err := s.Stat(segment); err == nil && info.Size != large {
			t.Errorf("the segment is back with %d of %d bytes", info.Size, large)
		}
	})
}

// A power loss could still undo the move, also after a restart of the process.
func TestFileWhoseMoveIsNotDurableIsNeverShrunk(t *testing.T) {
	for _, dir := range []string{"p", "trash"} {
		for _, restart := range []bool{false, true} {
			s := withSegment(t)
			s.Fail(disktest.Rule{Op: disktest.OpSyncDir, Path: dir})
			tr := load(options(s, "/data"))
			if err := tr.Remove(segment); (err != nil) != (dir == "p") {
				t.Errorf("the sync of %s fails: Remove returned %v", dir, err)
			}
			if restart {
				tr = load(options(s, "/data"))
			}
			wantLeft(t, tr, large)
			tr.step(t.Context())
			wantLeft(t, tr, 0)
		}
	}
}

func TestStopLeavesTheRestToTheNextStart(t *testing.T) {
	s := withSegment(t)
	create(t, s, "/data/trash/notes", 0)
	tr := Open(options(s, "/data"))
	must(t, tr.Remove(segment))
	must(t, tr.Close()) // the clock stands still
	wantLeft(t, tr, large)

	o := options(s, "/data")
	clk := o.Clock.(*clocktest.Fake)
	tr = Open(o)
	defer tr.Close()
	create(t, s, segment, large)
	must(t, tr.Remove(segment))
	wantLeft(t, tr, 2*large)
	testutil.Eventually(t, deadline, func() bool { clk.Advance(stepPause); return tr.Bytes() == 0 }, "an empty trash")
	if n := clk.Timers(); n != 0 {
		t.Errorf("%d timers run for an empty trash", n)
	}
	if entries, _ := s.List(o.Dir); len(entries) != 1 || entries[0].Name != "notes" {
		t.Errorf("left %v, want only the unknown file", entries)
	}
}

func TestHungStepDelaysNeitherRemoveNorClose(t *testing.T) {
	s := withSegment(t)
	create(t, s, segment+"2", large)
	o := options(s, "/data")
	clk := o.Clock.(*clocktest.Fake)
	hang := make(chan struct{})
	defer close(hang)
	s.Fail(disktest.Rule{Op: disktest.OpTruncate, Hang: hang})
	tr := Open(o)
	must(t, tr.Remove(segment))
	calls := s.Calls()
	testutil.Eventually(t, deadline, func() bool { clk.Advance(stepPause); return s.Calls() >= calls+2 }, "a step that has opened the file")
	must(t, tr.Remove(segment+"2"))
	closed := make(chan error, 1)
	go func() { closed <- tr.Close() }()
	testutil.Eventually(t, deadline, func() bool { clk.Advance(closeMax); return len(closed) == 1 }, "Close")
}

// roomy is the real file system, however full the machine's disk is.
type roomy struct{ disk.OS }

func (roomy) Space(string) (disk.Space, error) { return disk.Space{Available: 2 * headroom}, nil }

func TestOtherUsersOfAFileNeverSeeItShrink(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("files are unlinked directly")
	}
	// Each case returns how its user reads the file's size.
	for name, share := range map[string]func(t *testing.T, name string) func() (fs.FileInfo, error){
		"reader": func(t *testing.T, name string) func() (fs.FileInfo, error) {
			f, err := os.Open(name)
			must(t, err)
			t.Cleanup(func() { f.Close() })
			return f.Stat
		},
		"hard link": func(t *testing.T, name string) func() (fs.FileInfo, error) {
			must(t, os.Link(name, name+".link"))
			return func() (fs.FileInfo, error) { return os.Stat(name + ".link") }
		},
		"target of a symbolic link": func(t *testing.T, name string) func() (fs.FileInfo, error) {
			kept := path.Join(path.Dir(name), "../trash/target") // the link resolves from the trash too
			create(t, roomy{}, kept, large)
			must(t, errors.Join(os.Rename(name, path.Join(path.Dir(name), "target")), os.Symlink("target", name)))
			return func() (fs.FileInfo, error) { return os.Stat(kept) }
		},
	} {
		t.Run(name, func(t *testing.T) {
			root := filepath.ToSlash(t.TempDir())
			create(t, roomy{}, root+"/p/segment", large)
			stat := share(t, root+"/p/segment")
			tr := load(options(roomy{}, root))
			dir, err := tr.OpenDir(root + "/p")
			must(t, err)
			defer dir.Close()
			must(t, dir.Remove("segment"))
			if tr.Bytes() != large {
				t.Fatalf("the trash holds %d bytes, want %d", tr.Bytes(), large)
			}
			tr.step(t.Context())
			if info, err := stat(); err != nil || info.Size() != large || tr.Bytes() != 0 {
				t.Errorf("the file is %v (%v), and the trash holds %d bytes", info, err, tr.Bytes())
			}
		})
	}
}
