package main

import (
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"

	"github.com/narad-mq/narad/internal/base/memory"
)

// A node that keeps up has a live heap of a few megabytes. By default Go collects whenever the heap has
// doubled, which would be dozens of times a second. So the heap may grow by a fixed headroom between
// collections, as long as that is more than the default allows.
const (
	gcHeadroomMax     = 32 << 20
	gcHeadroomDivisor = 32 // the headroom is at most this part of the memory limit
	gcPercentDefault  = 100
	gcHeapMin         = 4 << 20 // Go's smallest heap goal, which it scales by the percentage as well
)

// keepGCHeadroom adjusts the garbage collector's percentage after every collection, unless GOGC is set (CFG-7).
func keepGCHeadroom() {
	if os.Getenv("GOGC") == "" {
		tuneGC(min(gcHeadroomMax, memory.Limit()/gcHeadroomDivisor), gcPercentDefault)
	}
}

// tuneGC sets the percentage for the current heap, and runs again after the next collection.
func tuneGC(headroom int64, percent int) {
	samples := []metrics.Sample{{Name: "/gc/heap/live:bytes"}, {Name: "/gc/scan/stack:bytes"}, {Name: "/gc/scan/globals:bytes"}}
	metrics.Read(samples)
	live := int64(0)
	for _, s := range samples {
		live += int64(s.Value.Uint64())
	}
	if next := gcPercent(headroom, live); next != percent {
		percent = next
		debug.SetGCPercent(percent)
	}
	// The object holds a pointer so that it gets an allocation of its own, which the next collection frees.
	runtime.AddCleanup(new(*byte), func(percent int) { tuneGC(headroom, percent) }, percent)
}

// gcPercent returns the percentage that lets a heap of live bytes grow by up to headroom, or else the
// default. It is a multiple of the default, because each change stops the world.
func gcPercent(headroom, live int64) int {
	return gcPercentDefault * int(max(1, headroom/max(live, gcHeapMin)))
}
