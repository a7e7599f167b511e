package seal

import "golang.org/x/sys/unix"

// ForbidDumps keeps this process's memory out of core files and away from unprivileged debuggers.
func ForbidDumps() error { return unix.Prctl(unix.PR_SET_DUMPABLE, 0, 0, 0, 0) }
