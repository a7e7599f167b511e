// Package trash frees the space of large files gradually (FILE-7). Unlinking a file makes the file system
// release, and often discard, all its blocks in one operation, which stalls every fsync on the volume.
//
// A Trash is a disk.FS whose Remove moves a large file into the trash directory instead. To the caller the
// file is gone. One goroutine then shrinks the file in small steps, and holds no lock while it does. Three rules
// keep a shrunken file from being taken for data:
//
//   - Nothing reads the trash directory.
//   - A file arrives as <n>.moved, and becomes <n>.trash once the move is durable. Only the second kind is
//     shrunk, so no crash brings a shrunken file back under its old name.
//   - A file that is open elsewhere or has a hard link is unlinked whole, which its users do not notice.
//
// A stop leaves the remaining files to the next start.
package trash

import (
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"path"
	"sync"
	"sync/atomic"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/workers"
	"github.com/narad-mq/narad/internal/storage/disk"
)

const (
	// smallMax is the largest file that is unlinked directly, which costs about as much as the syncs of a move.
	smallMax = 4 << 20
	// filesMax bounds the files in the trash. Further files are unlinked directly.
	filesMax = 1 << 18
	// headroom is the free space above the reserve below which the disk counts as almost full. It exceeds
	// what a node writes between two steps.
	headroom = 1 << 30

	movedSuffix = ".moved"
	trashSuffix = ".trash"
)

// Options configures a Trash.
type Options struct {
	FS      disk.FS
	Dir     string // the trash directory, created by the first move; its parent must exist
	Reserve int64  // the free bytes below which the node rejects writes
	Clock   clock.Clock
	Logger  *slog.Logger
}

// Trash is a file system that removes large files in the background. It is safe for concurrent use.
type Trash struct {
	disk.FS
	opt   Options
	last  atomic.Uint64 // the number in the newest file's name
	bytes atomic.Int64  // the sum of the sizes in files

	mu    sync.Mutex // guards files; never held during I/O
	files []*file    // oldest first

	wake chan struct{} // capacity 1: a file was added
	stop context.CancelFunc
	done chan struct{}
}

// file is a file in the trash. Once it is queued, only the goroutine uses it.
type file struct {
	path    string
	size    int64
	durable bool // no crash can undo its move, so it may be shrunk
}

// Open starts a Trash, which first frees what an earlier process left in the directory.
func Open(o Options) *Trash {
	t := load(o)
	ctx, stop := context.WithCancel(context.Background())
	t.stop = stop
	go t.run(ctx)
	return t
}

// load returns a Trash without its goroutine.
func load(o Options) *Trash {
	t := &Trash{FS: o.FS, opt: o, wake: make(chan struct{}, 1), done: make(chan struct{})}
	entries, err := o.FS.List(o.Dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		o.Logger.Warn("trash: failed to list the directory; its files stay until the next start", "dir", o.Dir, "err", err)
	}
	for _, e := range entries {
		for _, suffix := range []string{movedSuffix, trashSuffix} {
			if n, ok := disk.ParseNumbered(e.Name, suffix); ok && !e.IsDir {
				t.last.Store(n) // the entries are sorted
				t.add(&file{path: path.Join(o.Dir, e.Name), size: e.Size, durable: suffix == trashSuffix})
			}
		}
	}
	return t
}

// Bytes returns the space that is still to be freed.
func (t *Trash) Bytes() int64 { return t.bytes.Load() }

// Close stops freeing space. It waits for the step in progress, unless the disk hangs. The file system stays
// usable.
func (t *Trash) Close() error {
	t.stop()
	clock.Within(t.opt.Clock, closeMax, func() { <-t.done })
	return nil
}

// Remove implements disk.FS.
func (t *Trash) Remove(name string) error {
	info, err := t.FS.Stat(name)
	if err != nil || !t.accepts(info) {
		return t.FS.Remove(name)
	}
	dir, err := t.FS.OpenDir(path.Dir(name))
	if err != nil {
		return t.FS.Remove(name)
	}
	defer dir.Close()
	return t.move(dir, path.Base(name), info.Size)
}

// OpenDir implements disk.FS.
func (t *Trash) OpenDir(name string) (disk.Dir, error) {
	dir, err := t.FS.OpenDir(name)
	if err != nil {
		return nil, err
	}
	return pinnedDir{dir, t}, nil
}

// pinnedDir is a directory whose Remove uses the trash. Like Sync, its Remove is not safe for concurrent use.
type pinnedDir struct {
	disk.Dir
	t *Trash
}

func (d pinnedDir) Remove(name string) error {
	f, err := d.Open(name, os.O_RDONLY)
	if err != nil {
		return d.Dir.Remove(name)
	}
	info, err := f.Stat()
	_ = f.Close() // only read
	if err != nil || !d.t.accepts(info) {
		return d.Dir.Remove(name)
	}
	return d.t.move(d.Dir, name, info.Size)
}

// accepts reports whether a file goes to the trash instead of being unlinked.
func (t *Trash) accepts(info disk.Info) bool {
	if info.IsDir || info.Size <= smallMax {
		return false
	}
	t.mu.Lock()
	room := len(t.files) < filesMax
	t.mu.Unlock()
	return room && !t.almostFull()
}

// almostFull reports whether space must be freed at once. Unknown free space counts as too little.
func (t *Trash) almostFull() bool {
	space, err := t.FS.Space(path.Dir(t.opt.Dir))
	return err != nil || space.Available < uint64(t.opt.Reserve)+headroom
}

// move takes a file out of dir and queues it. If the move fails, as it does across volumes, the file is
// unlinked. A failed sync of dir is returned, because the caller's own sync might not report it again.
func (t *Trash) move(dir disk.Dir, name string, size int64) error {
	n := t.last.Add(1)
	f := &file{path: path.Join(t.opt.Dir, disk.NumberedName(n, movedSuffix)), size: size}
	err := dir.MoveOut(name, f.path)
	if errors.Is(err, fs.ErrNotExist) && disk.MkdirDurable(t.FS, t.opt.Dir) == nil {
		err = dir.MoveOut(name, f.path)
	}
	if err != nil {
		return dir.Remove(name)
	}
	defer t.add(f)
	if err := dir.Sync(); err != nil {
		return err
	}
	final := path.Join(t.opt.Dir, disk.NumberedName(n, trashSuffix))
	if disk.SyncDir(t.FS, t.opt.Dir) == nil && t.FS.Rename(f.path, final) == nil {
		f.path, f.durable = final, true
	}
	return nil
}

func (t *Trash) add(f *file) {
	t.bytes.Add(f.size)
	t.mu.Lock()
	t.files = append(t.files, f)
	t.mu.Unlock()
	workers.Wake(t.wake)
}
