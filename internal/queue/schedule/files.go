package schedule

import (
	"errors"
	"io/fs"
	"os"
	"path"
	"sync"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/storage/disk"
)

// The schedule's files in a partition's directory.
const (
	// StartFile says that the log may hold scheduled messages, and from which offset on. Its suffix makes it a
	// sidecar file, which is replicated and backed up with the log. An outdated offset only costs time.
	StartFile = "schedule.position"
	indexFile = "schedule.index" // the Scratch
)

var startMagic = [4]byte{'N', 'S', 'C', '1'}

// EncodeStart returns the content of StartFile.
func EncodeStart(offset int64) [disk.FactSize]byte { return disk.EncodeFact(startMagic, offset) }

// DecodeStart is the inverse of EncodeStart. ok is false if b is damaged.
func DecodeStart(b []byte) (offset int64, ok bool) {
	if offset, ok = disk.DecodeFact(startMagic, b); !ok || offset < 0 {
		return 0, false
	}
	return offset, true
}

// Used reports whether the partition in dir may hold scheduled messages.
func Used(fsys disk.FS, dir string) bool {
	_, err := fsys.Stat(path.Join(dir, StartFile))
	return !errors.Is(err, fs.ErrNotExist)
}

// Files are the files of one schedule. They are not touched after Close, because the directory may then
// belong to a follower or to another topic. The methods are safe for concurrent use.
type Files struct {
	FS  disk.FS
	Dir string

	mu     sync.Mutex // held across I/O
	index  disk.File  // nil until the first write
	closed bool
}

// ReadStart returns the offset in StartFile. ok is false if the file is missing, unreadable or damaged.
func (f *Files) ReadStart() (offset int64, ok bool) {
	b, _ := disk.ReadFile(f.FS, path.Join(f.Dir, StartFile), disk.FactSize) // nothing decodes after an error
	return DecodeStart(b)
}

// WriteStart replaces StartFile durably.
func (f *Files) WriteStart(offset int64) error {
	return f.use(func() error {
		if err := disk.MkdirDurable(f.FS, f.Dir); err != nil { // an empty log has no directory
			return err
		}
		b := EncodeStart(offset)
		return disk.WriteFileAtomic(f.FS, path.Join(f.Dir, StartFile), b[:])
	})
}

func (f *Files) use(do func() error) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.closed {
		return model.ErrLogClosed
	}
	return do()
}

func (f *Files) useIndex(do func() error) error {
	return f.use(func() error {
		if f.index == nil {
			file, err := f.FS.Open(path.Join(f.Dir, indexFile), os.O_RDWR|os.O_CREATE|os.O_TRUNC)
			if err != nil {
				return err
			}
			f.index = file
		}
		return do()
	})
}

// ReadAt implements Scratch.
func (f *Files) ReadAt(b []byte, at int64) (n int, err error) {
	err = f.useIndex(func() (err error) { n, err = f.index.ReadAt(b, at); return err })
	return n, err
}

// WriteAt implements Scratch.
func (f *Files) WriteAt(b []byte, at int64) (n int, err error) {
	err = f.useIndex(func() (err error) { n, err = f.index.WriteAt(b, at); return err })
	return n, err
}

// Truncate implements Scratch.
func (f *Files) Truncate(size int64) error {
	return f.useIndex(func() error { return f.index.Truncate(size) })
}

// Close removes the scratch file, including one that a crash left.
func (f *Files) Close() {
	_ = f.use(func() error { // a file that stays is truncated by its next user
		if f.closed = true; f.index != nil {
			_ = f.index.Close()
		}
		return disk.RemoveIfExists(f.FS, path.Join(f.Dir, indexFile))
	})
}
