//go:build unix

package node

import "golang.org/x/sys/unix"

// Limits on cached open files. They apply to consumer positions and to partition logs separately; the remaining
// descriptors are for connections.
const (
	openFilesMax   = 4096
	openFilesShare = 4 // divisor of the process's descriptor limit
)

// openFiles returns the descriptor limit for each of the two kinds.
func openFiles() int {
	var r unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_NOFILE, &r); err != nil {
		return openFilesMax / openFilesShare
	}
	return int(max(1, min(openFilesMax, uint64(r.Cur)/openFilesShare)))
}
