package remote

import "golang.org/x/sys/unix"

// forbidDumps keeps the memory of this process out of core files, and from debuggers without privilege.
func forbidDumps() error { return unix.Prctl(unix.PR_SET_DUMPABLE, 0, 0, 0, 0) }
