package disk

import (
	"errors"
	"fmt"
	"os"
	"sync"

	"golang.org/x/sys/windows"
)

// Lock takes the exclusive lock of a file, created if missing, and holds it until the
// returned release is called or the process ends, however it ends. It does not wait:
// a held lock is ErrLocked.
func Lock(name string) (release func() error, err error) {
	h, err := windows.Open(name, windows.O_RDWR|windows.O_CREAT|windows.O_CLOEXEC, uint32(fileMode)) // not an os.File, which the garbage collector would close
	if err != nil {
		return nil, &os.PathError{Op: "open", Path: name, Err: err}
	}
	release = sync.OnceValue(func() error { return windows.Close(h) })
	const flags = windows.LOCKFILE_EXCLUSIVE_LOCK | windows.LOCKFILE_FAIL_IMMEDIATELY
	if err := windows.LockFileEx(h, flags, 0, 1, 0, &windows.Overlapped{}); err != nil {
		_ = release() // nothing was written
		if errors.Is(err, windows.ERROR_LOCK_VIOLATION) {
			return nil, fmt.Errorf("%s: %w", name, ErrLocked)
		}
		return nil, fmt.Errorf("lock %s: %w", name, err)
	}
	return release, nil
}

func lockShared(f *os.File) error {
	err := windows.LockFileEx(windows.Handle(f.Fd()), windows.LOCKFILE_FAIL_IMMEDIATELY, 0, 1, 0, &windows.Overlapped{})
	if errors.Is(err, windows.ERROR_LOCK_VIOLATION) {
		return ErrLocked
	}
	return err
}
