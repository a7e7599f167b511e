package lease

import (
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
)

// INV-8, F24: a long damaged stretch is resolved in one step, by runs and not by offsets,
// around what is settled and leased in it; what was given back out of it stays gone.
func TestDamageIsResolvedInOneStep(t *testing.T) {
	const hwm = int64(1) << 40
	table := newTable(t, defaultCaps, model.NoPosition())
	l := mustReserve(t, table, 0, hwm, 8)
	mustSettle(t, table, model.Ack, l[3])
	for _, i := range []int{0, 5, 6, 7, 2} {
		mustSettle(t, table, model.Nack, l[i])
	}
	n, ev := table.Corrupt(l[1:2], hwm-2)
	if want := hwm - 2 - 1 - 2; n != want || ev.Dirty {
		t.Fatalf("resolved %d, want %d: all but the settled and the leased one; %+v", n, want, ev)
	}
	if len(table.corrupt.live()) > 3 {
		t.Fatalf("runs %v", table.corrupt.live())
	}
	got := mustReserve(t, table, 0, hwm, 3)
	if got[0].Offset != hwm-2 || got[1].Offset != hwm-1 || got[2].Offset != 0 {
		t.Fatalf("reserved %+v, want the two behind the damage, and the one given back", got)
	}
	mustSettle(t, table, model.Ack, got[2])
	if ev := mustSettle(t, table, model.Ack, l[4]); !ev.Dirty || table.Frontier() != hwm-2 {
		t.Fatalf("frontier %d after the last one out was acked, want %d", table.Frontier(), hwm-2)
	}
	if n, ev := table.Corrupt(l[1:2], hwm-2); n != 0 || ev != (Event{}) {
		t.Fatalf("a second time: %d, %+v", n, ev)
	}
}

// What cannot be read now is tried again after a rest, before what waits longer; nobody
// else is held up, and it is no delivery.
func TestSetAside(t *testing.T) {
	table := newTable(t, defaultCaps, model.NoPosition())
	l := mustReserve(t, table, 0, 9, 2)
	if n, _ := table.SetAside(0, l, 6, 30*time.Second); n != 6 || table.InFlight() != 0 {
		t.Fatalf("set aside %d with %d leases left, want 6 and none", n, table.InFlight())
	}
	if got := mustReserve(t, table, 0, 9, 1)[0]; got.Offset != 6 {
		t.Fatalf("offset %d meanwhile, want 6", got.Offset)
	}
	at, ok := table.NextExpiry()
	if !ok || at != int64(30*time.Second) || table.Expire(at-1) != 0 || table.Expire(at) != 2 { // and the lease
		t.Fatalf("next expiry %d, %v", at, ok)
	}
	for want := range int64(6) {
		if got := mustReserve(t, table, at, 9, 1)[0]; got.Offset != want || got.Count != 1 {
			t.Fatalf("%+v after the rest, want offset %d for the first time", got, want)
		}
	}
}
