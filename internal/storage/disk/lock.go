package disk

import (
	"errors"
	"fmt"
	"os"
)

// ErrLocked means that another process holds the lock.
var ErrLocked = errors.New("locked by another process")

// LockShared makes Lock fail on a file until release is called. It needs only read access and
// does not create the file. It returns ErrLocked if a process holds Lock.
func LockShared(name string) (release func() error, err error) {
	f, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	if err := lockShared(f); err != nil {
		_ = f.Close() // nothing was written
		return nil, fmt.Errorf("lock %s: %w", name, err)
	}
	return f.Close, nil
}
