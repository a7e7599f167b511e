package disk

import "sync/atomic"

// Watched is a file system that detects hung calls, on itself and on the files and directories it opened.
// It reads no clock: it counts the calls in progress by the polling period in which they began.
type Watched struct {
	FS
	period atomic.Uint32 // 0 or 1
	open   [2]atomic.Int32
}

// Hung reports whether a call has been running since before the previous call to Hung. Only one watcher
// may call it.
func (w *Watched) Hung() bool {
	before := w.period.Load() ^ 1
	if w.open[before].Load() > 0 {
		return true
	}
	w.period.Store(before)
	return false
}

// begin counts a call as in progress. The caller subtracts 1 from the returned counter when the call ends.
func (w *Watched) begin() *atomic.Int32 {
	open := &w.open[w.period.Load()]
	open.Add(1)
	return open
}

func (w *Watched) file(f File, err error) (File, error) {
	if err != nil {
		return nil, err
	}
	return watchedFile{f, w}, nil
}

// Open implements FS.
func (w *Watched) Open(name string, flag int) (File, error) {
	defer w.begin().Add(-1)
	return w.file(w.FS.Open(name, flag))
}

// OpenDir implements FS.
func (w *Watched) OpenDir(name string) (Dir, error) {
	defer w.begin().Add(-1)
	d, err := w.FS.OpenDir(name)
	if err != nil {
		return nil, err
	}
	return watchedDir{d, w}, nil
}

// Mkdir implements FS.
func (w *Watched) Mkdir(name string) error { defer w.begin().Add(-1); return w.FS.Mkdir(name) }

// Rename implements FS.
func (w *Watched) Rename(from, to string) error {
	defer w.begin().Add(-1)
	return w.FS.Rename(from, to)
}

// Remove implements FS.
func (w *Watched) Remove(name string) error { defer w.begin().Add(-1); return w.FS.Remove(name) }

// List implements FS.
func (w *Watched) List(name string) ([]Info, error) { defer w.begin().Add(-1); return w.FS.List(name) }

// Stat implements FS.
func (w *Watched) Stat(name string) (Info, error) { defer w.begin().Add(-1); return w.FS.Stat(name) }

type watchedFile struct {
	f File
	w *Watched
}

func (f watchedFile) ReadAt(b []byte, at int64) (int, error) {
	defer f.w.begin().Add(-1)
	return f.f.ReadAt(b, at)
}

func (f watchedFile) WriteAt(b []byte, at int64) (int, error) {
	defer f.w.begin().Add(-1)
	return f.f.WriteAt(b, at)
}

func (f watchedFile) Truncate(size int64) error { defer f.w.begin().Add(-1); return f.f.Truncate(size) }
func (f watchedFile) Sync() error               { defer f.w.begin().Add(-1); return f.f.Sync() }
func (f watchedFile) Stat() (Info, error)       { defer f.w.begin().Add(-1); return f.f.Stat() }
func (f watchedFile) Close() error              { defer f.w.begin().Add(-1); return f.f.Close() }

type watchedDir struct {
	d Dir
	w *Watched
}

func (d watchedDir) Open(name string, flag int) (File, error) {
	defer d.w.begin().Add(-1)
	return d.w.file(d.d.Open(name, flag))
}

func (d watchedDir) MoveOut(name, newname string) error {
	defer d.w.begin().Add(-1)
	return d.d.MoveOut(name, newname)
}

func (d watchedDir) Remove(name string) error { defer d.w.begin().Add(-1); return d.d.Remove(name) }
func (d watchedDir) Sync() error              { defer d.w.begin().Add(-1); return d.d.Sync() }
func (d watchedDir) Stat() (Info, error)      { defer d.w.begin().Add(-1); return d.d.Stat() }
func (d watchedDir) Close() error             { defer d.w.begin().Add(-1); return d.d.Close() }
