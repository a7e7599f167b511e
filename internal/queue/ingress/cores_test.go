package ingress

import (
	"fmt"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/storage/wal"
)

// A key goes to the same partition on every node and in every release.
func TestKeyPartitionVectors(t *testing.T) {
	for _, c := range []struct {
		key       string
		of3, of12 int
	}{{"a", 1, 4}, {"k1", 0, 9}, {"customer-7", 0, 9}} {
		if got := model.KeyPartition([]byte(c.key), 3); got != c.of3 {
			t.Errorf("%q of 3: %d, want %d", c.key, got, c.of3)
		}
		if got := model.KeyPartition([]byte(c.key), 12); got != c.of12 {
			t.Errorf("%q of 12: %d, want %d", c.key, got, c.of12)
		}
	}
}

func TestRotationVisitsEachInTurn(t *testing.T) {
	r := newRotations()
	first := r.next("t", 5, time.Time{}, 0)
	for i := 1; i < 20; i++ {
		if got := r.next("t", 5, time.Time{}, 0); got != (first+i)%5 {
			t.Fatalf("turn %d: partition %d, want %d", i, got, (first+i)%5)
		}
	}
	for range 20 {
		if got := r.next("t", 3, time.Time{}, 0); got > 2 {
			t.Fatalf("partition %d of 3", got)
		}
	}
}

func TestRotationsForgetTheIdle(t *testing.T) {
	r := newRotations()
	hot := r.next("hot", 1<<20, time.Time{}, 0)
	for i := range 3 * rotationsMax {
		r.next(fmt.Sprint("idle", i), 3, time.Time{}, 0)
		if got := r.next("hot", 1<<20, time.Time{}, 0); got != (hot+1)%(1<<20) {
			t.Fatalf("the hot topic's place was forgotten after %d others", i)
		}
		hot = (hot + 1) % (1 << 20)
	}
	if n := len(r.young) + len(r.old); n > rotationsMax || n < rotationsMax/2 {
		t.Fatalf("%d rotations kept, want %d at most and half at least", n, rotationsMax)
	}
	if n := testing.AllocsPerRun(100, func() { r.next("hot", 3, time.Time{}, 0) }); n != 0 {
		t.Fatalf("%v allocations for a known topic", n)
	}
}

func TestWindowMaths(t *testing.T) {
	for _, c := range []struct{ destinations, w, q, held int }{
		{0, 4096, 4096, 16384}, {3, 4096, 4096, 16384}, {64, 4096, 4096, 16384}, {65, 4160, 4096, 16384},
		{300, 19200, 4800, 19200}, {1024, 65536, 16384, 65536}, {100000, 65536, 16384, 65536},
	} {
		if w, q, h := window(c.destinations), queueCap(c.destinations), heldMax(c.destinations); w != c.w || q != c.q || h != c.held {
			t.Errorf("%d destinations: W %d Q %d held %d, want %d %d %d", c.destinations, w, q, h, c.w, c.q, c.held)
		}
	}
}

func TestLinger(t *testing.T) {
	const ms = time.Millisecond
	for _, c := range []struct {
		name    string
		queued  int
		latency time.Duration
		want    time.Duration
	}{
		{"no latency measured", 1, 0, 0},
		{"twice the latency", 1, 3 * ms, 6 * ms},
		{"63 records linger", 63, 3 * ms, 6 * ms},
		{"64 do not", 64, 3 * ms, 0},
		{"50 ms at most", 1, 40 * ms, 50 * ms},
	} {
		if got := lingerUntil(epoch, c.queued, c.latency).Sub(epoch); got != c.want {
			t.Errorf("%s: %v, want %v", c.name, got, c.want)
		}
	}
}

func TestOwnerLatencyAndRest(t *testing.T) {
	o := owner{local: true}
	o.measured(8*time.Millisecond, false, epoch)
	if o.latency != 8*time.Millisecond || o.cooldownUntil != epoch.Add(cooldownMax) {
		t.Fatalf("after the first: latency %v, rest %v", o.latency, o.cooldownUntil.Sub(epoch))
	}
	o.measured(0, false, epoch)
	if want := 7 * time.Millisecond; (o.latency - want).Abs() > time.Microsecond {
		t.Fatalf("average %v, want about %v: weight 1/8", o.latency, want)
	}
	r := owner{}
	r.measured(time.Millisecond, false, epoch)
	if !r.cooldownUntil.IsZero() {
		t.Fatal("a remote owner is left alone")
	}
}

func TestConfirmations(t *testing.T) {
	c := newConfirmations()
	k := identity{"t", idA}
	for range 2 {
		if c.gone(k, epoch) {
			t.Fatal("gone before the leader said so")
		}
	}
	if got, ok := c.next(); !ok || got != k {
		t.Fatalf("question %v %v, want %v", got, ok, k)
	}
	if _, ok := c.next(); ok {
		t.Fatal("asked twice about one identity")
	}
	c.answered(k, false, epoch)
	c.gone(k, epoch.Add(unconfirmedFor-1))
	if _, ok := c.next(); ok {
		t.Fatal("an unconfirmed answer is not remembered for a second")
	}
	c.gone(k, epoch.Add(unconfirmedFor))
	if _, ok := c.next(); !ok {
		t.Fatal("not asked again after a second")
	}
	c.answered(k, true, epoch)
	if !c.gone(k, epoch.Add(time.Hour)) {
		t.Fatal("a confirmed id was forgotten")
	}
}

func TestConfirmationsAreBounded(t *testing.T) {
	c := newConfirmations()
	for i := range confirmedIDsMax + 500 {
		c.gone(identity{fmt.Sprint(i), idA}, epoch)
	}
	if len(c.pending) > confirmedIDsMax || len(c.queue) > confirmedIDsMax {
		t.Fatalf("%d pending, %d queued, at most %d", len(c.pending), len(c.queue), confirmedIDsMax)
	}
	for range 2 * confirmsMax {
		c.next()
	}
	if c.asking != confirmsMax {
		t.Fatalf("%d asked at once, at most %d", c.asking, confirmsMax)
	}
	for i := range confirmedIDsMax + 500 {
		c.answered(identity{fmt.Sprint(i), idB}, true, time.Time{})
	}
	if n := len(c.dead); n > confirmedIDsMax || !c.dead[identity{fmt.Sprint(confirmedIDsMax + 499), idB}] {
		t.Fatalf("%d confirmed ids remembered, want %d at most and the last among them", n, confirmedIDsMax)
	}
}

// TestHandoverAgainstModel: whatever is pushed, dropped and taken, the consumer
// sees every seq exactly once and is told what to read from the file.
func TestHandoverAgainstModel(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		h := newFreshQueue(freshQueueBytesMax)
		h.start(1)
		end, frontier, fromFile := uint64(1), uint64(1), uint64(0)
		consume := func(limit int) {
			for range limit {
				g, file := h.take(frontier)
				if len(g.entries) > 0 {
					if g.first > frontier {
						t.Fatalf("group starts at %d, frontier %d", g.first, frontier)
					}
					frontier = g.first + uint64(len(g.entries))
					continue
				}
				if file <= frontier {
					return
				}
				if file > end {
					t.Fatalf("told to read up to %d, durable end %d", file, end)
				}
				n := min(file-frontier, rapid.Uint64Range(1, 20_000).Draw(t, "read"))
				frontier += n
				fromFile += n
			}
		}
		for range rapid.IntRange(1, 60).Draw(t, "steps") {
			if rapid.Bool().Draw(t, "push") {
				n := rapid.IntRange(1, 20_000).Draw(t, "n")
				h.push(end, someEntries[:n])
				end += uint64(n)
			} else {
				consume(rapid.IntRange(1, 5).Draw(t, "limit"))
			}
			if h.records > freshQueueRecordsMax || h.records < 0 {
				t.Fatalf("%d records held", h.records)
			}
		}
		consume(1 << 20)
		if frontier != end || h.records != 0 || h.bytes != 0 {
			t.Fatalf("consumed up to %d of %d, %d records %d bytes left", frontier, end, h.records, h.bytes)
		}
		before := fromFile
		h.push(end, someEntries[:10])
		end += 10
		if consume(10); frontier != end || fromFile != before {
			t.Fatal("a caught up consumer is sent to the file")
		}
	})
}

var someEntries = func() []wal.Entry {
	es := make([]wal.Entry, 20_000)
	for i := range es {
		es[i] = &record{topic: "t"}
	}
	return es
}()

func TestHandoverBytesBound(t *testing.T) {
	h := newFreshQueue(freshQueueBytesMax)
	h.start(1)
	big := &record{topic: "t"}
	big.Payload = make([]byte, 1<<20)
	for seq := uint64(1); seq <= 100; seq++ {
		h.push(seq, []wal.Entry{big})
	}
	if h.bytes > freshQueueBytesMax || h.records == 0 || h.records >= 100 {
		t.Fatalf("%d records, %d bytes held", h.records, h.bytes)
	}
	h.close()
	h.push(101, []wal.Entry{big})
	if h.records != 0 || h.bytes != 0 {
		t.Fatal("a closed handover holds records")
	}
}
