package disk

import (
	"errors"
	"io/fs"
	"os"
	"syscall"

	"golang.org/x/sys/windows"
)

var mediumErrors = []error{
	syscall.EIO, windows.ERROR_CRC, windows.ERROR_SECTOR_NOT_FOUND, windows.ERROR_READ_FAULT,
	windows.ERROR_IO_DEVICE, windows.ERROR_FILE_CORRUPT, windows.ERROR_DISK_CORRUPT,
}

// birthTime returns 0, because a copy can be given the creation time of its original.
func birthTime(string) int64 { return 0 }

// syncData: os.File.Sync is FlushFileBuffers.
func syncData(f *os.File) error { return f.Sync() }

func fileID(fs.FileInfo) ID { return ID{} }

func openFile(name string, flag int) (*os.File, error) { return os.OpenFile(name, flag, fileMode) }

func space(name string) (Space, error) {
	p, err := windows.UTF16PtrFromString(name)
	if err != nil {
		return Space{}, err
	}
	var avail, total uint64
	if err := windows.GetDiskFreeSpaceEx(p, &avail, &total, nil); err != nil {
		return Space{}, &fs.PathError{Op: "GetDiskFreeSpaceEx", Path: name, Err: err}
	}
	return Space{Available: avail, Total: total}, nil
}

// syncDir: NTFS journals directory changes; a directory handle cannot be flushed.
func syncDir(*os.File) error { return nil }

func renameAt(*os.File, string, string) error { return errors.ErrUnsupported }
