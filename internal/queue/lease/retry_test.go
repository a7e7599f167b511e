package lease

import (
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
)

func retryTable(caps Caps) *Table { return New(caps, model.NoPosition(), NewNonces([32]byte{})) }

func settlementOf(l Lease, s model.Settlement) model.Settlement {
	s.Handle = model.Handle{Offset: l.Offset, Nonce: l.Nonce}
	return s
}

func TestQ4BackoffCountsOnlyNacksWithoutADelay(t *testing.T) {
	table, now := retryTable(Caps{MaxInFlight: 9, MaxAckedAhead: 9, Visibility: time.Minute, Backoff: []int64{1000, 5000}}), int64(0)
	l := table.Reserve(nil, now, 1, 1)[0]
	nack := model.Settlement{Op: model.Nack}
	for i, step := range []struct {
		s    model.Settlement
		wait time.Duration
	}{
		{model.Settlement{Op: model.Extend}, time.Minute}, {nack, time.Second},
		{model.Settlement{Op: model.Nack, Timed: true, After: time.Hour}, time.Hour}, {nack, 5 * time.Second}, {nack, 5 * time.Second},
	} {
		table.Settle(now, settlementOf(l, step.s))
		now += int64(step.wait)
		if at, _ := table.NextExpiry(); at != now || len(table.Reserve(nil, now-1, 1, 1)) > 0 || table.Expire(now) != 1 {
			t.Fatalf("step %d: due at %d, want %d and not before", i, at, now)
		}
		if l = table.Reserve(nil, now, 1, 1)[0]; l.Count != i+2 {
			t.Fatalf("step %d: delivery %d", i, l.Count)
		}
	}
}

func TestQ5ALeaseCanDieLate(t *testing.T) {
	table := retryTable(Caps{MaxInFlight: 9, MaxAckedAhead: 9, Visibility: 10, DeadLetters: true, MaxDeliveries: 1})
	table.Reserve(nil, 0, 3, 1)
	table.ReserveOn(model.LeaseTerms{Marks: model.DiesLate}, nil, 0, 3, 2)
	table.Expire(10)
	if dying := table.Dying(nil, 0, 9); len(dying) != 1 || dying[0].Offset != 0 || dying[0].Cause != model.DiedMaxDeliveries {
		t.Fatalf("dying after the leases ended: %+v", dying)
	}
	if _, ok := table.Settle(10, settlementOf(Lease{Offset: 1}, model.Settlement{ByOffset: true})); !ok {
		t.Fatal("a late ack was rejected")
	}
	if got, dying := table.Reserve(nil, 10, 3, 9), table.Dying(nil, 1, 9); len(got) != 0 || len(dying) != 1 || dying[0].Offset != 2 {
		t.Fatalf("delivered %+v, dying %+v", got, dying)
	}
}

func TestQ7DyingRecordsCountAgainstNoCapUpToTheirBound(t *testing.T) {
	table := retryTable(Caps{MaxInFlight: 1, MaxAckedAhead: 1, Visibility: 10, DeadLetters: true})
	n := 0
	for got := table.Reserve(nil, 0, 2*DyingMax, 1); len(got) > 0; got = table.Reserve(got[:0], 0, 2*DyingMax, 1) {
		table.Settle(0, settlementOf(got[0], model.Settlement{Op: model.Nack, Dead: true}))
		n++
	}
	if n != DyingMax+1 {
		t.Errorf("%d records died, want %d", n, DyingMax+1)
	}
}

// After any history, each record is in one state, Changes add up to Entries, and a
// leadership transfer keeps the entries.
func TestQ2EveryStateSurvivesRandomSettlements(t *testing.T) {
	const hwm = 40
	caps := Caps{MaxInFlight: 12, MaxAckedAhead: 30, Visibility: 50 * time.Millisecond, DeadLetters: true, MaxDeliveries: 4, Backoff: []int64{20}}
	for seed := range uint64(100) {
		rng, table, now := rand.New(rand.NewPCG(seed, 0)), retryTable(caps), int64(0)
		table.OnChange(func() {})
		table.Grow(hwm)
		stored, settled, seen := map[int64]Entry{}, map[int64]bool{}, []Lease{{}}
		for step := range 200 {
			now += rng.Int64N(8) * int64(time.Millisecond)
			table.SetWall(now, 1000+now/int64(time.Millisecond))
			l := seen[max(0, len(seen)-1-rng.IntN(6))]
			s := settlementOf(l, model.Settlement{Op: model.SettleOp(rng.IntN(3))})
			switch rng.IntN(7) {
			case 0, 1:
				seen = table.ReserveOn(model.LeaseTerms{Marks: model.LeaseMarks(rng.IntN(2))}, seen, now, hwm, 3)
				s.Handle.Nonce = -1
			case 2:
				table.Release([]Lease{l})
			case 3:
				s.Op, s.Dead, s.Reason = model.Nack, rng.IntN(4) == 0, "why"
			case 4:
				s = model.Settlement{Handle: model.Handle{Offset: rng.Int64N(hwm)}, ByOffset: true}
				if rng.IntN(2) == 0 {
					s.Op, s.Timed, s.After = model.Extend, true, 30*time.Millisecond
				}
			}
			table.Expire(now)
			offset := s.Handle.Offset
			before, _ := table.Lookup(offset)
			_, ok := table.Settle(now, s)
			if after, _ := table.Lookup(offset); s.ByOffset && (s.Op == model.Ack && ok == settled[offset] || s.Op == model.Extend && after.Count != before.Count) {
				t.Fatalf("seed %d, step %d: %+v: %v, %+v became %+v", seed, step, s, ok, before, after)
			}
			if ok && s.Op == model.Ack {
				settled[offset] = true
			}
			if d := table.Depth(0, hwm); d.Ready+d.Leased+d.Delayed+d.Dying != int64(hwm-len(settled)) {
				t.Fatalf("seed %d, step %d: %+v with %d settled", seed, step, d, len(settled))
			}
			if rng.IntN(4) > 0 {
				continue
			}
			changed, all := table.Changes(nil)
			if all {
				clear(stored)
			}
			for _, e := range changed {
				stored[e.Offset] = e
			}
			maps.DeleteFunc(stored, func(offset int64, e Entry) bool { return settled[offset] || e.Empty() })
			same := func(a, b Entry) bool {
				a.NotBefore, b.NotBefore = 0, 0 // a delay that ends is no change
				return a == b
			}
			want := table.Entries(nil)
			resumed, ok := Resume(caps, table.State(now), now, nil)
			if !ok || !slices.EqualFunc(resumed.Entries(nil), want, same) || resumed.Depth(0, hwm).Delayed != table.Depth(0, hwm).Delayed {
				t.Fatalf("seed %d, step %d: resumed %v with %+v, want %+v", seed, step, ok, resumed.Entries(nil), want)
			}
			if len(stored) != len(want) || slices.ContainsFunc(want, func(e Entry) bool { return !same(e, stored[e.Offset]) }) {
				t.Fatalf("seed %d, step %d: stored %+v, want %+v", seed, step, stored, want)
			}
		}
	}
}
