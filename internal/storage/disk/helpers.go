package disk

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"slices"
	"strconv"
	"strings"
)

// IsMediumError reports whether err means that the storage medium cannot return the data. All other errors
// are transient (no descriptor, no memory) or concern the process (no permission), and say nothing about
// the data.
func IsMediumError(err error) bool {
	return slices.ContainsFunc(mediumErrors, func(is error) bool { return errors.Is(err, is) })
}

// NumberedName returns the name of a log file. The number has 20 digits, so that names sort numerically.
func NumberedName(n uint64, suffix string) string { return fmt.Sprintf("%020d%s", n, suffix) }

// ParseNumbered is the inverse of NumberedName; false for every other name.
func ParseNumbered(name, suffix string) (n uint64, ok bool) {
	digits, _ := strings.CutSuffix(name, suffix)
	n, err := strconv.ParseUint(digits, 10, 64)
	return n, err == nil && name == NumberedName(n, suffix)
}

// SyncDir makes creates, renames and removes in the directory name durable.
func SyncDir(fsys FS, name string) error {
	d, err := fsys.OpenDir(name)
	if err != nil {
		return err
	}
	err = d.Sync()
	return errors.Join(err, d.Close())
}

// MkdirDurable creates name and its missing parents, making each durable before it creates the next. An
// existing directory's entry may not be durable, because its creator may have died before the sync. So the
// entry of the deepest existing directory is synced too, unless permission to read its parent is denied,
// in which case Narad did not create it.
func MkdirDurable(fsys FS, name string) error {
	exists := path.Clean(name)
	var missing []string
	for {
		_, err := fsys.Stat(exists)
		if err == nil || exists == path.Dir(exists) {
			break
		}
		if !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		missing = append(missing, exists)
		exists = path.Dir(exists)
	}
	if err := SyncDir(fsys, path.Dir(exists)); err != nil && !errors.Is(err, fs.ErrPermission) {
		return err
	}
	for i := len(missing) - 1; i >= 0; i-- {
		if err := fsys.Mkdir(missing[i]); err != nil {
			return err
		}
		if err := SyncDir(fsys, path.Dir(missing[i])); err != nil {
			return err
		}
	}
	return fsys.Mkdir(name) // fails if name is a file
}

// ReadFile reads at most limit bytes of a file; a larger one is an error, so that
// a damaged size allocates nothing.
func ReadFile(fsys FS, name string, limit int64) ([]byte, error) {
	f, err := fsys.Open(name, os.O_RDONLY)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	if info.Size > limit {
		return nil, fmt.Errorf("read %s: %d bytes, at most %d", name, info.Size, limit)
	}
	b := make([]byte, info.Size)
	n, err := f.ReadAt(b, 0)
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, err
	}
	return b[:n], nil
}

// WriteFileAtomic replaces name with data by the full protocol: a temporary file
// beside it, written and synced, renamed over it, directory synced. A crash leaves
// the old content or the new one; a leftover temporary file has the suffix ".tmp".
func WriteFileAtomic(fsys FS, name string, data []byte) error {
	tmp := name + ".tmp"
	f, err := fsys.Open(tmp, os.O_RDWR|os.O_CREATE|os.O_TRUNC)
	if err != nil {
		return err
	}
	_, err = f.WriteAt(data, 0)
	if err == nil {
		err = f.Sync()
	}
	if err = errors.Join(err, f.Close()); err != nil {
		return errors.Join(err, fsys.Remove(tmp))
	}
	if err := fsys.Rename(tmp, name); err != nil {
		return errors.Join(err, fsys.Remove(tmp))
	}
	return SyncDir(fsys, path.Dir(name))
}

// RemoveIfExists removes a file that may be gone already.
func RemoveIfExists(fsys FS, name string) error {
	if err := fsys.Remove(name); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// IsExclusive reports whether f is the only way to its content: the file has one name, and no process has
// another handle on it. The result is false where the system cannot tell, which is everywhere but on Linux.
func IsExclusive(f File) bool {
	e, ok := f.(interface{ Exclusive() bool })
	return ok && e.Exclusive()
}
