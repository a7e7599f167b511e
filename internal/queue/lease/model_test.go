package lease

import (
	"cmp"
	"maps"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/narad-mq/narad/internal/base/model"
)

// naive is the table in its plainest form: an entry per offset, every question answered by
// a scan.
type naive struct {
	caps      Caps
	committed int64
	hwm       int64
	leases    map[int64]Lease
	started   map[int64]int // when the lease of an offset began or was extended, as a number
	starts    int
	counts    map[int64]int  // deliveries
	acked     map[int64]bool // above committed
	corrupt   map[int64]bool // above committed
	seen      map[int64]bool // leased or set aside before
	waiting   []group
	unread    []group
}

// group is adjacent offsets that went into a queue together.
type group struct {
	offsets []int64
	key     int64 // waiting: after which offset; unread: until when
}

func newNaive(caps Caps, pos model.Position) *naive {
	n := &naive{caps: caps, committed: pos.Committed, leases: map[int64]Lease{}, counts: map[int64]int{}, started: map[int64]int{},
		acked: map[int64]bool{}, corrupt: map[int64]bool{}, seen: map[int64]bool{}}
	for _, r := range pos.Ahead {
		for o := r.Start; o < r.End; o++ {
			n.acked[o] = true
		}
	}
	n.advance()
	return n
}

func (n *naive) purge(now int64) (ended int) {
	over := slices.SortedFunc(maps.Values(n.leases), func(a, b Lease) int {
		return cmp.Or(cmp.Compare(a.Expires, b.Expires), cmp.Compare(n.started[a.Offset], n.started[b.Offset]))
	})
	for _, l := range over {
		if l.Expires <= now {
			delete(n.leases, l.Offset)
			n.waiting = append(n.waiting, group{[]int64{l.Offset}, n.hwm})
			ended++
		}
	}
	i := 0
	for ; i < len(n.unread) && n.unread[i].key <= now; i++ {
		ended++
	}
	for _, g := range slices.Backward(n.unread[:i]) {
		n.waiting = n.join([]group{{g.offsets, 0}}, n.waiting...)
	}
	n.unread = slices.Clone(n.unread[i:])
	return ended
}

func (n *naive) gaps() int {
	waits := len(n.unread)
	for _, g := range n.waiting {
		waits += len(g.offsets)
	}
	return max(len(n.position().Ahead), waits)
}

func (n *naive) fresh() int64 {
	o := n.committed + 1
	for n.acked[o] || n.corrupt[o] || n.seen[o] {
		o++
	}
	return o
}

// next is the offset that a reservation takes; false when there is none.
func (n *naive) next(hwm int64) (int64, bool) {
	if len(n.leases) >= n.caps.MaxInFlight {
		return 0, false
	}
	o := n.fresh()
	inGap := len(n.acked) > 0 && o < slices.Max(slices.Collect(maps.Keys(n.acked)))
	held := n.gaps() >= n.caps.MaxAckedAhead && !inGap
	if len(n.waiting) > 0 && (o >= hwm || held || n.waiting[0].key <= o) {
		return n.waiting[0].offsets[0], true
	}
	return o, o < hwm && !held
}

func (n *naive) available(hwm int64) bool {
	_, ok := n.next(hwm)
	return ok
}

func (n *naive) lease(l Lease) {
	if len(n.waiting) > 0 && n.waiting[0].offsets[0] == l.Offset {
		n.waiting = n.cut(n.waiting, l.Offset, l.Offset+1, nil)
	}
	n.seen[l.Offset] = true
	n.start(l)
}

func (n *naive) start(l Lease) {
	n.leases[l.Offset] = l
	n.starts++
	n.started[l.Offset] = n.starts
}

// cut takes [from, to) out of the groups; each that loses some is told to f.
func (n *naive) cut(old []group, from, to int64, f func(group)) (out []group) {
	for _, g := range old {
		var parts [3][]int64 // before, within, behind
		for _, o := range g.offsets {
			i := 0
			if o >= to {
				i = 2
			} else if o >= from {
				i = 1
			}
			parts[i] = append(parts[i], o)
		}
		for i, p := range parts {
			if len(p) > 0 && i != 1 {
				out = append(out, group{p, g.key})
			} else if len(p) > 0 && f != nil {
				f(group{p, 0})
			}
		}
	}
	return out
}

// take ends a lease and takes it, and all free offsets behind it and below to, out of the
// queues, as groups.
func (n *naive) take(l Lease, to int64) (out []group) {
	if n.leases[l.Offset].Nonce == l.Nonce {
		n.release(l)
	}
	n.waiting = n.cut(n.waiting, l.Offset, to, func(g group) { out = append(out, g) })
	for o, last := n.fresh(), int64(-2); o < to; o++ {
		if n.acked[o] || n.corrupt[o] || o < l.Offset {
			continue
		}
		if o != last+1 {
			out = append(out, group{})
		}
		g := &out[len(out)-1]
		g.offsets = append(g.offsets, o)
		last = o
	}
	return out
}

func (n *naive) release(l Lease) {
	delete(n.leases, l.Offset)
	n.counts[l.Offset]--
	n.waiting = n.join([]group{{[]int64{l.Offset}, 0}}, n.waiting...)
}

// join appends groups; the first of them becomes one with the last one there if it
// continues it.
func (n *naive) join(to []group, more ...group) []group {
	if k := len(to) - 1; k >= 0 && len(more) > 0 {
		last, next := to[k].offsets[len(to[k].offsets)-1], more[0].offsets[0]
		if last+1 == next && n.counts[last] == n.counts[next] && to[k].key == more[0].key {
			to[k].offsets = slices.Concat(to[k].offsets, more[0].offsets)
			more = more[1:]
		}
	}
	return append(to, more...)
}

func (n *naive) advance() {
	for n.acked[n.committed+1] || n.corrupt[n.committed+1] {
		n.committed++
		delete(n.acked, n.committed)
		delete(n.corrupt, n.committed)
	}
}

func (n *naive) jump(oldest int64) {
	for _, m := range []map[int64]bool{n.acked, n.corrupt} {
		maps.DeleteFunc(m, func(o int64, _ bool) bool { return o < oldest })
	}
	maps.DeleteFunc(n.leases, func(o int64, _ Lease) bool { return o < oldest })
	n.waiting = n.cut(n.waiting, 0, oldest, nil)
	n.unread = n.cut(n.unread, 0, oldest, nil)
	n.committed = oldest - 1
	n.advance()
}

func (n *naive) position() model.Position {
	p := model.Position{Committed: n.committed}
	for _, o := range slices.Sorted(maps.Keys(n.acked)) {
		if k := len(p.Ahead); k > 0 && p.Ahead[k-1].End == o {
			p.Ahead[k-1].End++
			continue
		}
		p.Ahead = append(p.Ahead, model.Run{Start: o, End: o + 1})
	}
	return p
}

// pair drives a Table and its naive copy with the same operations.
type pair struct {
	real       *Table
	model      *naive
	now, hwm   int64
	ended      int     // naive's count for the next Expire
	handles    []Lease // every lease ever given out, newest last
	acked      map[int64]bool
	wasFront   int64
	maxInEver  int
	overAheads int  // largest cap on gaps so far, or what recovery brought
	apart      bool // stretches were set aside, and may have come back as many records
}

const (
	visibility = 30 * time.Second
	unreadRest = 20 * time.Second
)

func newPair(t *rapid.T) *pair {
	pos := model.NoPosition()
	if rapid.Bool().Draw(t, "recovered") {
		pos.Committed = rapid.Int64Range(-1, 5).Draw(t, "committed")
		at := pos.Committed + 1
		for range rapid.IntRange(0, 4).Draw(t, "runs") {
			at += rapid.Int64Range(1, 3).Draw(t, "gap")
			end := at + rapid.Int64Range(1, 3).Draw(t, "len")
			pos.Ahead = append(pos.Ahead, model.Run{Start: at, End: end})
			at = end
		}
	}
	caps := drawCaps(t)
	p := &pair{real: New(caps, pos, NewNonces([32]byte{1})), model: newNaive(caps, pos),
		hwm: rapid.Int64Range(0, 10).Draw(t, "hwm"), acked: map[int64]bool{}}
	p.wasFront = p.real.Frontier()
	p.noteCaps(caps)
	p.overAheads = max(p.overAheads, len(pos.Ahead))
	return p
}

func drawCaps(t *rapid.T) Caps {
	return Caps{MaxInFlight: rapid.IntRange(1, 6).Draw(t, "in flight"),
		MaxAckedAhead: rapid.IntRange(1, 6).Draw(t, "ahead"), Visibility: visibility}
}

func (p *pair) noteCaps(c Caps) {
	p.maxInEver = max(p.maxInEver, c.MaxInFlight)
	p.overAheads = max(p.overAheads, c.MaxAckedAhead)
}

func (p *pair) touch() { p.ended += p.model.purge(p.now) }

// handle draws a lease, live or dead, and now and then a forged nonce.
func (p *pair) handle(t *rapid.T) Lease {
	if len(p.handles) == 0 {
		return Lease{Offset: 0, Nonce: 1}
	}
	back := rapid.IntRange(0, min(len(p.handles), 12)-1).Draw(t, "handle")
	l := p.handles[len(p.handles)-1-back]
	if rapid.IntRange(0, 9).Draw(t, "forge") == 0 {
		l.Nonce++
	}
	return l
}

func (p *pair) lives(l Lease) bool { return p.model.leases[l.Offset].Nonce == l.Nonce }

func (p *pair) reserve(t *rapid.T) {
	p.model.hwm = max(p.model.hwm, p.hwm)
	p.touch()
	limit := rapid.IntRange(1, 4).Draw(t, "limit")
	p.real.Grow(p.hwm)
	p.real.expire(p.now)
	sure := min(p.real.Available(p.hwm), int64(limit))
	got := p.real.Reserve(nil, p.now, p.hwm, limit)
	if int64(len(got)) < sure {
		t.Fatalf("reserve: %d leases, %d were available", len(got), sure)
	}
	for i := range limit {
		o, ok := p.model.next(p.hwm)
		if ok != (i < len(got)) {
			t.Fatalf("reserve: %d leases, then offset %d is free: %v", len(got), o, ok)
		}
		if !ok {
			return
		}
		p.model.counts[o]++
		want2 := Lease{Offset: o, Nonce: got[i].Nonce, Expires: p.now + int64(visibility), Count: p.model.counts[o]}
		if got[i] != want2 || got[i].Nonce <= 0 {
			t.Fatalf("reserve: %+v, want %+v", got[i], want2)
		}
		if o >= p.hwm {
			t.Fatalf("INV-1: offset %d handed out at high watermark %d", o, p.hwm)
		}
		if p.acked[o] {
			t.Fatalf("INV-5: offset %d handed out after its ack", o)
		}
		p.model.lease(got[i])
		p.handles = append(p.handles, got[i])
	}
	if len(got) != limit {
		t.Fatalf("reserve: %d leases, want %d", len(got), limit)
	}
}

func (p *pair) settle(t *rapid.T, op model.SettleOp) {
	avail := p.model.available(p.hwm)
	p.touch()
	l := p.handle(t)
	live := p.lives(l)
	ev, ok := p.real.Settle(p.now, settlement(op, l.Offset, l.Nonce))
	if ok != live {
		t.Fatalf("INV-3: %v of %+v answered %v, live %v", op, l, ok, live)
	}
	if ev.Dirty != (live && op == model.Ack) {
		t.Fatalf("%v: dirty %v", op, ev.Dirty)
	}
	if live {
		switch op {
		case model.Ack:
			p.acked[l.Offset] = true
			delete(p.model.leases, l.Offset)
			p.model.acked[l.Offset] = true
			p.model.advance()
		case model.Nack:
			delete(p.model.leases, l.Offset)
			p.model.waiting = append(p.model.waiting, group{[]int64{l.Offset}, p.model.hwm})
		case model.Extend:
			ext := p.model.leases[l.Offset]
			ext.Expires = p.now + int64(visibility)
			p.model.start(ext)
		}
	}
	p.mustWake(t, avail, ev)
}

// mustWake: whoever parked because nothing was available is told when something is.
func (p *pair) mustWake(t *rapid.T, before bool, ev Event) {
	if !before && p.model.available(p.hwm) && !ev.Wake {
		t.Fatal("lost wake-up: something became available")
	}
}

func (p *pair) actions() map[string]func(*rapid.T) {
	return map[string]func(*rapid.T){
		"reserve": p.reserve,
		"ack":     func(t *rapid.T) { p.settle(t, model.Ack) },
		"ack2":    func(t *rapid.T) { p.settle(t, model.Ack) },
		"extend":  func(t *rapid.T) { p.settle(t, model.Extend) },
		"nack":    func(t *rapid.T) { p.settle(t, model.Nack) },
		"commit":  func(t *rapid.T) { p.hwm += rapid.Int64Range(1, 5).Draw(t, "n") },
		"grow": func(*rapid.T) {
			p.model.hwm = max(p.model.hwm, p.hwm)
			p.real.Grow(p.hwm)
		},
		"pass": func(t *rapid.T) {
			p.now += rapid.Int64Range(0, int64(2*visibility)).Draw(t, "d")
		},
		"release": func(t *rapid.T) {
			l := p.handle(t)
			live := p.lives(l)
			if n := p.real.Release([]Lease{l}); (n == 1) != live {
				t.Fatalf("release of %+v: %d, live %v", l, n, live)
			}
			if live {
				p.model.release(l)
			}
		},
		"corrupt": func(t *rapid.T) {
			p.damage(t, func(l Lease, to int64) (n int64, ev Event) {
				for _, g := range p.model.take(l, to) {
					for _, o := range g.offsets {
						p.model.corrupt[o] = true
						n++
					}
				}
				committed := p.model.committed
				p.model.advance()
				got, ev := p.real.Corrupt([]Lease{l}, to)
				if ev.Dirty != (committed != p.model.committed) {
					t.Fatalf("corrupt: dirty %v", ev.Dirty)
				}
				return got - n, ev
			})
		},
		"set aside": func(t *rapid.T) {
			p.damage(t, func(l Lease, to int64) (n int64, ev Event) {
				for _, g := range p.model.take(l, to) {
					for _, o := range g.offsets {
						p.model.seen[o] = true
						n++
					}
					g.key = p.now + int64(unreadRest)
					p.model.unread = p.model.join(p.model.unread, g)
				}
				p.apart = true
				got, ev := p.real.SetAside(p.now, []Lease{l}, to, unreadRest)
				return got - n, ev
			})
		},
		"jump": func(t *rapid.T) {
			oldest := rapid.Int64Range(0, p.hwm).Draw(t, "oldest")
			front := p.model.committed + 1
			from, moved, ev := p.real.Jump(oldest)
			if from != front || moved != (oldest > front) || ev.Dirty != moved || ev.Wake != moved {
				t.Fatalf("jump to %d from %d: %d %v %+v", oldest, front, from, moved, ev)
			}
			if moved {
				p.model.jump(oldest)
			}
		},
		"expire": func(t *rapid.T) {
			p.touch()
			if n := p.real.Expire(p.now); n != p.ended {
				t.Fatalf("expire: %d, want %d", n, p.ended)
			}
			p.ended = 0
		},
		"caps": func(t *rapid.T) {
			avail, caps := p.model.available(p.hwm), drawCaps(t)
			ev := p.real.SetCaps(caps)
			p.model.caps = caps
			p.noteCaps(caps)
			p.mustWake(t, avail, ev)
		},
		"": p.check,
	}
}

// damage runs do, which answers how far both sides differ, on a lease that was given out
// once and a stretch behind it.
func (p *pair) damage(t *rapid.T, do func(l Lease, to int64) (int64, Event)) {
	l := p.handle(t)
	if !p.model.seen[l.Offset] || l.Offset <= p.model.committed {
		return
	}
	avail := p.model.available(p.hwm)
	differ, ev := do(l, rapid.Int64Range(l.Offset+1, max(p.hwm, l.Offset+1)).Draw(t, "to"))
	if differ != 0 {
		t.Fatalf("%d offsets more than expected", differ)
	}
	p.mustWake(t, avail, ev)
}

// check compares all that can be seen and asserts the invariants.
func (p *pair) check(t *rapid.T) {
	r, m := p.real, p.model
	if r.Frontier() < p.wasFront {
		t.Fatalf("INV-4: frontier went from %d to %d", p.wasFront, r.Frontier())
	}
	p.wasFront = r.Frontier()
	got, want := r.Position(nil), m.position()
	if got.Committed != want.Committed || !slices.Equal(got.Ahead, want.Ahead) {
		t.Fatalf("position %+v, want %+v", got, want)
	}
	if r.InFlight() != len(m.leases) || r.InFlight() > p.maxInEver {
		t.Fatalf("INV-9: %d leases, want %d, cap was at most %d", r.InFlight(), len(m.leases), p.maxInEver)
	}
	if r.Gaps() != m.gaps() {
		t.Fatalf("%d gaps, want %d", r.Gaps(), m.gaps())
	}
	if bound := p.overAheads + p.maxInEver; r.Gaps() > bound && !p.apart {
		t.Fatalf("%d gaps, at most %d", r.Gaps(), bound)
	}
	if a, w := r.Available(p.hwm), m.available(p.hwm); (a > 0) != w {
		t.Fatalf("available %d, want any: %v", a, w)
	}
	if len(r.due) > 2*len(r.leases)+1 {
		t.Fatalf("%d deadlines for %d leases", len(r.due), len(r.leases))
	}
	p.checkNextExpiry(t)
}

// checkNextExpiry is INV-7's half that lives here: the purger is always told in time.
func (p *pair) checkNextExpiry(t *rapid.T) {
	at, ok := p.real.NextExpiry()
	if p.ended > 0 {
		if !ok || at > p.now {
			t.Fatalf("INV-7: %d ends unreported, next expiry %d %v at %d", p.ended, at, ok, p.now)
		}
		return
	}
	var times []int64
	for _, l := range p.model.leases {
		times = append(times, l.Expires)
	}
	for _, g := range p.model.unread {
		times = append(times, g.key)
	}
	if ok != (len(times) > 0) || ok && at != slices.MinFunc(times, cmp.Compare) {
		t.Fatalf("INV-7: next expiry %d %v, want the least of %v", at, ok, times)
	}
}

// TestAgainstNaiveModel runs random operations on a table and on its naive copy.
// INV-2 is implied: both hold one lease per offset and agree on which nonce lives.
func TestAgainstNaiveModel(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) { t.Repeat(newPair(t).actions()) })
}
