//go:build unix

package disk

import (
	"errors"
	"syscall"
	"testing"
)

// A directory that was synced once is synced again when no descriptor is left.
func TestDirSyncNeedsNoDescriptor(t *testing.T) {
	name := t.TempDir()
	d, err := OS{}.OpenDir(name)
	if err != nil {
		t.Fatal(err)
	}
	defer d.Close()
	if err := d.Sync(); err != nil {
		t.Fatal(err)
	}
	var limit syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit); err != nil {
		t.Fatal(err)
	}
	none := limit
	none.Cur = 0
	if err := syscall.Setrlimit(syscall.RLIMIT_NOFILE, &none); err != nil {
		t.Skip(err)
	}
	_, opened := OS{}.OpenDir(name)
	synced := d.Sync()
	if err := syscall.Setrlimit(syscall.RLIMIT_NOFILE, &limit); err != nil {
		t.Fatal(err)
	}
	if !errors.Is(opened, syscall.EMFILE) || synced != nil {
		t.Errorf("without descriptors: open %v, want EMFILE; sync %v", opened, synced)
	}
}
