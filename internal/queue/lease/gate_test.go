package lease

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/testing/testutil"
)

// keyed is an ordered table with its log.
type keyed struct {
	*Table
	t    *testing.T
	log  []Key
	now  int64
	caps Caps
}

func newKeyed(t *testing.T, log ...Key) *keyed {
	caps := Caps{MaxInFlight: 1 << 20, MaxAckedAhead: 2, Visibility: 10 * time.Second, Ordered: true}
	return &keyed{Table: New(caps, model.NoPosition(), NewNonces([32]byte{})), t: t, log: log, caps: caps}
}

func (k *keyed) end() int64 { return int64(len(k.log)) }

func (k *keyed) take(limit int, marks model.LeaseMarks) []Lease {
	for offset, ok := k.NextUnindexed(k.end()); ok; offset, ok = k.NextUnindexed(k.end()) {
		k.Index(offset, k.log[offset])
	}
	return k.ReserveOn(model.LeaseTerms{Marks: marks}, nil, k.now, k.end(), limit)
}

func (k *keyed) want(limit int, marks model.LeaseMarks, offsets ...int64) []Lease {
	k.t.Helper()
	leases := k.take(limit, marks)
	if !slices.EqualFunc(leases, offsets, func(l Lease, offset int64) bool { return l.Offset == offset }) {
		k.t.Fatalf("leased %v, want the offsets %v", leases, offsets)
	}
	return leases
}

func (k *keyed) settle(l Lease, s model.Settlement) bool {
	s.Handle = model.Handle{Offset: l.Offset, Nonce: l.Nonce}
	_, ok := k.Settle(k.now, s)
	return ok
}

var (
	ackIt  = model.Settlement{Op: model.Ack}
	nackIt = model.Settlement{Op: model.Nack}
)

func TestQ21IndependentLeasesEndEachOnItsOwn(t *testing.T) {
	k := newKeyed(t, 1, 2, 1, 1)
	abc := k.want(3, model.Independent, 0, 2, 3)
	k.settle(k.want(10, model.Independent, 1)[0], ackIt)
	k.settle(abc[0], nackIt)
	k.want(10, model.Independent, 0)
	k.settle(abc[1], model.Settlement{Op: model.Extend, Timed: true, After: time.Hour})
	k.now += int64(time.Minute)
	k.settle(k.want(10, model.Independent, 0)[0], ackIt)
	k.want(10, model.Independent)
	k.settle(abc[1], ackIt)
	k.want(10, model.Independent, 3)
}

func TestQ21LongRunHidesNoKeyUpToTheWindow(t *testing.T) {
	for waiting, seen := range map[int]bool{WindowMin - 1: true, WindowMin: false} {
		k := newKeyed(t, append(slices.Repeat([]Key{1}, waiting), 2)...)
		first := k.want(1, 0, 0)
		if got := k.take(1, 0); seen != (len(got) == 1) || k.Held(k.end()) == seen {
			t.Fatalf("behind %d messages: leased %v, held %v", waiting, got, k.Held(k.end()))
		}
		if k.settle(first[0], ackIt); !seen {
			k.want(1, 0, 1)
			k.want(1, 0, WindowMin)
		}
	}
}

func TestQ21RaisingTheCapWidensTheWindow(t *testing.T) {
	k := newKeyed(t, append(slices.Repeat([]Key{1}, WindowMin), 2)...)
	k.want(1, 0, 0)
	k.want(1, 0)
	k.caps.MaxAckedAhead = WindowMin + 1
	if !k.SetCaps(k.caps).Wake {
		t.Error("nobody is woken")
	}
	k.want(1, 0, WindowMin)
}

func TestQ21FailingKeysHideNoKey(t *testing.T) {
	k := newKeyed(t)
	for key := range Key(4 * lookahead) {
		k.log = append(k.log, key+1)
	}
	seen := map[int64]bool{}
	for range 4 * len(k.log) {
		l := k.take(1, 0)[0]
		seen[l.Offset] = true
		k.settle(l, nackIt)
	}
	if len(seen) != len(k.log) {
		t.Errorf("%d of %d keys were delivered", len(seen), len(k.log))
	}
}

func TestQ21IndexingPausesAtAnUnreadableRecord(t *testing.T) {
	k := newKeyed(t, 1, 2)
	k.PauseIndexing(0, time.Second)
	k.want(10, 0)
	k.now, _ = k.NextExpiry()
	if n := k.Expire(k.now); n != 1 || k.now != int64(time.Second) {
		t.Errorf("%d backoffs ended at %d", n, k.now)
	}
	k.want(10, 0, 0, 1)
}

// plainRecord is the state of one record in the model of an ordered table.
type plainRecord struct {
	key                 Key
	done, dying, leased bool
	until               int64 // of its lease, delay or read backoff
	count               int
	tie                 int // leases with the same tie are released together; 0 = none
	lease               Lease
}

// plainGate is the model. It scans all records for every decision.
type plainGate []plainRecord

const plainDeliveriesMax = 3

func (r *plainRecord) available(now int64) bool {
	return !r.done && !r.dying && !r.leased && r.until <= now
}

// run returns the records that a consume may take together if the first is at offset.
func (m plainGate) run(now, offset int64) (run []int64) {
	for i, r := range m {
		switch same := int64(i) == offset || r.key == m[offset].key && r.key != NoKey; {
		case !same || r.done:
		case int64(i) < offset || !r.available(now):
			return run
		default:
			run = append(run, int64(i))
		}
	}
	return run
}

// end ends a lease without an ack.
func (m plainGate) end(offset, until int64, seen bool) {
	r := &m[offset]
	for i := offset + 1; i < int64(len(m)); i++ {
		if f := &m[i]; f.leased && r.tie != 0 && f.tie == r.tie {
			f.leased, f.until, f.count = false, 0, f.count-1
		}
	}
	if !seen {
		r.count--
	}
	r.leased, r.until, r.dying = false, until, r.count >= plainDeliveriesMax
}

func (m plainGate) expire(now int64) {
	for {
		first := -1
		for i, r := range m {
			if r.leased && r.until <= now && (first < 0 || r.until < m[first].until) {
				first = i
			}
		}
		if first < 0 {
			return
		}
		m.end(int64(first), 0, true)
	}
}

func TestQ21GateMatchesTheModel(t *testing.T) {
	for seed := range testutil.Rounds(150) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) { gateAgainstModel(t, rand.New(rand.NewPCG(uint64(seed), 21))) })
	}
}

func gateAgainstModel(t *testing.T, r *rand.Rand) {
	k, m := newKeyed(t), plainGate{}
	k.caps.DeadLetters, k.caps.MaxDeliveries = true, plainDeliveriesMax
	k.SetCaps(k.caps)
	keys := 1 + r.IntN(6)
	for step := range 400 {
		k.now += int64(time.Millisecond) // no two deadlines are equal, except within a batch
		k.Grow(k.end())
		k.Expire(k.now)
		m.expire(k.now)
		k.compareDepth(m, step)
		op, offset := r.IntN(100), int64(0)
		if len(m) == 0 || op < 20 {
			key := Key(r.IntN(keys + 1))
			k.log, m = append(k.log, key), append(m, plainRecord{key: key})
			continue
		}
		for range 5 { // prefer a leased record
			if offset = r.Int64N(k.end()); m[offset].leased {
				break
			}
		}
		rec := &m[offset]
		settle := func(s model.Settlement) bool {
			if ok := k.settle(rec.lease, s); ok != rec.leased {
				t.Fatalf("step %d: %+v of %+v: %v", step, s, *rec, ok)
			}
			return rec.leased
		}
		switch {
		case op < 45:
			k.compareTake(m, step, 1+r.IntN(6), model.LeaseMarks(r.IntN(2))*model.Independent)
		case op < 65:
			if settle(ackIt) {
				rec.done, rec.leased = true, false
			}
		case op < 75:
			after := time.Duration(r.IntN(2)) * time.Second
			if settle(model.Settlement{Op: model.Nack, Timed: true, After: after}) {
				m.end(offset, k.now+int64(after), true)
			}
		case op < 79:
			if settle(model.Settlement{Op: model.Extend}) {
				rec.until = k.now + int64(k.caps.Visibility)
			}
		case op < 82:
			if k.Release([]Lease{rec.lease}) > 0 {
				m.end(offset, 0, false)
			}
		case op < 86:
			k.now += int64(r.IntN(6)) * int64(time.Second)
		case op < 91:
			for _, e := range k.Dying(nil, 0, 2) {
				k.Remove(e.Offset)
				m[e.Offset].done, m[e.Offset].dying = true, false
			}
		case op < 93:
			k.Remove(offset)
			rec.done, rec.leased, rec.dying = true, false, false
		case op < 95 && rec.leased:
			m.end(offset, 0, false)
			if rec.done = op == 93; rec.done {
				k.Corrupt([]Lease{rec.lease}, offset+1)
			} else {
				k.SetAside(k.now, []Lease{rec.lease}, offset+1, time.Millisecond)
			}
		case op < 98:
			k.transfer(m)
		case r.IntN(3) == 0:
			k.Purge(k.now, 0, k.end())
			for i := range m {
				m[i].done, m[i].dying = !m[i].leased, false
			}
		case r.IntN(2) == 0:
			k.Jump(offset)
			for i := range offset {
				m[i] = plainRecord{done: true}
			}
		default:
			k.Restart(offset)
			for i := range m {
				m[i] = plainRecord{key: k.log[i], done: int64(i) < offset}
			}
		}
	}
}

// compareTake reserves, and checks that the leases are whole runs and that no open key is left out.
func (k *keyed) compareTake(m plainGate, step, limit int, marks model.LeaseMarks) {
	tie := step * model.ScanMessagesMax
	got := k.take(limit, marks)
	for left := limit; len(got) > 0; {
		run := m.run(k.now, got[0].Offset)
		run = run[:min(len(run), left)]
		if len(run) == 0 || len(run) > len(got) {
			k.t.Fatalf("step %d: leased %v, but the run is %v", step, got, run)
		}
		tie++
		for i, o := range run {
			if m[o].count++; got[i].Offset != o || got[i].Count != m[o].count {
				k.t.Fatalf("step %d: leased %v, want the run %v with count %d at %d", step, got, run, m[o].count, o)
			}
			if m[o].leased, m[o].until, m[o].lease, m[o].tie = true, got[i].Expires, got[i], tie; marks != 0 {
				m[o].tie = 0
			}
		}
		got, left = got[len(run):], left-len(run)
		limit = left
	}
	for o := range k.end() {
		if limit > 0 && len(m.run(k.now, o)) > 0 && !m[o].done {
			k.t.Fatalf("step %d: offset %d was left out", step, o)
		}
	}
}

// transfer replaces the table with one that resumes from its state.
func (k *keyed) transfer(m plainGate) {
	var s State
	encoded, _ := json.Marshal(k.State(k.now))
	if err := json.Unmarshal(encoded, &s); err != nil {
		k.t.Fatal(err)
	}
	damaged, ok := k.corrupt.live(), false
	if k.Table, ok = Resume(k.caps, s, k.now, k.nonce); !ok {
		k.t.Fatalf("cannot resume from %s", encoded)
	}
	for _, r := range damaged { // a read finds the damage again
		k.Corrupt([]Lease{{Offset: r.Start}}, r.End)
	}
	for offset, n := range k.delayedIn(0, k.end()) {
		m[offset].until = n.until // a transfer rounds delays up
	}
}

func (k *keyed) compareDepth(m plainGate, step int) {
	var want Depth
	for _, r := range m {
		switch {
		case r.done:
		case r.leased:
			want.Leased++
		case r.dying:
			want.Dying++
		case r.until > k.now:
			want.Delayed++
		default:
			want.Ready++
		}
	}
	got := k.Depth(0, k.end())
	if got.FirstReady, got.FirstUnsettled = 0, 0; got != want {
		k.t.Fatalf("step %d: depth %+v, want %+v", step, got, want)
	}
	if n := int64(len(k.gate.of)); n > want.Ready+want.Leased+want.Dying+want.Delayed || int64(len(k.gate.followers)) > want.Leased {
		k.t.Fatalf("step %d: the gate holds %d offsets and %d ties at depth %+v", step, n, len(k.gate.followers), want)
	}
}
