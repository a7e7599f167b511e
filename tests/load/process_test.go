package load

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/testing/testutil"
)

const patience = 60 * time.Second

// needLinux skips where there is no /proc to read figures from.
func needLinux(t *testing.T) {
	t.Helper()
	testutil.Long(t)
	if runtime.GOOS != "linux" {
		t.Skip("reads a process's figures from /proc: Linux only")
	}
}

// needFiles skips where neither side may hold so many descriptors. Go raised the soft
// limit to the hard one already.
func needFiles(t *testing.T, n uint64) {
	t.Helper()
	var r syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &r); err != nil {
		t.Fatal(err)
	}
	if r.Max < n {
		t.Skipf("needs %d descriptors, may have %d", n, r.Max)
	}
}

// process reads the figures of a node.
type process struct {
	t   *testing.T
	pid int
}

func processOf(t *testing.T, n *testutil.Node) process { return process{t, n.Pid()} }

// cpu is the processor time used so far, as the scheduler counts it: /proc/<pid>/stat has what clock
// ticks happened to meet, which for a process at rest is mostly chance.
func (p process) cpu() time.Duration { return p.scheduled(0) }

// starved is how long its threads have waited for a processor that others had.
func (p process) starved() time.Duration { return p.scheduled(1) }

// scheduled sums a field of the scheduler's statistics over all threads.
func (p process) scheduled(field int) (used time.Duration) {
	p.t.Helper()
	tasks, err := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/schedstat", p.pid))
	if err != nil || len(tasks) == 0 {
		p.t.Skipf("this kernel counts no processor time of threads: %v", err)
	}
	for _, name := range tasks {
		b, err := os.ReadFile(name)
		if errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ESRCH) {
			continue // the thread has ended
		}
		if err != nil {
			p.t.Fatal(err)
		}
		n, err := strconv.ParseInt(strings.Fields(string(b))[field], 10, 64)
		if err != nil {
			p.t.Fatal(err)
		}
		used += time.Duration(n)
	}
	return used
}

// cpuOver is the processor time used in a window.
func (p process) cpuOver(window time.Duration) time.Duration {
	p.t.Helper()
	before := p.cpu()
	<-time.After(window) // what is measured is that nothing happens in it
	return p.cpu() - before
}

// rss is the memory resident now, in bytes.
func (p process) rss() int64 {
	p.t.Helper()
	b, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", p.pid))
	if err != nil {
		p.t.Fatal(err)
	}
	for line := range strings.Lines(string(b)) {
		if f := strings.Fields(line); len(f) == 3 && f[0] == "VmRSS:" {
			n, err := strconv.ParseInt(f[1], 10, 64)
			if err != nil {
				p.t.Fatal(err)
			}
			return n << 10
		}
	}
	p.t.Fatal("no VmRSS")
	return 0
}

// files is the number of open descriptors.
func (p process) files() int {
	p.t.Helper()
	entries, err := os.ReadDir(fmt.Sprintf("/proc/%d/fd", p.pid))
	if err != nil {
		p.t.Fatal(err)
	}
	return len(entries)
}

func mib(n int64) string { return fmt.Sprintf("%.1f MiB", float64(n)/(1<<20)) }
