package lease

import (
	"math"
	"slices"
	"testing"
	"time"
	"unsafe"

	"github.com/narad-mq/narad/internal/base/model"
)

// defaultCaps are the defaults of a topic.
var defaultCaps = Caps{MaxInFlight: 1024, MaxAckedAhead: 1024, Visibility: 30 * time.Second}

const forever = math.MaxInt64

func newTable(t testing.TB, caps Caps, pos model.Position) *Table {
	t.Helper()
	return New(caps, pos, NewNonces([32]byte{7}))
}

func mustReserve(t testing.TB, table *Table, now, hwm int64, n int) []Lease {
	t.Helper()
	var out []Lease
	for len(out) < n {
		before := len(out)
		out = table.Reserve(out, now, hwm, n-len(out))
		if len(out) == before {
			t.Fatalf("reserved %d of %d", before, n)
		}
	}
	return out
}

// one reserves one record.
func one(table *Table, now, hwm int64) (Lease, bool) {
	got := table.Reserve(nil, now, hwm, 1)
	if len(got) == 0 {
		return Lease{}, false
	}
	return got[0], true
}

func mustSettle(t testing.TB, table *Table, op model.SettleOp, l Lease) Event {
	t.Helper()
	ev, ok := table.Settle(0, settlement(op, l.Offset, l.Nonce))
	if !ok {
		t.Fatalf("%v of offset %d: no lease", op, l.Offset)
	}
	return ev
}

// fullAhead returns a table with 1,024 leases, the frontier among them, and 1,023 settled
// runs: every second offset.
func fullAhead(t testing.TB) (*Table, []Lease) {
	t.Helper()
	table := newTable(t, defaultCaps, model.NoPosition())
	var held []Lease
	for len(held) < defaultCaps.MaxInFlight-1 {
		pair := mustReserve(t, table, 0, forever, 2)
		mustSettle(t, table, model.Ack, pair[1])
		held = append(held, pair[0])
	}
	held = append(held, mustReserve(t, table, 0, forever, 1)...)
	return table, held
}

// One message that always fails costs one gap, however many are done behind it.
func TestAPoisonMessageHoldsUpNobody(t *testing.T) {
	table := newTable(t, defaultCaps, model.NoPosition())
	const messages = 100_000
	poison := 0
	for done := 1; done < messages; {
		l := mustReserve(t, table, 0, messages, 1)[0]
		if l.Offset != 0 {
			mustSettle(t, table, model.Ack, l)
			done++
			continue
		}
		mustSettle(t, table, model.Nack, l)
		if poison++; poison > 1 {
			t.Fatalf("handed out %d times with %d messages waiting", poison, messages-done)
		}
	}
	if runs := table.Position(nil).Ahead; len(runs) != 1 || table.Gaps() != 1 {
		t.Errorf("%d runs, %d gaps", len(runs), table.Gaps())
	}
	if l := mustReserve(t, table, 0, messages, 1)[0]; l.Offset != 0 || l.Count != 2 {
		t.Errorf("last of all %+v, want the poison message", l)
	}
}

// Those that fail take turns, and what came after they were given back comes after them.
func TestGivenBackRecordsQueueUp(t *testing.T) {
	table := newTable(t, defaultCaps, model.NoPosition())
	l := mustReserve(t, table, 0, 4, 2)
	mustSettle(t, table, model.Nack, l[1])
	mustSettle(t, table, model.Nack, l[0])
	var got []int64
	for _, l := range mustReserve(t, table, 0, 6, 6) {
		got = append(got, l.Offset)
	}
	if want := []int64{2, 3, 1, 0, 4, 5}; !slices.Equal(got, want) {
		t.Errorf("order %v, want %v", got, want)
	}
}

// A consumer that fails on everything does not go through the whole log: what it left
// behind is bounded, and so is what the table holds.
func TestGapsAreBounded(t *testing.T) {
	caps := Caps{MaxInFlight: 10, MaxAckedAhead: 20, Visibility: time.Hour}
	table := newTable(t, caps, model.NoPosition())
	most := int64(0)
	for i := range 10_000 {
		l := mustReserve(t, table, 0, forever, 10)
		for k := range l {
			op := model.Nack
			if i < 10 && k%2 == 1 {
				op = model.Ack // first leave gaps
			}
			mustSettle(t, table, op, l[k])
		}
		most = max(most, table.waiting.size)
	}
	if bound := caps.MaxAckedAhead + caps.MaxInFlight; most > int64(bound) || len(table.ahead.live()) > bound || cap(table.waiting.buf) > 4*bound {
		t.Errorf("%d records waited, %d runs, room for %d; want at most %d", most, len(table.ahead.live()), cap(table.waiting.buf), bound)
	}
	if !table.Held(forever) || table.Held(table.next) {
		t.Error("it is not seen that records are held back")
	}
	for table.Held(forever) { // it recovers: what was left behind is done first
		mustSettle(t, table, model.Ack, mustReserve(t, table, 0, forever, 1)[0])
	}
	if l := mustReserve(t, table, 0, forever, 10); l[9].Offset < table.Frontier() {
		t.Errorf("after it %+v", l[9])
	}
}

func TestINV9AcksAreNeverRefusedForCapacity(t *testing.T) {
	caps := Caps{MaxInFlight: 40, MaxAckedAhead: 10, Visibility: time.Hour}
	table := newTable(t, caps, model.NoPosition())
	held := mustReserve(t, table, 0, forever, 40)
	if l, ok := one(table, 0, forever); ok {
		t.Fatalf("reserved at the cap: %+v", l)
	}
	for i := 1; i < 40; i += 2 {
		mustSettle(t, table, model.Ack, held[i])
	}
	if got := table.Gaps(); got != 20 {
		t.Fatalf("%d gaps, want 20", got)
	}
	if l, ok := one(table, 0, forever); ok {
		t.Fatalf("reserved with more gaps than the cap: %+v", l)
	}
	for i := 0; i < 22; i += 2 {
		if ev := mustSettle(t, table, model.Ack, held[i]); !ev.Dirty || ev.Wake != (i == 20) {
			t.Fatalf("closing gap %d: %+v", i/2, ev)
		}
	}
	if l, ok := one(table, 0, forever); !ok || l.Offset != 40 || table.Frontier() != 22 {
		t.Fatalf("after it %+v %v, frontier %d", l, ok, table.Frontier())
	}
}

func TestReserveIsBounded(t *testing.T) {
	table := newTable(t, defaultCaps, model.NoPosition())
	if got := table.Reserve(nil, 0, forever, 1_000_000); len(got) != model.ScanMessagesMax {
		t.Fatalf("%d leases", len(got))
	}
}

func TestINV14Nonces(t *testing.T) {
	a, again, b := NewNonces([32]byte{1}), NewNonces([32]byte{1}), NewNonces([32]byte{2})
	seen := map[int64]bool{}
	var ones [63]int
	const draws = 10_000
	for range draws {
		n := a()
		if n <= 0 || seen[n] {
			t.Fatalf("nonce %d is not positive or repeats", n)
		}
		seen[n] = true
		if n != again() {
			t.Fatal("one seed gave two streams")
		}
		if seen[b()] {
			t.Fatal("two seeds share a nonce")
		}
		for bit := range ones {
			ones[bit] += int(n >> bit & 1)
		}
	}
	for bit, n := range ones {
		if n < draws*45/100 || n > draws*55/100 {
			t.Errorf("bit %d is set in %d of %d nonces", bit, n, draws)
		}
	}
}

func TestINV14HandleOfAnotherTableSettlesNothing(t *testing.T) {
	a := New(defaultCaps, model.NoPosition(), NewNonces([32]byte{1}))
	b := New(defaultCaps, model.NoPosition(), NewNonces([32]byte{2}))
	la, _ := one(a, 0, 9)
	lb, _ := one(b, 0, 9)
	if la.Offset != lb.Offset {
		t.Fatalf("offsets %d and %d", la.Offset, lb.Offset)
	}
	for _, op := range []model.SettleOp{model.Ack, model.Extend, model.Nack, 77} {
		if _, ok := b.Settle(0, settlement(op, la.Offset, la.Nonce)); ok {
			t.Errorf("%v with a handle of another topic was taken", op)
		}
	}
	if _, ok := a.Settle(0, settlement(77, la.Offset, la.Nonce)); ok || a.InFlight() != 1 {
		t.Error("an unknown operation settled a lease")
	}
}

// TestDeliveryCountSurvives: the count is held until the record is settled.
func TestDeliveryCountSurvives(t *testing.T) {
	table := newTable(t, defaultCaps, model.NoPosition())
	now := int64(0)
	for want := 1; want <= 50; want++ {
		l, ok := one(table, now, 1)
		if !ok || l.Count != want {
			t.Fatalf("delivery %d: %+v %v", want, l, ok)
		}
		if want%2 == 0 {
			table.Settle(now, settlement(model.Nack, l.Offset, l.Nonce))
		} else {
			now = l.Expires
			table.Expire(now)
		}
	}
}

func TestFarLeaseNeverExpires(t *testing.T) {
	table := newTable(t, Caps{MaxInFlight: 1, MaxAckedAhead: 1, Visibility: time.Hour}, model.NoPosition())
	if l, _ := one(table, math.MaxInt64-1, 1); l.Expires != math.MaxInt64 {
		t.Fatalf("expiry overflowed to %d", l.Expires)
	}
}

func TestPositionReusesTheBuffer(t *testing.T) {
	table := newTable(t, defaultCaps, model.Position{Committed: 4, Ahead: []model.Run{{Start: 7, End: 9}}})
	buf := make([]model.Run, 3, 8)
	pos := table.Position(buf)
	if len(pos.Ahead) != 1 || &pos.Ahead[0] != &buf[0] {
		t.Fatalf("%+v is not in the buffer", pos)
	}
	pos.Ahead[0].Start = 0
	if table.Position(nil).Ahead[0].Start != 7 {
		t.Error("the caller's buffer is the table's own")
	}
}

// TestIdleTableIsSmall bounds what one idle partition costs.
func TestIdleTableIsSmall(t *testing.T) {
	const most = 1024
	if size := unsafe.Sizeof(Table{}); size > most {
		t.Errorf("%d bytes", size)
	}
	var table *Table
	nonce := NewNonces([32]byte{})
	if n := testing.AllocsPerRun(100, func() { table = New(defaultCaps, model.NoPosition(), nonce) }); n > 1 {
		t.Errorf("a new table allocates %v times", n)
	}
	if l, ok := one(table, 0, 0); ok || table.leases != nil {
		t.Errorf("looking into an empty partition: %+v, leases %v", l, table.leases)
	}
}

// TestBurstMemoryIsGivenBack: after a burst, Expire leaves no room behind.
func TestBurstMemoryIsGivenBack(t *testing.T) {
	table, held := fullAhead(t)
	for i := len(held) - 1; i >= 0; i-- {
		mustSettle(t, table, model.Ack, held[i])
	}
	table.Expire(0)
	if table.leases != nil || table.due != nil || cap(table.ahead.buf) > keptEntries {
		t.Errorf("kept: leases %v, %d deadlines, %d runs", table.leases != nil, cap(table.due), cap(table.ahead.buf))
	}
	if l, ok := one(table, 0, forever); !ok || l.Offset != table.Frontier() {
		t.Errorf("after it: %+v %v", l, ok)
	}
}

// TestStaleDeadlinesAreBounded: a consumer that extends for days does not grow the heap.
func TestStaleDeadlinesAreBounded(t *testing.T) {
	table := newTable(t, defaultCaps, model.NoPosition())
	leases := mustReserve(t, table, 0, forever, 10)
	for step := int64(0); step < 10_000; step++ {
		for _, l := range leases {
			if _, ok := table.Settle(step/3, settlement(model.Extend, l.Offset, l.Nonce)); !ok {
				t.Fatal("extend refused")
			}
		}
		if len(table.due) > 2*len(leases) {
			t.Fatalf("%d deadlines for %d leases", len(table.due), len(leases))
		}
	}
}

// steady are the loops the hot path lives in; each runs on a table at its caps.
func steady(t testing.TB) map[string]func() {
	inOrder := newTable(t, defaultCaps, model.NoPosition())
	ring := mustReserve(t, inOrder, 0, forever, 1024)
	oldest := 0

	holes, held := fullAhead(t)
	last := len(held) - 1

	nacks := newTable(t, defaultCaps, model.NoPosition())
	out := mustReserve(t, nacks, 0, forever, 1024)
	pick := uint32(1)

	batch := newTable(t, defaultCaps, model.NoPosition())
	mustReserve(t, batch, 0, forever, 900)
	var hundred []Lease
	return map[string]func(){
		"in-order": func() { // ack the oldest of 1,024 leases, take the next record
			mustSettle(t, inOrder, model.Ack, ring[oldest])
			inOrder.Reserve(ring[oldest:oldest], 0, forever, 1) // in its place
			oldest = (oldest + 1) % len(ring)
		},
		"full-ahead": func() { // nack a record behind 1,023 settled runs and take another
			mustSettle(t, holes, model.Nack, held[last])
			holes.Reserve(held[last:last], 0, forever, 1)
		},
		"extend": func() { mustSettle(t, holes, model.Extend, held[0]) },
		"nack-any": func() {
			pick = pick*1664525 + 1013904223
			i := pick >> 22
			mustSettle(t, nacks, model.Nack, out[i])
			nacks.Reserve(out[i:i], 0, forever, 1)
		},
		"batch-100": func() {
			hundred = batch.Reserve(hundred[:0], 0, forever, 100)
			for _, l := range hundred {
				mustSettle(t, batch, model.Ack, l)
			}
		},
	}
}

func TestSteadyStateAllocatesNothing(t *testing.T) {
	for name, step := range steady(t) {
		for range 5000 {
			step() // reach the working size
		}
		if n := testing.AllocsPerRun(2000, step); n != 0 {
			t.Errorf("%s: %v allocations a step", name, n)
		}
	}
}

func BenchmarkSteady(b *testing.B) {
	for name, step := range steady(b) {
		b.Run(name, func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				step()
			}
		})
	}
}

// BenchmarkScatteredAck settles 1,023 leases above a held frontier in a scattered
// order, then the frontier: the worst the settled runs see.
func BenchmarkScatteredAck(b *testing.B) {
	table := newTable(b, Caps{MaxInFlight: 1024, MaxAckedAhead: 2048, Visibility: time.Hour}, model.NoPosition())
	var leases []Lease
	b.ReportAllocs()
	for b.Loop() {
		leases = leases[:0]
		for len(leases) < 1024 {
			leases = table.Reserve(leases, 0, forever, 1024-len(leases))
		}
		for i := 1; i < 1024; i++ {
			mustSettle(b, table, model.Ack, leases[i*389%1024])
		}
		mustSettle(b, table, model.Ack, leases[0])
	}
	b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N)/1024, "ns/message")
}

func settlement(op model.SettleOp, offset, nonce int64) model.Settlement {
	return model.Settlement{Handle: model.Handle{Offset: offset, Nonce: nonce}, Op: op}
}
