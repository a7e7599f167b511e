//go:build unix && !linux

package disk

import (
	"os"
	"syscall"
)

var mediumErrors = []error{syscall.EIO}

// birthTime returns 0, because on macOS a copy can be given the creation time of its original.
func birthTime(string) int64 { return 0 }

// syncData: os.File.Sync is F_FULLFSYNC on macOS.
func syncData(f *os.File) error { return f.Sync() }
