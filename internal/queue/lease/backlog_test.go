package lease

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/narad-mq/narad/internal/base/model"
)

// Depth, listings, purge and restart agree with one state per offset, whatever came before.
func TestQ30BacklogAgainstAStatePerOffset(t *testing.T) {
	for seed := range uint64(50) {
		r := rand.New(rand.NewPCG(seed, 0))
		table := New(Caps{MaxInFlight: 8, MaxAckedAhead: 4, Visibility: 20}, model.NoPosition(), NewNonces([32]byte{}))
		var hwm, oldest, now int64
		settled, out := map[int64]bool{}, map[int64]Lease{}
		want := func() (ready, leased []int64) {
			for o := oldest; o < hwm; o++ {
				if out[o].Expires > now {
					leased = append(leased, o)
				} else if !settled[o] {
					ready = append(ready, o)
				}
			}
			return ready, leased
		}
		for ; now < 300; now++ {
			ready, leased := want()
			switch n := r.IntN(30); {
			case n == 0:
				if got := table.Purge(now, oldest, hwm); got != int64(len(ready)) {
					t.Fatalf("seed %d: purged %d of %v", seed, got, ready)
				}
				for _, o := range ready {
					settled[o] = true
				}
			case n == 1:
				to := oldest + r.Int64N(hwm-oldest+1)
				table.Restart(to)
				clear(out)
				for o := range hwm {
					settled[o] = o < to
				}
			case n == 2:
				oldest = min(hwm, oldest+3)
			case n < 12:
				hwm += r.Int64N(4)
				got := table.Reserve(nil, now, hwm, 2)
				if n == 3 && len(got) > 0 {
					table.SetAside(now, got, got[0].Offset+1, 10)
					break
				}
				for _, l := range got {
					out[l.Offset] = l
				}
			case len(leased) > 0:
				l, op := out[leased[r.IntN(len(leased))]], []model.SettleOp{model.Ack, model.Nack}[n%2]
				table.Settle(now, settlement(op, l.Offset, l.Nonce))
				delete(out, l.Offset)
				settled[l.Offset] = op == model.Ack
			}
			table.Expire(now)
			ready, leased = want()
			first := append(ready, hwm)[0]
			same := func(u Unsettled, o int64) bool { return u.Offset == o }
			if d := table.Depth(oldest, hwm); d != (Depth{int64(len(ready)), int64(len(leased)), 0, 0, first, min(first, append(leased, hwm)[0])}) ||
				!slices.EqualFunc(table.Ready(oldest, hwm, 1000), ready, same) || !slices.EqualFunc(table.Leased(now, oldest, 1000), leased, same) {
				t.Fatalf("seed %d at %d: %+v, want ready %v, leased %v", seed, now, d, ready, leased)
			}
			if _, ok := Resume(table.caps, table.State(now), now, nil); !ok {
				t.Fatalf("seed %d at %d: the table cannot be handed over", seed, now)
			}
		}
	}
}
