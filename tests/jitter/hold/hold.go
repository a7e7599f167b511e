//go:build linux

// Package hold is what command jitter compiles into everything: it holds goroutines up.
// NARAD_JITTER is at how many of a thousand passes of a seldom passed statement; 100 if unset;
// tests with processes and real timeouts bear about 10. A node that does not inherit it, like those
// of "narad cluster dev", has the 100.
//
// It goes to the runtime and the kernel, because package time is fake in a synctest bubble, and
// it takes no lock, because that would order the goroutines for the race detector.
package hold

import (
	"math/rand/v2"
	"os"
	"strconv"
	"syscall"
	"time"
	"unsafe"
)

const (
	window   = 250 * time.Millisecond // over which the passes of a statement are counted
	seldom   = 4                      // passes in a window; beyond them the chance falls, so that hot loops still run
	shortest = 500 * time.Microsecond
	longest  = 50 * time.Millisecond
)

var perMille = func() int64 {
	if n, err := strconv.ParseInt(os.Getenv("NARAD_JITTER"), 10, 64); err == nil {
		return n
	}
	return 100
}()

// sites is written without a lock: a lost count does no harm.
var sites [1 << 16]struct{ window, passes, before int64 }

// Maybe holds the caller up, now and then; half as often for twice as long.
//
//go:norace
func Maybe(site uint16) {
	s := &sites[site]
	s.passes++
	if rand.Int64N(1000) >= perMille {
		return
	}
	if w := nanotime() / int64(window); w > s.window {
		s.window, s.passes, s.before = w, 0, s.passes/max(w-s.window, 1)
	}
	if rand.Int64N(max(s.passes, s.before, seldom)) < seldom {
		d := syscall.NsecToTimespec(int64(longest / (1 + rand.N(longest/shortest))))
		sleep(&d)
	}
}

// sleep gives the processor to other goroutines at once, which an ordinary system call does not.
//
//go:norace
//go:nosplit
func sleep(d *syscall.Timespec) {
	entersyscallblock()
	syscall.RawSyscall6(syscall.SYS_NANOSLEEP, uintptr(unsafe.Pointer(d)), 0, 0, 0, 0, 0)
	exitsyscall()
}

//go:linkname nanotime runtime.nanotime
func nanotime() int64

//go:linkname entersyscallblock runtime.entersyscallblock
func entersyscallblock()

//go:linkname exitsyscall runtime.exitsyscall
func exitsyscall()
