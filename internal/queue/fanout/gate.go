package fanout

import "time"

// The delay gate (FO-7): a cursor with a delay reads only records committed at or before now minus the delay, by this
// node's wall clock. Commit times never decrease within a partition, so the first record that is not due tells when to
// read again, and later records cost nothing. The gate stores no state. Records that came due while the node was down
// are copied as soon as it runs again.

// gateAt returns the newest commit time that is due, in Unix milliseconds. 0 means no gate.
func gateAt(nowMS, delayMS int64) int64 {
	if delayMS <= 0 {
		return 0
	}
	return max(nowMS-delayMS, 1) // 0 would lift the gate
}

// dueIn returns how long to sleep until a record committed at committedMS is due, or 0 if it is due. The result is at
// most dueWakeMax, because the wall clock may be changed meanwhile.
func dueIn(nowMS, committedMS, delayMS int64) time.Duration {
	left := committedMS - gateAt(nowMS, delayMS)
	if delayMS <= 0 || left <= 0 {
		return 0
	}
	return min(time.Duration(min(left, int64(dueWakeMax/time.Millisecond)))*time.Millisecond, dueWakeMax)
}

// dueLag is how many seconds a record is overdue; 0 while it is not due.
func dueLag(nowMS, committedMS, delayMS int64) float64 {
	return float64(max(nowMS-delayMS-committedMS, 0)) / 1000
}
