package deliveries

import (
	"errors"
	"io/fs"
	"math/rand/v2"
	"os"
	"path"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/storage/disk"
)

// slack is how many bytes a journal may grow beyond twice its snapshot. A snapshot thus costs no more than
// twice what was appended since the one before. A journal below slack also stays when all is settled,
// because appending to it is cheaper than creating it again.
const slack = 256 << 10

// newGeneration returns a generation that is neither noFile nor unknownContent.
func newGeneration() uint64 { return rand.Uint64()>>2 | 1<<62 }

// Writer writes the journal of a partition that this node leads. It keeps no file open. It is not safe for
// concurrent use.
type Writer struct {
	FS          disk.FS
	Dir         string
	Incarnation model.Incarnation

	generation uint64 // of the file that this writer may append to; noFile = none
	size, base int64  // of the file and of its snapshot
	end        int64  // above the highest offset in the file
	unsynced   bool
	removing   bool // the file was removed, but that is not durable yet
}

func (w *Writer) name() string { return path.Join(w.Dir, FileName) }

// Inherited reports whether there may be a file that this writer did not write, or whose content is
// unknown after a failure. Only Replace makes such a file durable.
func (w *Writer) Inherited() bool {
	if w.generation != noFile {
		return false
	}
	_, err := w.FS.Stat(w.name())
	return w.removing || !errors.Is(err, fs.ErrNotExist)
}

// Abandon gives up the file, because its entries no longer apply. Nothing more is appended to it.
func (w *Writer) Abandon() { w.generation, w.unsynced = noFile, false }

// Obsolete reports whether the file is large and pos has settled all of it.
func (w *Writer) Obsolete(pos model.Position) bool {
	return w.generation != noFile && w.size > slack/4 && w.end <= pos.Committed+1
}

// Append appends changed entries, without a sync. If it returns false, the caller must call Replace
// instead, because there is no file to append to, the file has grown too large, or the write failed.
func (w *Writer) Append(changed []Entry) bool {
	if w.generation == noFile {
		return false
	}
	b, all := header{w.generation, w.Incarnation}.appendBlocks(nil, changed, reasonMax, int(2*w.base+slack-w.size))
	if !all || w.withFile(func(f disk.File) error { _, err := f.WriteAt(b, w.size); return err }) != nil {
		w.Abandon()
		return false
	}
	w.size, w.unsynced = w.size+int64(len(b)), true
	w.noteOffsets(changed)
	return true
}

// Sync makes what was appended durable. After an error, the caller must call Replace.
func (w *Writer) Sync() error {
	if !w.unsynced {
		return nil
	}
	w.unsynced = false
	err := w.withFile(disk.File.Sync)
	if err != nil {
		w.Abandon()
	}
	return err
}

// Replace durably replaces the file with a snapshot of all entries. The position that settles the entries
// that are left out must be durable. whole is as for Encode.
func (w *Writer) Replace(all []Entry) (whole bool, err error) {
	w.Abandon()
	if len(all) == 0 {
		err := remove(w.FS, w.Dir)
		w.removing = err != nil
		return true, err
	}
	h := header{newGeneration(), w.Incarnation}
	b, whole := h.snapshot(all, snapshotMax)
	if err := disk.WriteFileAtomic(w.FS, w.name(), b); err != nil {
		return whole, err
	}
	w.generation, w.size, w.base, w.end, w.removing = h.generation, int64(len(b)), int64(len(b)), 0, false
	w.noteOffsets(all)
	return whole, nil
}

func (w *Writer) noteOffsets(entries []Entry) {
	for i := range entries {
		w.end = max(w.end, entries[i].Offset+1)
	}
}

var errChanged = errors.New("the delivery state file was removed or changed")

// withFile runs do on the file, unless something else has removed it or changed its size.
func (w *Writer) withFile(do func(disk.File) error) error {
	f, size, err := open(w.FS, w.name(), os.O_RDWR)
	switch {
	case err != nil:
		return err
	case f == nil:
		return errChanged
	case size != w.size:
		return errors.Join(errChanged, f.Close())
	}
	return errors.Join(do(f), f.Close())
}

// remove durably removes the journal in dir.
func remove(fsys disk.FS, dir string) error {
	if err := disk.RemoveIfExists(fsys, path.Join(dir, FileName)); err != nil {
		return err
	}
	return disk.SyncDir(fsys, dir)
}
