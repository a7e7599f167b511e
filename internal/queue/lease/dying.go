package lease

import "github.com/narad-mq/narad/internal/base/model"

// DyingMax is how many dying records count against no cap. Further ones count as
// waiting, so that a dead-letter topic that takes nothing cannot exhaust the memory.
const DyingMax = 1 << 17

// OnDying has f called whenever a record starts dying. f must not use the table.
func (t *Table) OnDying(f func()) { t.onDying = f }

// DeadLetters reports whether records can die.
func (t *Table) DeadLetters() bool { return t.caps.DeadLetters }

// exhausted reports whether count deliveries are all that a record gets.
func (t *Table) exhausted(count int) bool {
	return t.caps.DeadLetters && t.caps.MaxDeliveries > 0 && count >= t.caps.MaxDeliveries
}

// dies kills an offset that is in no state if it has used up its deliveries.
func (t *Table) dies(now, offset int64, count int) bool {
	if !t.exhausted(count) {
		return false
	}
	t.note(offset).count = count
	t.kill(now, offset, model.DiedMaxDeliveries)
	return true
}

// kill makes an offset that is in no state a dying one.
func (t *Table) kill(now, offset int64, cause model.DeathCause) {
	n := t.note(offset)
	n.cause, n.diedAt = cause, t.wall.toUnixMS(now)
	t.changed(offset)
	t.addDying(offset)
}

func (t *Table) addDying(offset int64) {
	t.dying.add(offset)
	if t.onDying != nil {
		t.onDying()
	}
}

// Kill makes reserved records die instead of being delivered, or settles them if the
// topic has no dead-letter topic. The reservations do not count as deliveries. It
// returns how many of them were still valid.
func (t *Table) Kill(leases []Lease, cause model.DeathCause) (n int, ev Event) {
	if !t.caps.DeadLetters {
		return t.Discard(leases)
	}
	was := t.blocked()
	for _, r := range leases {
		if l, ok := t.find(r.Offset, r.Nonce); ok {
			t.undo(r.Offset, l)
			t.gate.untie(r.Offset)
			t.kill(t.wall.at, r.Offset, cause)
			n++
		}
	}
	return n, Event{Wake: was && !t.blocked()}
}

// Discard settles reserved records that must not be delivered. It returns how many of
// the reservations were still valid.
func (t *Table) Discard(leases []Lease) (n int, ev Event) {
	was := t.blocked()
	for _, r := range leases {
		if _, ok := t.find(r.Offset, r.Nonce); ok {
			t.drop(r.Offset)
			t.resolve(&t.ahead, r.Offset)
			n++
		}
	}
	return n, Event{Dirty: n > 0, Wake: was && !t.blocked()}
}

// Dying appends the entries of the lowest dying records at or after from to dst, at
// most limit. Remove settles them.
func (t *Table) Dying(dst []Entry, from int64, limit int) []Entry {
	for _, r := range t.dying.live()[max(0, t.dying.after(from)-1):] {
		for offset := max(r.Start, from); offset < r.End; offset++ {
			if limit--; limit < 0 {
				return dst
			}
			dst = append(dst, t.entry(offset))
		}
	}
	return dst
}

// SetTicket stores the mover's ticket with a dying record. It returns false if the
// record is not dying.
func (t *Table) SetTicket(offset int64, ticket uint64) bool {
	if !t.dying.has(offset) {
		return false
	}
	t.notes[offset].ticket = ticket
	t.changed(offset)
	return true
}

// Revive makes a dying record available again. It returns false if the record is not
// dying; otherwise the caller must wake the waiters.
func (t *Table) Revive(offset int64) bool {
	if !t.dying.has(offset) {
		return false
	}
	t.detach(offset)
	t.waiting.pushBack(single(offset, t.notes[offset].count, t.hwm))
	t.changed(offset)
	return true
}

// reviveSpared revives the dying records that the current caps would not kill, and
// reports whether there were any. While the topic has a dead-letter topic, a record
// with a ticket goes on dying, because it may be stored there already.
func (t *Table) reviveSpared() (revived bool) {
	for _, e := range t.Dying(nil, 0, int(t.dying.size)) {
		if !t.caps.DeadLetters || e.Ticket == 0 && e.Cause == model.DiedMaxDeliveries && !t.exhausted(e.Count) {
			revived = t.Revive(e.Offset)
		}
	}
	return revived
}
