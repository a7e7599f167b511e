package partition

import (
	"syscall"
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/storage/commitlog"
	"github.com/narad-mq/narad/internal/testing/disktest"
)

func TestQ21UnreadableScheduledMessageIsOvertakenOnlyIfUnordered(t *testing.T) {
	for ordered, want := range map[bool][2]string{true: {"a1", "a2 a3"}, false: {"a1 a3", "a2"}} {
		scheduleTest(t, func(t *testing.T, r *rig) {
			r.commitKeyed("a1", "a2", "a3")
			r.sim.Fail(disktest.Rule{Op: disktest.OpRead, Path: "00000000000000000001.log", Err: syscall.EIO})
			r.pass(time.Minute)
			r.sim.ClearRules()
			r.pass(commitlog.RetryUnreadable - time.Second) // a bad sector is not read again at once
			r.wantDelivered(want[0])
			r.pass(time.Second)
			r.wantDelivered(want[1])
		}, func(o *Options) {
			o.Log.SegmentBytes, o.Log.Cache, o.Caps.Ordered = 1, commitlog.NewCache(1, 0), ordered
			o.Delay = func() (int64, bool) { return time.Minute.Milliseconds(), ordered }
		})
	}
}
