package testutil

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestAMissingReleaseSaysHowToFetchIt(t *testing.T) {
	_, err := BuildRelease(strings.Repeat("0", 40))
	if err == nil || !strings.Contains(err.Error(), "git fetch --unshallow") {
		t.Fatalf("got %v", err)
	}
}

func TestTheReleaseCacheHoldsOnlyCompleteEntries(t *testing.T) {
	path := filepath.Join(t.TempDir(), "src")
	fill := func(dir, name string) error { return os.MkdirAll(filepath.Join(dir, name), 0o750) }
	if _, err := cached(path, func(tmp string) error { return errors.Join(fill(tmp, "half"), errors.New("failed")) }); err == nil {
		t.Fatal("a failed export succeeded")
	}
	// Another process finishes the same entry while this one is still working.
	if _, err := cached(path, func(tmp string) error { return errors.Join(fill(tmp, "second"), fill(path, "first")) }); err != nil {
		t.Fatal(err)
	}
	if _, err := cached(path, func(string) error { return errors.New("created again") }); err != nil {
		t.Fatal(err)
	}
	if got, _ := filepath.Glob(filepath.Join(filepath.Dir(path), "*", "*")); len(got) != 1 || filepath.Base(got[0]) != "first" {
		t.Fatalf("the cache holds %v", got)
	}
}
