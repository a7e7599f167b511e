package commitlog

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/storage/disk"
)

const hwmName = "hwm"

// hwmMagic returns the magic of the high watermark file (see disk.EncodeFact). The file holds the high
// watermark while the log is closed, and is emptied by the next commit.
func hwmMagic() [4]byte { return [4]byte{'N', 'H', 'W', '1'} }

// boundary is the decoded content of the high watermark file.
type boundary struct {
	value      int64 // 0 unless cleanClose
	cleanClose bool  // the log was closed at value, and nothing was written since
	missing    bool
	damaged    bool // neither empty nor valid
	unreadable bool // I/O error: counts as damaged, and the file must be removed before any write
}

func readHWM(fsys disk.FS, dir string) (b boundary, err error) {
	f, err := fsys.Open(path.Join(dir, hwmName), os.O_RDONLY)
	if errors.Is(err, fs.ErrNotExist) {
		return boundary{missing: true}, nil
	}
	if err != nil {
		return b, err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return b, err
	}
	if info.Size == 0 {
		return boundary{}, nil
	}
	raw := make([]byte, min(info.Size, disk.FactSize+1)) // one extra byte detects a longer file
	n, err := f.ReadAt(raw, 0)
	if disk.IsMediumError(err) {
		return boundary{damaged: true, unreadable: true}, nil
	}
	if n < len(raw) {
		return b, fmt.Errorf("read %s: %w", hwmName, err)
	}
	if found := disk.LaterFact(hwmMagic(), raw); found != 0 {
		return b, &model.FormatError{File: path.Join(dir, hwmName), Kind: "high watermark version", Found: found, Reads: int(hwmMagic()[3] - '0')}
	}
	v, ok := disk.DecodeFact(hwmMagic(), raw)
	if !ok || v < 0 || v > offsetMax {
		return boundary{damaged: true}, nil
	}
	return boundary{value: v, cleanClose: true}, nil
}

// releaseHWM durably empties the file. It writes to the file first, because a failed fsync discards the
// pending change and a retry needs a new one to sync.
func releaseHWM(fsys disk.FS, dir string) error {
	f, err := fsys.Open(path.Join(dir, hwmName), os.O_RDWR)
	if err != nil {
		return err
	}
	_, err = f.WriteAt(make([]byte, disk.FactSize), 0)
	if err == nil {
		err = f.Truncate(0)
	}
	if err == nil {
		err = f.Sync()
	}
	return errors.Join(err, f.Close())
}

// storeHWM writes the boundary in place and syncs it, the directory too when the file is
// new.
func storeHWM(fsys disk.FS, dir string, v int64) error {
	name := path.Join(dir, hwmName)
	f, err := fsys.Open(name, os.O_RDWR)
	made := errors.Is(err, fs.ErrNotExist)
	if made {
		f, err = fsys.Open(name, os.O_RDWR|os.O_CREATE)
	}
	if err != nil {
		return err
	}
	b := disk.EncodeFact(hwmMagic(), v)
	_, err = f.WriteAt(b[:], 0)
	if err == nil {
		err = f.Truncate(disk.FactSize) // what was found may be longer
	}
	if err == nil {
		err = f.Sync()
	}
	if err = errors.Join(err, f.Close()); err == nil && made {
		err = disk.SyncDir(fsys, dir)
	}
	return err
}
