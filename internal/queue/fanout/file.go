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

// Cursor files lie beside the log they index: fanout-<child>.offset.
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

// errForeign: the file on disk is not the one this cursor keeps. It was replaced or
// removed behind its back, and only the leader's answer allows to begin again.
var errForeign = errors.New("cursor file is not this cursor's")

// cursorFile is the file of one cursor. Its methods are the cursor's alone. The open
// file is held only while the cursor is busy, see release.
type cursorFile struct {
	fs   disk.FS
	name string
	held disk.File // nil = not open
	// replace makes the next write an atomic one: the record is not of the fixed form,
	// or a sync failed, after which this file is never synced again.
	replace bool
	stands  int64 // the position last read or written; a file behind it lies beside another log
	buf     []byte
}

// read reads and decodes the file once. fs.ErrNotExist when there is none,
// model.ErrCorrupt when it does not check out.
func (f *cursorFile) read() (record, error) {
	b, err := readUpTo(f.fs, f.name)
	if err != nil {
		return record{}, err
	}
	r, fixed, err := decodeRecord(b)
	if err != nil {
		return record{}, fmt.Errorf("%s: %w", f.name, err)
	}
	f.replace, f.stands = !fixed, r.next
	return r, nil
}

// readUpTo reads a cursor file, and one byte more than it may have. One that the disk does not
// give is as good as damaged: a position is no topic data.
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

// Reached is the furthest position of the cursors whose files lie in a partition's directory:
// what is below it was visible. A file that cannot be read does not count.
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

// Needed is the first offset of a parent's partition, whose directory is dir, that a child may
// still have to copy: where its cursor would begin after a crash.
func Needed(fsys disk.FS, dir string, partition int, child *model.Topic) int64 {
	positions, name := Positions{}, fileName(child.Name)
	if b, err := readUpTo(fsys, path.Join(dir, name)); err == nil {
		positions.Add(name, b)
	}
	return positions.Needed(partition, child)
}

// Positions is what the cursor files of one partition hold, by child.
type Positions map[string]*record

// Add takes a file from beside the log, unless it is damaged or no cursor's.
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

// Needed is where the cursor of a child would begin with these files.
func (p Positions) Needed(partition int, child *model.Topic) int64 {
	return decide(p[child.Name], &link{epoch: child.AttachEpoch, offsets: child.AttachOffsets}, partition).next
}

// anchor makes r the durable position whatever the file held before: a new file by
// rename. It creates no directory.
func (f *cursorFile) anchor(r record) error {
	f.release()
	f.buf = appendRecord(f.buf[:0], r)
	if err := disk.WriteFileAtomic(f.fs, f.name, f.buf); err != nil {
		f.replace = true
		return fmt.Errorf("write cursor file: %w", err)
	}
	f.replace, f.stands = len(f.buf) != recordSize, r.next
	return nil
}

// advance moves the durable position: one write and one sync, in place. Whatever fails
// leaves the old position or the new one, or a file that reads as damaged, which is
// less position, never more.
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
	f.stands = r.next
	return nil
}

// stillOwn is errForeign if the file has gone, gone back, or is of another epoch: the position to be
// written may be one in a log that was lost (RC-27). A damaged file is what a failed write leaves.
func (f *cursorFile) stillOwn(epoch string) error {
	have, err := (&cursorFile{fs: f.fs, name: f.name}).read() // f.read would forget a failed sync
	switch {
	case errors.Is(err, fs.ErrNotExist), err == nil && (have.epoch != epoch || have.next < f.stands):
		return fmt.Errorf("%w: %s", errForeign, f.name)
	case isCorrupt(err):
		return nil
	}
	return err
}

// open opens the file for writing, once it is seen to be of this epoch and not to have gone back.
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
	if r, fixed, err := decodeRecord(b[:n]); err != nil || !fixed || r.epoch != epoch || r.next < f.stands {
		return errors.Join(fmt.Errorf("%w: %s", errForeign, f.name), h.Close())
	}
	f.held = h
	return nil
}

// release closes the file until the next advance. What had to be durable was synced, so
// its error says nothing.
func (f *cursorFile) release() {
	if f.held != nil {
		_ = f.held.Close()
		f.held = nil
	}
}

// exists reports whether the partition's directory is there to hold the file.
func (f *cursorFile) placed() (bool, error) {
	_, err := f.fs.Stat(path.Dir(f.name))
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	return err == nil, err
}
