package fanout

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"strings"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/storage/disk"
)

// Cursor files are in the directory of the parent's log, and are named fanout-<child>.offset.
const (
	filePrefix = "fanout-"
	fileSuffix = ".offset"
)

func fileName(child string) string { return filePrefix + child + fileSuffix }

// childOf is the inverse of fileName.
func childOf(name string) (child string, ok bool) {
	child, ok = strings.CutPrefix(name, filePrefix)
	if !ok {
		return "", false
	}
	child, ok = strings.CutSuffix(child, fileSuffix)
	return child, ok && child != ""
}

// errForeign means that the file on disk was replaced or removed while the cursor ran. Writing a new file needs the
// Raft leader's confirmation.
var errForeign = errors.New("cursor file belongs to another cursor")

// cursorFile is the file of one cursor, and only that cursor may call its methods. The file is open only while the
// cursor is busy; see release.
type cursorFile struct {
	fs   disk.FS
	name string
	held disk.File // nil = not open
	// replace makes the next write replace the file by rename. It is set if the record does not have the fixed size, or
	// after a failed sync, because such a file is never synced again.
	replace  bool
	lastNext int64 // the position last read or written; a file with a lower one belongs to another log
	buf      []byte
}

// read reads and decodes the file once. It returns fs.ErrNotExist if there is no file, and model.ErrCorrupt if the file
// fails validation.
func (f *cursorFile) read() (record, error) {
	b, err := readUpTo(f.fs, f.name)
	if err != nil {
		return record{}, err
	}
	r, fixed, err := decodeRecord(b)
	if err != nil {
		return record{}, fmt.Errorf("%s: %w", f.name, err)
	}
	f.replace, f.lastNext = !fixed, r.next
	return r, nil
}

// readUpTo reads a cursor file, up to one byte more than the maximum size. A medium error counts as damage, because a
// position is not topic data and can be rebuilt.
func readUpTo(fsys disk.FS, name string) ([]byte, error) {
	h, err := fsys.Open(name, os.O_RDONLY)
	if err != nil {
		return nil, err
	}
	b := make([]byte, cursorFileMax+1)
	n, err := h.ReadAt(b, 0)
	if errors.Is(err, io.EOF) {
		err = nil
	} else if disk.IsMediumError(err) {
		err = fmt.Errorf("%w: %w", model.ErrCorrupt, err)
	}
	return b[:n], errors.Join(err, h.Close())
}

// Reached returns the highest position in the cursor files of a partition's directory. All offsets below it were once
// visible. Unreadable files are ignored.
func Reached(fsys disk.FS, dir string) (next int64) {
	files, err := fsys.List(dir)
	if err != nil {
		return 0
	}
	for _, i := range files {
		if _, ok := childOf(i.Name); !ok {
			continue
		}
		f := cursorFile{fs: fsys, name: path.Join(dir, i.Name)}
		if r, err := f.read(); err == nil {
			next = max(next, r.next, r.next+r.copied.end())
		}
	}
	return next
}

// Needed returns the first offset of the parent partition in dir that a child may still have to copy. This is where the
// child's cursor would start after a crash.
func Needed(fsys disk.FS, dir string, partition int, child *model.Topic) int64 {
	positions, name := Positions{}, fileName(child.Name)
	if b, err := readUpTo(fsys, path.Join(dir, name)); err == nil {
		positions.Add(name, b)
	}
	return positions.Needed(partition, child)
}

// Positions is what the cursor files of one partition hold, by child.
type Positions map[string]*record

// Add decodes a sidecar file of the log and adds it. It returns false if the file is damaged or is not a cursor file.
func (p Positions) Add(name string, content []byte) (taken bool) {
	child, ok := childOf(name)
	if !ok {
		return false
	}
	r, _, err := decodeRecord(content)
	if err == nil {
		p[child] = &r
	}
	return err == nil
}

// Needed returns where a child's cursor would start, given these files.
func (p Positions) Needed(partition int, child *model.Topic) int64 {
	return decide(p[child.Name], &link{epoch: child.AttachEpoch, offsets: child.AttachOffsets}, partition).next
}

// anchor makes r the durable position, whatever the file held before, by renaming a new file into place. It creates no
// directory.
func (f *cursorFile) anchor(r record) error {
	f.release()
	f.buf = appendRecord(f.buf[:0], r)
	if err := disk.WriteFileAtomic(f.fs, f.name, f.buf); err != nil {
		f.replace = true
		return fmt.Errorf("write cursor file: %w", err)
	}
	f.replace, f.lastNext = len(f.buf) != recordSize, r.next
	return nil
}

// advance moves the durable position with one write in place and one sync. A failure leaves the old position, the new
// position, or a file that reads as damaged. A damaged file can only move the cursor back, never forward.
func (f *cursorFile) advance(r record) error {
	if f.replace {
		if err := f.stillOwn(r.epoch); err != nil {
			return err
		}
		return f.anchor(r)
	}
	if err := f.open(r.epoch); err != nil {
		return err
	}
	f.buf = appendRecord(f.buf[:0], r)
	if len(f.buf) != recordSize {
		return f.anchor(r)
	}
	_, err := f.held.WriteAt(f.buf, 0)
	if err == nil {
		err = f.held.Sync()
	}
	if err != nil {
		f.replace = true
		f.release()
		return fmt.Errorf("advance cursor %s: %w", f.name, err)
	}
	f.lastNext = r.next
	return nil
}

// stillOwn returns errForeign if the file has disappeared, moved backwards or changed epoch, because the new position
// may then refer to a log that was lost (RC-27). It accepts a damaged file, which is what a failed write leaves.
func (f *cursorFile) stillOwn(epoch string) error {
	have, err := (&cursorFile{fs: f.fs, name: f.name}).read() // f.read would forget a failed sync
	switch {
	case errors.Is(err, fs.ErrNotExist), err == nil && (have.epoch != epoch || have.next < f.lastNext):
		return fmt.Errorf("%w: %s", errForeign, f.name)
	case isCorrupt(err):
		return nil
	}
	return err
}

// open opens the file for writing, and checks that it has this epoch and has not moved backwards.
func (f *cursorFile) open(epoch string) error {
	if f.held != nil {
		return nil
	}
	h, err := f.fs.Open(f.name, os.O_RDWR)
	if errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("%w: %w", errForeign, err)
	}
	if err != nil {
		return err
	}
	var b [recordSize + 1]byte
	n, err := h.ReadAt(b[:], 0)
	if err != nil && !errors.Is(err, io.EOF) && !disk.IsMediumError(err) {
		return errors.Join(err, h.Close())
	}
	if r, fixed, err := decodeRecord(b[:n]); err != nil || !fixed || r.epoch != epoch || r.next < f.lastNext {
		return errors.Join(fmt.Errorf("%w: %s", errForeign, f.name), h.Close())
	}
	f.held = h
	return nil
}

// release closes the file until the next advance. It ignores the error from Close, because every write was already
// synced.
func (f *cursorFile) release() {
	if f.held != nil {
		_ = f.held.Close()
		f.held = nil
	}
}

// dirExists reports whether the partition's directory exists.
func (f *cursorFile) dirExists() (bool, error) {
	_, err := f.fs.Stat(path.Dir(f.name))
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	return err == nil, err
}
