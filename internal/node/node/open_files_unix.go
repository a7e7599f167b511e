//go:build unix

package node

import "golang.org/x/sys/unix"

// Files held open between their uses, at most: so many for consumer positions, and as many
// for partition logs. The rest is for connections.
const (
	openFilesMax   = 4096
	openFilesShare = 4 // one of so many of the process's descriptors
)

// openFiles bounds the descriptors of each of the two kinds.
func openFiles() int {
	var r unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_NOFILE, &r); err != nil {
		return openFilesMax / openFilesShare
	}
	return int(max(1, min(openFilesMax, uint64(r.Cur)/openFilesShare)))
}
