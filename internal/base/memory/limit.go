package memory

import (
	"math"
	"runtime/debug"
)

// assumedLimit is the limit in bytes where neither Go nor the system names one.
const assumedLimit = 4 << 30

// Limit returns the bytes that this process may use: Go's soft memory limit, which comes from
// GOMEMLIMIT or the cgroup, or else half of the machine's memory.
func Limit() int64 {
	if limit := debug.SetMemoryLimit(-1); limit != math.MaxInt64 {
		return limit
	}
	if total := machineBytes(); total > 0 {
		return total / 2
	}
	return assumedLimit
}
