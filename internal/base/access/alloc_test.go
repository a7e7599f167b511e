//go:build !race

package access

import "testing"

// The race detector makes sync.Pool drop values, hence the build tag.

func TestCachedCredentialAllocatesNothing(t *testing.T) {
	a, header := cachedHeader(t)
	defer a.Close()
	conn := from("10.0.0.1")
	if n := testing.AllocsPerRun(1000, func() {
		if _, err := a.Authenticate(conn, header); err != nil {
			t.Fatal(err)
		}
	}); n >= 1 {
		t.Fatalf("%v allocations a request", n)
	}
}
