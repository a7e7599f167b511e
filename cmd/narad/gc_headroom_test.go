package main

import "testing"

func TestCFG7GCPercent(t *testing.T) {
	const mib = 1 << 20
	for _, c := range []struct {
		headroom, live int64
		want           int
	}{
		{gcHeadroomMax, 0, 800},
		{gcHeadroomMax, 4 * mib, 800},
		{gcHeadroomMax, 10 * mib, 300},
		{gcHeadroomMax, 16 * mib, 200},
		{gcHeadroomMax, 16*mib + 1, 100},
		{gcHeadroomMax, 4096 * mib, 100},
		{2 * mib, mib, 100},
	} {
		if got := gcPercent(c.headroom, c.live); got != c.want {
			t.Errorf("headroom %d, live heap %d: %d %%, want %d", c.headroom, c.live, got, c.want)
		}
	}
}
