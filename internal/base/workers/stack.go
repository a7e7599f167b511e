package workers

// stackBytes makes the runtime grow a stack to 16 KiB, the largest size that it caches per processor.
const stackBytes = 12 << 10

// GrowStack grows the stack of a new goroutine in one step, while there is almost nothing on it. A goroutine
// that serves a request otherwise outgrows its stack two or three times, and each time the runtime copies
// and adjusts every frame.
//
//go:noinline
func GrowStack() {
	var frame [stackBytes]byte
	keep(&frame)
}

// keep stops the compiler from removing the frame.
//
//go:noinline
func keep(*[stackBytes]byte) {}
