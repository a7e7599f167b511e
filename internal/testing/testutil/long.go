package testutil

import (
	"os"
	"strconv"
	"testing"
)

// LongVar names the switch of the long tests: without it they are left out, 1 runs them as the
// gate does, and a larger number makes those that go in rounds that many times longer.
const LongVar = "NARAD_LONG_TESTS"

func long() int {
	n, _ := strconv.Atoi(os.Getenv(LongVar)) // no number is 0
	return n
}

// LongRun reports whether the switch is set.
func LongRun() bool { return long() > 0 }

// Long leaves a test out that runs for many seconds, unless the switch is set.
func Long(t testing.TB) {
	t.Helper()
	if !LongRun() {
		t.Skipf("a long test: %s=1 runs it", LongVar)
	}
}

// Rounds is how many rounds a long test goes, of which the gate runs n.
func Rounds(n int) int { return n * max(long(), 1) }
