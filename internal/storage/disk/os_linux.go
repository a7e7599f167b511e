package disk

import (
	"io/fs"
	"os"
	"syscall"

	"golang.org/x/sys/unix"
)

// mediumErrors are a failed read and the errors with which file systems report their own checksum
// failures.
var mediumErrors = []error{unix.EIO, unix.EBADMSG, unix.EUCLEAN}

func birthTime(name string) int64 {
	var st unix.Statx_t
	if err := unix.Statx(unix.AT_FDCWD, name, 0, unix.STATX_BTIME, &st); err != nil || st.Mask&unix.STATX_BTIME == 0 {
		return 0
	}
	return st.Btime.Sec*1e9 + int64(st.Btime.Nsec)
}

// syncData is fdatasync, retried only when a signal interrupted it before it
// reported an outcome.
func syncData(f *os.File) error {
	conn, err := f.SyscallConn()
	if err != nil {
		return err
	}
	var serr error
	err = conn.Control(func(fd uintptr) {
		for {
			serr = syscall.Fdatasync(int(fd))
			if serr != syscall.EINTR {
				return
			}
		}
	})
	if err != nil {
		err = fs.ErrClosed // the only way Control fails; its own error matches no sentinel
	} else {
		err = serr
	}
	if err != nil {
		return &fs.PathError{Op: "fdatasync", Path: f.Name(), Err: err}
	}
	return nil
}

// Exclusive implements IsExclusive. The kernel grants a write lease only while no other descriptor or mapping
// of the file exists, in any process.
func (f osFile) Exclusive() bool {
	fd := f.Fd()
	var st unix.Stat_t
	if unix.Fstat(int(fd), &st) != nil || st.Nlink != 1 {
		return false
	}
	if _, err := unix.FcntlInt(fd, unix.F_SETLEASE, unix.F_WRLCK); err != nil {
		return false
	}
	_, err := unix.FcntlInt(fd, unix.F_SETLEASE, unix.F_UNLCK)
	return err == nil
}
