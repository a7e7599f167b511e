package partition

import (
	"bytes"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/storage/commitlog"
	"github.com/narad-mq/narad/internal/testing/disktest"
)

const firstSegment = dir + "/00000000000000000000.log"

func inOrder(o *Options) { o.Caps.Ordered = true }

// commitKeyed commits each payload separately, with its first byte as the key.
func (r *rig) commitKeyed(payloads ...string) {
	r.t.Helper()
	for _, s := range payloads {
		_, err := r.Commit(r.t.Context(), []model.Record{{Content: model.Content{Key: []byte(s[:1]), Payload: []byte(s)}}})
		wantErr(r.t, err, nil)
	}
}

// wantTaken takes up to n messages, and compares the first two bytes of each with want.
func (r *rig) wantTaken(n int, want string) []model.Delivery {
	r.t.Helper()
	ds := r.take(n)
	var got []string
	for _, d := range ds {
		got = append(got, string(d.Payload[:2]))
	}
	if strings.Join(got, " ") != want {
		r.t.Fatalf("delivered %q, want %q", got, want)
	}
	return ds
}

func TestQ21OtherKeysPassALongRun(t *testing.T) {
	r := newRig(t, inOrder)
	run := make([]model.Record, 1000)
	for i := range run {
		run[i].Content = model.Content{Key: []byte("a"), Payload: []byte("an")}
	}
	for range 100 {
		_, err := r.Commit(t.Context(), run)
		wantErr(t, err, nil)
	}
	r.commitKeyed("b1")
	r.wantTaken(1, "an")
	r.wantTaken(10, "b1")
}

func TestQ21ParkedConsumersAreWokenOnceKeysAreRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, inOrder)
		r.commitKeyed("a1", "a2")
		wakes := r.wakes.Load()
		r.Available()
		synctest.Wait()
		if r.wakes.Load() == wakes || r.Available() != 1 {
			t.Fatalf("%d keys are open", r.Available())
		}
		first := r.wantTaken(1, "a1")[0]
		wakes = r.wakes.Load()
		wantErr(t, r.Settle(t.Context(), model.Settlement{Handle: first.Handle, Op: model.Ack}), nil)
		if r.wakes.Load() == wakes {
			t.Error("the ack that opened the key woke nobody")
		}
	})
}

func TestQ21DamagedRecordIsSkipped(t *testing.T) {
	r := newRig(t, inOrder)
	r.commitKeyed("a1", "a2 damaged", "a3")
	wantErr(t, r.Close(), nil)
	wantErr(t, r.sim.Corrupt(firstSegment, func(b []byte) []byte {
		b[bytes.Index(b, []byte("damaged"))] ^= 1
		return b
	}), nil)
	r.open(inOrder)
	r.wantTaken(1, "a1")
	r.wantTaken(10, "")
	r.clk.Advance(time.Minute)
	r.wantTaken(10, "a1 a3")
}

func TestQ21NothingPassesARecordWhoseKeyCannotBeRead(t *testing.T) {
	r := newRig(t, inOrder)
	long := strings.Repeat(".", 20_000)
	r.commitKeyed("b1"+long, "a1"+long, "a2"+long)
	wantErr(t, r.Close(), nil)
	wantErr(t, r.sim.Refuse(firstSegment, 30_000, 30_008), nil)
	r.open(inOrder)
	r.wantTaken(10, "b1")
	r.wantTaken(10, "")
	wantErr(t, r.sim.Refuse(firstSegment, 0, 0), nil)
	r.clk.Advance(commitlog.RetryUnreadable)
	r.Expire()
	r.wantTaken(10, "b1 a1 a2")
}

func TestQ21UnreadableRecordBlocksItsKey(t *testing.T) {
	r := newRig(t, inOrder)
	r.commitKeyed("a1", "a2")
	wantErr(t, r.Close(), nil)
	r.open(inOrder)
	r.Log().Read(1) // cached, so only the first record needs the disk
	r.queue.Load().table.Grow(2)
	r.queue.Load().table.Index(0, 1)
	r.queue.Load().table.Index(1, 1)
	r.sim.Fail(disktest.Rule{Op: disktest.OpRead, Path: "*.log", Err: syscall.EIO})
	r.wantTaken(10, "")
	r.sim.ClearRules()
	r.wantTaken(10, "")
	r.clk.Advance(commitlog.RetryUnreadable)
	r.wantTaken(10, "a1 a2")
}

func TestQ21RetentionFreesAKey(t *testing.T) {
	r := newRig(t, inOrder, func(o *Options) { o.Log.SegmentBytes, o.Log.Retention = 1, func() time.Duration { return time.Hour } })
	r.commitKeyed("a1", "a2")
	r.wantTaken(1, "a1")
	r.clk.Advance(2 * time.Hour)
	r.commitKeyed("a3")
	wantErr(t, r.Sweep(r.clk.Now()), nil)
	r.wantTaken(10, "a3")
}
