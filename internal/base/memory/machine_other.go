//go:build !linux

package memory

// machineBytes returns 0: the machine's memory is only looked up on Linux.
func machineBytes() int64 { return 0 }
