package position

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"

	"github.com/narad-mq/narad/internal/storage/disk"
)

// withFile runs do on the primed file. It uses the held descriptor or reopens the file. A reopened file
// stays open unless the descriptor limit is reached and none can be closed. Reopening never creates the
// file, and accepts only the same file in the same directory. Caller holds t.mu.
func (t *Tracked) withFile(do func(disk.File) error) error {
	if t.file.f != nil {
		return do(t.file.f)
	}
	f, err := t.reopen()
	if err != nil {
		return err
	}
	if t.c.room() {
		t.keepOpen(f)
		return do(f)
	}
	return errors.Join(do(f), f.Close())
}

func (t *Tracked) reopen() (disk.File, error) {
	dir, err := t.pin()
	if err != nil {
		return nil, err
	}
	defer dir.Close()
	f, err := open(dir, os.O_RDWR)
	if err != nil {
		return nil, err
	}
	info, err := f.Stat()
	if err == nil && info.ID != t.file.fileID {
		err = errReplaced
	}
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}

// keepOpen keeps f open for later ticks. Caller holds t.mu.
func (t *Tracked) keepOpen(f disk.File) {
	t.file.f = f
	t.c.mu.Lock()
	t.c.shared.held[t] = true
	t.c.mu.Unlock()
}

// busy removes t from the list of descriptors that may be closed.
func (t *Tracked) busy() {
	if t.file.idleAt == nil {
		return
	}
	t.c.mu.Lock()
	t.c.shared.idle.Remove(t.file.idleAt)
	t.c.mu.Unlock()
	t.file.idleAt = nil
}

// idle appends t to the list of descriptors that may be closed. Its window must be durable.
func (t *Tracked) idle() {
	if t.file.f == nil || t.file.idleAt != nil {
		return
	}
	t.c.mu.Lock()
	t.file.idleAt = t.c.shared.idle.PushBack(t)
	t.c.mu.Unlock()
}

// release closes the descriptor, if one is held. The close error is ignored, because everything that had
// to be durable was synced. Caller holds t.mu.
func (t *Tracked) release() {
	if t.file.f == nil {
		return
	}
	t.busy()
	t.c.mu.Lock()
	delete(t.c.shared.held, t)
	t.c.mu.Unlock()
	_ = t.file.f.Close()
	t.file.f = nil
}

// open opens the file in a pinned directory. That it is missing, or cannot be
// created because the directory itself was removed, means it was replaced.
func open(dir disk.Dir, flag int) (disk.File, error) {
	f, err := dir.Open(FileName, flag)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("%w: %w", errReplaced, err)
	}
	return f, err
}

// pin opens the partition's directory, and fails unless it is the same directory that was first seen for
// this partition.
func (t *Tracked) pin() (disk.Dir, error) {
	dir, err := t.c.opts.FS.OpenDir(t.dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("%w: %w", errReplaced, err)
	}
	if err != nil {
		return nil, err
	}
	info, err := dir.Stat()
	if err == nil && t.file.dirID == (disk.ID{}) {
		t.file.dirID = info.ID
	}
	if err == nil && info.ID != t.file.dirID {
		err = errReplaced
	}
	if err != nil {
		return nil, errors.Join(err, dir.Close())
	}
	return dir, nil
}

// checkSameFile checks that the path still names the file that was primed. On systems without file IDs
// (disk.ID) it only checks that the file exists.
func (t *Tracked) checkSameFile() error {
	info, err := t.c.opts.FS.Stat(path.Join(t.dir, FileName))
	if errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("%w: %w", errReplaced, err)
	}
	if err == nil && info.ID != t.file.fileID {
		return errReplaced
	}
	return err
}
