//go:build !linux

package remote

// forbidDumps leaves core files to the settings of the system.
func forbidDumps() error { return nil }
