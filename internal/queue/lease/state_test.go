package lease

import (
	"encoding/json"
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
)

// A table that another node goes on with: handles settle there, what is out is not handed out
// again before its time, what was given back comes with its count, and nothing is missing.
func TestResumedTableGoesOn(t *testing.T) {
	const hwm = 10
	nonces := NewNonces([32]byte{1})
	caps := Caps{MaxInFlight: 100, MaxAckedAhead: 100, Visibility: time.Minute}
	from := New(caps, model.NoPosition(), nonces)
	out := from.Reserve(nil, 0, hwm, 6)
	settle := func(t2 *Table, l Lease, op model.SettleOp, now int64) bool {
		_, ok := t2.Settle(now, settlement(op, l.Offset, l.Nonce))
		return ok
	}
	if !settle(from, out[0], model.Ack, 0) || !settle(from, out[3], model.Ack, 0) || !settle(from, out[1], model.Nack, 0) {
		t.Fatal("refused")
	}
	from.Corrupt(out[4:5], out[4].Offset+1)

	b, err := json.Marshal(from.State(int64(20 * time.Second)))
	if err != nil {
		t.Fatal(err)
	}
	var s State
	if err := json.Unmarshal(b, &s); err != nil {
		t.Fatal(err)
	}
	now := int64(time.Hour) // the other node's clock
	to, ok := Resume(caps, s, now, NewNonces([32]byte{2}))
	if !ok {
		t.Fatalf("not resumed from %s", b)
	}
	if to.InFlight() != 2 || !settle(to, out[2], model.Ack, now) || settle(to, out[0], model.Ack, now) {
		t.Error("a handle does not mean what it meant")
	}
	seen := map[int64]int{}
	for _, l := range to.Reserve(nil, now, hwm, 100) {
		seen[l.Offset] = l.Count
	}
	want := map[int64]int{1: 2, 4: 1, 6: 1, 7: 1, 8: 1, 9: 1} // 5 is still out
	if len(seen) != len(want) {
		t.Fatalf("handed out %v, want %v", seen, want)
	}
	for o, n := range want {
		if seen[o] != n {
			t.Errorf("offset %d delivered %d times, want %d", o, seen[o], n)
		}
	}
	if again := to.Reserve(nil, now+int64(41*time.Second), hwm, 100); len(again) != 1 || again[0].Offset != 5 || again[0].Count != 2 {
		t.Errorf("after the rest of its time: %v", again)
	}
}

// A state that does not account for every record would lose one: the position alone counts.
func TestResumeRefusesAStateWithHoles(t *testing.T) {
	for name, s := range map[string]State{
		"a hole":            {Position: model.NoPosition(), Next: 3, Leases: []Held{{Offset: 0, Nonce: 1}, {Offset: 2, Nonce: 1}}},
		"below the settled": {Position: model.Position{Committed: 5}, Next: 7, Leases: []Held{{Offset: 1, Nonce: 1}}},
		"past the next":     {Position: model.NoPosition(), Next: 1, Waiting: []Waiting{{Run: model.Run{Start: 0, End: 9}}}},
	} {
		if table, ok := Resume(Caps{MaxInFlight: 9, MaxAckedAhead: 9}, s, 0, NewNonces([32]byte{})); ok || table.Frontier() != s.Position.Committed+1 {
			t.Errorf("%s: resumed %v, frontier %d", name, ok, table.Frontier())
		}
	}
}
