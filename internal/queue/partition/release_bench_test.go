//go:build unix

package partition

import (
	"fmt"
	"math/rand/v2"
	"syscall"
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/storage/disk"
)

// BenchmarkRelease reports the CPU time that the release of one message takes, when a round picks its messages at
// random from 300,000 of 256 bytes. An iteration is a round. Run it with -benchtime 10x.
func BenchmarkRelease(b *testing.B) {
	const pending, batch = 300_000, 1000
	for _, round := range []int{150, 3000} {
		b.Run(fmt.Sprintf("round=%d", round), func(b *testing.B) {
			r := newRig(b, func(o *Options) { o.Log.FS, o.Log.Dir = disk.OS{}, b.TempDir() })
			first, recs := r.clk.Now().Add(time.Hour).UnixMilli(), make([]model.Record, 0, batch)
			for _, i := range rand.Perm(pending) {
				due := model.Attributes(nil).WithDueAt(first + int64(i/round))
				if recs = append(recs, model.Record{Content: model.Content{Payload: make([]byte, 256), Attrs: due}}); len(recs) == batch {
					r.commitRecords(recs...)
					recs = recs[:0]
				}
			}
			s, now, began := r.scheduler.Load(), first, cpuTime(b)
			for b.Loop() {
				_, _, err := r.release(b.Context(), s, now)
				wantErr(b, err, nil)
				now++
			}
			b.ReportMetric(float64((cpuTime(b)-began).Microseconds())/float64(pending-s.pending.Load()), "cpu-µs/msg")
		})
	}
}

func cpuTime(b *testing.B) time.Duration {
	var u syscall.Rusage
	wantErr(b, syscall.Getrusage(syscall.RUSAGE_SELF, &u), nil)
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}
