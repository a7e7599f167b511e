//go:build !race

package replica

import (
	"slices"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/replicaset"
)

// setup is where a search begins, and how much may happen in it.
type setup struct {
	inSync, wish string   // members, the leader first
	wishes       []string // that the wish may become
	mins         []int    // min_in_sync; of more than one, every decision is made with any

	records, consumed, crashes, wipes, late, changes uint8

	failedSyncs uint8 // above 0, a leader's fsync is a step of its own, and so many fail
}

// machine makes the steps.
type machine struct {
	setup
	decisions
	mistakes
	sets    []known // 0 is none
	numbers map[setKey]uint16
	after   map[takeover]uint16 // the set that a takeover makes
	steps   []step

	lead   replicaset.Lead // of the node at
	at     *member
	silent uint8 // volumes, to it

	trouble *trouble // nil while anything may fail
}

type takeover struct {
	set           uint16
	least, answer uint8
}

type setKey struct {
	leader           byte
	inSync, eligible uint8
	wish             [nodes]byte
}

// deed is what happens in a step.
type deed uint8

const (
	appends deed = iota
	syncs
	failsSync
	looksUp
	commits
	takes
	takesUnheard
	adopts
	delays
	takesLate
	proposes
	handsOver
	stops
	applies
	takesOver
	rewishes
	givesUp
	sees
	restarts
	goesBlank
)

// step is a state that follows another: who does what with whom, and what is wrong with it.
type step struct {
	world
	deed deed
	a, b uint8
	bad  string
}

func newMachine(s setup) *machine {
	m := &machine{setup: s, decisions: shipped(), numbers: map[setKey]uint16{}, sets: make([]known, 1), after: map[takeover]uint16{}}
	m.lead.Confirmed = func(v model.Volume) int64 { return int64(m.at.stint.confirmed[numberOf(v)]) - 1 }
	m.lead.TimedOut = func(v model.Volume) bool { return m.silent>>numberOf(v)&1 != 0 }
	return m
}

func idsOf(members string) (ids []string) {
	for _, c := range members {
		ids = append(ids, string(c))
	}
	return ids
}

func (m *machine) first() world {
	var w world
	set := model.ReplicaSet{Leader: m.inSync[:1], Replicas: idsOf(m.wish)}
	for _, c := range m.inSync {
		set.InSync = append(set.InSync, volumeOf(uint8(c-'a')))
	}
	w.newest, w.sets[1] = 1, m.number(set)
	for i := range w.members {
		w.members[i].volume = uint8(i)
		m.see(&w, &w.members[i], 1)
	}
	return w
}

// number is the one that a set is kept under.
func (m *machine) number(s model.ReplicaSet) uint16 {
	key := setKey{leader: s.Leader[0], inSync: bitsOf(s.InSync), eligible: bitsOf(s.Eligible)}
	for i, id := range s.Replicas {
		key.wish[i] = id[0]
	}
	n, ok := m.numbers[key]
	if !ok {
		n = uint16(len(m.sets))
		s.Epoch, s.InSync, s.Eligible = 0, volumesOf(key.inSync), volumesOf(key.eligible)
		copies := key.inSync | key.inSync>>nodes
		for _, id := range s.Replicas {
			copies |= 1 << (id[0] - 'a')
		}
		m.numbers[key], m.sets = n, append(m.sets, known{s, key.inSync, key.eligible, copies})
	}
	return n
}

func (m *machine) emit(w *world, bad string, d deed, a, b int) {
	w.tidy()
	if bad == "" {
		bad = m.judge(w)
	}
	m.steps = append(m.steps, step{*w, d, uint8(a), uint8(b), bad})
}

// next is every step that w allows; they are good until it is asked again.
func (m *machine) next(w *world) []step {
	m.steps = m.steps[:0]
	for i := range w.members {
		if w.members[i].stint.leads {
			m.append(w, i)
			m.sync(w, i)
			m.lookUp(w, i)
			m.commit(w, i)
			for f := range w.members {
				if set := &m.sets[w.sets[w.members[i].epoch]]; f != i && set.copies>>f&1 != 0 {
					m.copy(w, i, f)
					m.adopt(w, i, f)
				}
			}
			m.propose(w, i)
		}
		for e := w.members[i].epoch + 1; e <= w.newest; e++ {
			t := *w
			m.see(&t, &t.members[i], e)
			m.emit(&t, "", sees, i, int(e-w.members[i].epoch))
		}
		if start := w.members[i].log.start(); start < min(m.consumed, w.members[i].committed) {
			t := *w
			t.members[i].log[start] = gone
			t.consumed = max(t.consumed, start+1)
			m.emit(&t, "", givesUp, i, int(start))
		}
		m.fail(w, i)
	}
	for i, r := range w.late {
		t := *w
		if r.epoch == 0 {
			continue
		}
		if _, bad := m.take(&t.members[r.node], &r); t != *w || bad != "" {
			m.emit(&t, bad, takesLate, int(r.node), i)
		}
	}
	if w.newest < epochsMax-1 {
		m.change(w)
	}
	return m.steps
}

// change applies what is proposed, has another take over, and has copies wished elsewhere.
func (m *machine) change(w *world) {
	for _, p := range w.flight {
		if p.set == 0 {
			continue
		}
		bad := ""
		if s := &w.members[p.by-1].stint; p.handOver && s.leads && !s.undecided {
			bad = "who handed the lead over serves"
		}
		m.apply(*w, p.set, bad, applies, int(p.by-1))
	}
	var done []uint16
	for _, least := range m.mins {
		for answer := range uint8(1 << nodes) {
			if n := m.takenOver(w, uint8(least), answer); n != 0 && !slices.Contains(done, n) {
				done = append(done, n)
				m.apply(*w, n, "", takesOver, int(m.sets[n].Leader[0]-'a'))
			}
		}
	}
	if w.changes < m.changes {
		for _, wish := range m.wishes {
			t, s := *w, m.sets[w.sets[w.newest]].ReplicaSet
			t.changes++
			s.Replicas = idsOf(wish)
			m.apply(t, m.number(s), "", rewishes, 0)
		}
	}
}

// takenOver is the newest set after a takeover, when so many nodes answer; 0 = there is none.
func (m *machine) takenOver(w *world, least, answer uint8) uint16 {
	there := uint8(0) // volumes
	for i := range w.members {
		there |= answer >> i & 1 << w.members[i].volume
	}
	if m.hosts {
		there |= there>>nodes | there<<nodes
	}
	key := takeover{w.sets[w.newest], least, there}
	n, ok := m.after[key]
	if !ok {
		s, ok := m.takeOver(m.sets[key.set].ReplicaSet, int(least), func(v model.Volume) bool { return there>>numberOf(v)&1 != 0 })
		if ok {
			n = m.number(s)
		}
		m.after[key] = n
	}
	return n
}

func (m *machine) apply(w world, set uint16, bad string, d deed, a int) {
	w.newest++
	w.sets[w.newest] = set
	if !m.anyEpoch {
		w.flight = [flightMax]proposal{}
	}
	m.emit(&w, bad, d, a, 0)
}

// fail has a node start again: with its log, or with a blank volume. What a leader appended may be
// on its way before it is synced, and is lost then.
func (m *machine) fail(w *world, i int) {
	n := w.members[i]
	end := n.log.end()
	synced := end
	if n.stint.leads {
		synced = min(max(n.committed, n.stint.began), end-n.stint.unsynced)
	}
	for ; w.crashes < m.crashes && synced <= end; synced++ {
		t := *w
		t.crashes++
		n := &t.members[i]
		clear(n.log[synced:])
		n.committed, n.heard, n.stint = n.log.settled(), 0, stint{}
		if !m.staleStart {
			n.epoch = t.newest
		}
		m.see(&t, n, n.epoch)
		n.stint.undecided = n.stint.leads
		m.emit(&t, "", restarts, i, int(synced))
	}
	if w.wipes < m.wipes && n.volume < nodes {
		t := *w
		t.wipes++
		t.members[i] = member{volume: uint8(i + nodes)}
		m.see(&t, &t.members[i], t.newest)
		m.emit(&t, "", goesBlank, i, 0)
	}
}
