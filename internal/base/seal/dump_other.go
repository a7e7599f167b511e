//go:build !linux

package seal

// ForbidDumps leaves core files to the settings of the system.
func ForbidDumps() error { return nil }
