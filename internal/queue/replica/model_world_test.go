//go:build !race

package replica

import (
	"slices"

	"github.com/narad-mq/narad/internal/base/model"
)

// The protocol of DESIGN.md as a machine of small states: one partition on three nodes. What is
// decided in it, rules.go decides. A node that is dead, slow or cut off is one that takes no step,
// so a takeover may come at any time. What a node does it has synced, or never did: all but what a
// leader appended, which may be on its way before, and whose fsync may fail.
//
// Not in it: leases, and what else lies beside a log: see model_queue_test.go. Nothing here runs at
// the same time, so the race detector has nothing to find.
const (
	nodes     = 3
	volumes   = 2 * nodes // n is the first volume of node n, n+nodes the blank one after it
	logMax    = 4         // records in a log
	epochsMax = 8         // epochs from the slowest node's to the newest
	flightMax = 2         // proposals under way
	lateMax   = 2         // requests that the network keeps
)

// entry is a record in a log: the salt of its segment, the record's number, and whether it
// continues a commit. The salt of a segment is the number of its first record. 0 is none.
type entry uint8

func entryOf(salt, number uint8, continues bool) entry {
	e := entry(salt<<4 | number<<1)
	if continues {
		e |= 1
	}
	return e
}

// gone is in the place of a record that was consumed, and given up.
const gone entry = 0xff

func (e entry) salt() uint8     { return uint8(e >> 4) }
func (e entry) bit() uint8      { return 1 << (e >> 1 & 7) } // of its number
func (e entry) continues() bool { return e&1 != 0 }

type entries [logMax]entry

func (l *entries) end() (n uint8) {
	for n < logMax && l[n] != 0 {
		n++
	}
	return n
}

// start is the offset of the oldest record that is there.
func (l *entries) start() (n uint8) {
	for n < logMax && l[n] == gone {
		n++
	}
	return n
}

// place is where a log stands: the salt of its newest segment, and its end.
type place struct{ salt, end uint8 }

func (l *entries) place() place {
	end := l.end()
	if end == l.start() {
		return place{0, end}
	}
	return place{l[end-1].salt(), end}
}

// common is the end of the newest place that two logs have in common: of the newest segment
// that both have, the shorter end. false: there is none.
func (l *entries) common(other *entries) (end uint8, ok bool) {
	oldest := max(l.start(), other.start())
	for n := min(l.end(), other.end()); n > oldest; n-- {
		if l[n-1].salt() == other[n-1].salt() {
			return n, true
		}
	}
	return 0, false
}

// settled is how far a log knows that it is committed when it is opened: to where its last
// commit begins.
func (l *entries) settled() uint8 {
	n, start := l.end(), l.start()
	for n > start {
		n--
		if !l[n].continues() {
			break
		}
	}
	return n
}

// member is a node: its log, and what it knows.
type member struct {
	log       entries
	volume    uint8
	committed uint8 // so far it knows its log as committed
	epoch     uint8 // of the newest record that it saw
	heard     uint8 // a newer one that a leader named; 0 = none
	stint     stint
}

// stint is what a leader keeps while it leads.
type stint struct {
	leads     bool
	undecided bool           // as in Lead
	salt      uint8          // of its segment; 0 = it appended nothing yet
	began     uint8          // where its log ended at first
	unsynced  uint8          // records at the end of its log whose fsync is running
	retracted uint8          // records whose fsync failed, as bits
	pending   uint8          // volumes whose taking-in is proposed
	confirmed [volumes]uint8 // the end that a volume told, + 1
}

// request is what a leader has a copy do, if that stands where the leader thinks.
type request struct {
	epoch, node, volume uint8
	at                  place
	cut                 bool // back to to
	drop                bool // all, and go on at to
	to                  uint8
	add                 entries
	committed           uint8
}

// proposal is a change of the newest record that may still be applied.
type proposal struct {
	set      uint16 // its number
	by       uint8  // 1 + the node
	handOver bool
}

// world is one state of everything.
type world struct {
	members   [nodes]member
	sets      [epochsMax]uint16 // the record at each epoch, by its number
	newest    uint8             // epoch
	flight    [flightMax]proposal
	late      [lateMax]request
	committed entries // what ever was: no part of the protocol, but its judge
	consumed  uint8   // so many may be gone
	denied    uint8   // records that a duplicate lookup reported as not stored, as bits

	records, crashes, wipes, changes, failedSyncs uint8 // that happened
}

// known is a replica set, its volumes as bits, and the nodes that are copied to.
type known struct {
	model.ReplicaSet
	inSync, eligible, copies uint8
}

var names = [nodes]string{"a", "b", "c"}

func volumeOf(number uint8) model.Volume {
	return model.Volume{Node: names[number%nodes], Instance: model.ID{1 + number/nodes}}
}

func numberOf(v model.Volume) uint8 { return v.Node[0] - 'a' + nodes*(v.Instance[0]-1) }

func bitsOf(vs []model.Volume) (bits uint8) {
	for _, v := range vs {
		bits |= 1 << numberOf(v)
	}
	return bits
}

func volumesOf(bits uint8) (vs []model.Volume) {
	for v := range uint8(volumes) {
		if bits>>v&1 != 0 {
			vs = append(vs, volumeOf(v))
		}
	}
	return vs
}

// tidy drops what can no longer matter, and counts epochs from the oldest that does, so that
// equal situations are equal states.
func (w *world) tidy() {
	oldest := w.newest
	for i := range w.members {
		oldest = min(oldest, w.members[i].epoch)
	}
	by := oldest - 1
	for i := range w.late {
		r := &w.late[i]
		if r.epoch == 0 {
			continue
		}
		if m := &w.members[r.node]; r.volume != m.volume || r.epoch < max(m.epoch, m.heard) {
			*r = request{}
			continue
		}
		r.epoch -= by
	}
	if by == 0 {
		return
	}
	copy(w.sets[1:], w.sets[oldest:w.newest+1])
	w.newest -= by
	clear(w.sets[w.newest+1:])
	for i := range w.members {
		m := &w.members[i]
		m.epoch -= by
		m.heard -= min(m.heard, by)
	}
}

// judge says what is wrong in a state.
func (m *machine) judge(w *world) string {
	end := w.committed.end()
	set := &m.sets[w.sets[w.newest]]
	if slices.ContainsFunc(w.committed[:end], func(e entry) bool { return w.denied&e.bit() != 0 }) {
		return "a record is committed that a lookup reported as not stored"
	}
	kept := false
	for i := range w.members {
		n := &w.members[i]
		has := w.holds(n, end)
		kept = kept || has
		switch {
		case !has && (set.inSync|set.eligible)>>n.volume&1 != 0:
			return "who may lead next lacks what is committed"
		case n.committed > end || !w.holds(n, n.committed):
			return "a node takes for committed what is not"
		}
	}
	if !kept && int(w.wipes) < m.mins[0] {
		return "what was committed is lost"
	}
	return ""
}

// holds reports whether a node has what was committed up to an offset, and was not consumed.
func (w *world) holds(n *member, end uint8) bool {
	from := min(w.consumed, end)
	return end <= n.log.end() && slices.Equal(n.log[from:end], w.committed[from:end])
}
