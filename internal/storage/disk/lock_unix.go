//go:build unix

package disk

import (
	"errors"
	"fmt"
	"os"
	"sync"

	"golang.org/x/sys/unix"
)

// Lock takes the exclusive lock of a file, created if missing, and holds it until the
// returned release is called or the process ends, however it ends. It does not wait:
// a held lock is ErrLocked.
func Lock(name string) (release func() error, err error) {
	fd, err := unix.Open(name, unix.O_RDWR|unix.O_CREAT|unix.O_CLOEXEC, uint32(fileMode)) // not an os.File, which the garbage collector would close
	if err != nil {
		return nil, &os.PathError{Op: "open", Path: name, Err: err}
	}
	release = sync.OnceValue(func() error { return unix.Close(fd) })
	if err := unix.Flock(fd, unix.LOCK_EX|unix.LOCK_NB); err != nil {
		_ = release() // nothing was written
		if errors.Is(err, unix.EWOULDBLOCK) {
			return nil, fmt.Errorf("%s: %w", name, ErrLocked)
		}
		return nil, fmt.Errorf("lock %s: %w", name, err)
	}
	return release, nil
}

func lockShared(f *os.File) error {
	err := unix.Flock(int(f.Fd()), unix.LOCK_SH|unix.LOCK_NB)
	if errors.Is(err, unix.EWOULDBLOCK) {
		return ErrLocked
	}
	return err
}
