//go:build !race

package replica

import (
	"slices"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/replicaset"
)

// see has a node see the record of an epoch.
func (m *machine) see(w *world, n *member, epoch uint8) {
	goesOn := n.stint.leads && (epoch == n.epoch+1 || m.jumps)
	n.epoch = epoch
	if n.heard <= epoch {
		n.heard = 0
	}
	switch {
	case n.heard != 0 || !m.ledBy(&m.sets[w.sets[epoch]].ReplicaSet, volumeOf(n.volume)):
		m.endStint(n)
	case goesOn:
		n.stint.pending, n.stint.undecided = 0, false
	default:
		m.endStint(n)
		n.stint.leads, n.stint.began = true, n.log.end()
	}
}

func (m *machine) endStint(n *member) {
	old := n.stint.confirmed
	n.stint = stint{}
	if m.oldAnswers {
		n.stint.confirmed = old
	}
}

// leadOf is what the leader n decides from.
func (m *machine) leadOf(w *world, n *member, least int) *replicaset.Lead {
	l := &m.lead
	m.at = n
	l.Set, l.Self, l.MinInSync = &m.sets[w.sets[n.epoch]].ReplicaSet, volumeOf(n.volume), least
	l.End, l.Began, l.Committed = int64(n.log.end()), int64(n.stint.began), int64(n.committed)
	if !m.countsUnsynced {
		l.End -= int64(n.stint.unsynced)
	}
	l.Pending, l.Undecided = volumesOf(n.stint.pending), n.stint.undecided
	return l
}

// append has a leader append a commit of one record or two.
func (m *machine) append(w *world, i int) {
	t := *w
	n := &t.members[i]
	end := n.log.end()
	if n.committed < end && !m.eager || !m.leadOf(w, n, m.mins[0]).Commits() {
		return
	}
	for count := uint8(0); count < 2 && end+count < logMax && t.records < m.records; count++ {
		t.records++
		switch {
		case n.stint.salt != 0:
		case m.oldSegment && end > 0:
			n.stint.salt = n.log[end-1].salt()
		default:
			n.stint.salt = t.records
		}
		n.log[end+count] = entryOf(n.stint.salt, t.records, count > 0)
		if m.failedSyncs > 0 {
			n.stint.unsynced = count + 1
		}
		u := t
		m.emit(&u, "", appends, i, int(count+1))
	}
}

// sync ends a leader's fsync. If it fails, the leader drops the records, which followers may have.
func (m *machine) sync(w *world, i int) {
	unsynced := w.members[i].stint.unsynced
	if unsynced == 0 {
		return
	}
	t := *w
	n := &t.members[i]
	n.stint.unsynced = 0
	u := t
	m.emit(&u, "", syncs, i, int(unsynced))
	if t.failedSyncs == m.failedSyncs {
		return
	}
	t.failedSyncs++
	end := n.log.end()
	for o := end - unsynced; o < end; o++ {
		n.stint.retracted |= n.log[o].bit()
		n.log[o] = 0
	}
	if !m.reusesSegment {
		n.stint.salt = 0
	}
	if !m.keepsConfirmations {
		clear(n.stint.confirmed[:])
	}
	m.emit(&t, "", failsSync, i, int(unsynced))
}

// lookUp has a leader report the records whose fsync failed as not stored, once no follower that
// is in sync, or proposed to be, can have them.
func (m *machine) lookUp(w *world, i int) {
	n := &w.members[i]
	if n.stint.retracted&^w.denied == 0 || n.committed < n.log.end() || !m.leadOf(w, n, m.mins[0]).Commits() {
		return
	}
	for _, v := range volumesOf((m.sets[w.sets[n.epoch]].inSync | n.stint.pending) &^ (1 << n.volume)) {
		if n.stint.confirmed[numberOf(v)] == 0 && !m.looksUpAtOnce {
			return
		}
	}
	t := *w
	t.denied |= n.stint.retracted
	m.emit(&t, "", looksUp, i, int(n.stint.retracted))
}

func (m *machine) commit(w *world, i int) {
	n := &w.members[i]
	for _, least := range m.mins {
		to := uint8(m.commitTo(m.leadOf(w, n, least)))
		if to <= n.committed {
			continue
		}
		t, bad := *w, ""
		for o := n.committed; o < to; o++ {
			if t.committed[o] != 0 && t.committed[o] != n.log[o] {
				bad = "an offset is committed with two contents"
			}
			t.committed[o] = n.log[o]
		}
		t.members[i].committed = to
		m.emit(&t, bad, commits, i, int(to))
		return
	}
}

// wants is what a leader wants of a copy next: to cut what the leader does not have, or to take up
// to rest records from an offset.
func (n *member) wants(f int, o *member) (r request, from, rest uint8) {
	r = request{epoch: n.epoch, node: uint8(f), volume: o.volume, at: o.log.place(), committed: n.committed}
	from, ok := n.log.common(&o.log)
	start, theirs := n.log.start(), o.log.start()
	switch end := r.at.end; {
	case ok && from < end:
		r.cut, r.to = true, from
	case ok, theirs == end && start <= end:
		return r, end, max(n.log.end(), end) - end
	case max(start, theirs) < end:
		r.cut, r.to = true, max(start, theirs)
	default:
		r.drop, r.to = true, start
	}
	return r, 0, 0
}

// copy has a copy f do what the leader i wants next. The answer may be lost, and the request may
// come late and again.
func (m *machine) copy(w *world, i, f int) {
	r, from, rest := w.members[i].wants(f, &w.members[f])
	for count := min(1, rest); count <= rest; count++ {
		copy(r.add[:], w.members[i].log[from:from+count])
		t := *w
		ok, bad := m.take(&t.members[f], &r)
		for k, old := range t.late { // a copy refuses all that was overtaken; that matters of cuts, and of records whose fsync fails
			if (old.cut || m.failedSyncs > 0 && !m.lateAppends) && old.node == r.node && old.epoch == r.epoch && !m.unordered {
				t.late[k] = request{}
			}
		}
		if u := t; u != *w || bad != "" {
			m.emit(&u, bad, takesUnheard, f, i)
		}
		if !ok {
			return
		}
		m.confirm(&t.members[i], r.volume, t.members[f].log.end())
		if t != *w {
			m.emit(&t, "", takes, f, i)
		}
		for k := range m.late {
			if w.late[k].epoch == 0 {
				t := *w
				t.late[k] = r
				m.emit(&t, "", delays, i, f)
				break
			}
		}
	}
}

// adopt has a leader i that has appended nothing take the next record of a copy f whose log goes on behind its own.
func (m *machine) adopt(w *world, i, f int) {
	n, o := &w.members[i], &w.members[f]
	r, _, _ := n.wants(f, o)
	if set := &m.sets[w.sets[n.epoch]]; n.stint.retracted != 0 || w.failedSyncs > 0 && (set.inSync|set.eligible)>>o.volume&1 == 0 {
		return // a lookup may have reported the record as not stored
	}
	if end := n.log.end(); n.stint.salt == 0 && r.cut && r.to == end && o.log[end] != gone {
		t := *w
		t.members[i].log[end], t.members[i].stint.began = o.log[end], end+1
		m.emit(&t, "", adopts, i, f)
	}
}

// take has a copy do what a request says; false if it refuses.
func (m *machine) take(n *member, r *request) (ok bool, bad string) {
	if r.volume != n.volume && !m.hosts || r.epoch < max(n.epoch, n.heard) && !m.oldLeaders {
		return false, ""
	}
	if r.epoch > max(n.epoch, n.heard) {
		n.heard = r.epoch
		m.endStint(n)
	}
	ok = n.log.place() == r.at || m.anyPlace
	switch {
	case !ok:
	case r.drop:
		for o := range r.to {
			n.log[o] = gone
		}
		n.committed = max(n.committed, r.to)
	case r.cut && r.to < n.committed:
		return false, "a copy is to cut what it knows as committed"
	case r.cut && !m.neverCut:
		clear(n.log[r.to:])
	}
	if ok {
		copy(n.log[n.log.end():], r.add[:r.add.end()])
	}
	if ok || m.marksAnyhow {
		n.committed = max(n.committed, min(r.committed, n.log.end()))
	}
	return ok, bad
}

// confirm has a leader hear how far a volume's log is.
func (m *machine) confirm(n *member, volume, end uint8) {
	for v := range uint8(volumes) {
		if v == volume || m.hosts && v%nodes == volume%nodes {
			n.stint.confirmed[v] = max(n.stint.confirmed[v], end+1)
		}
	}
}

// propose is what the leader wants changed, whomever it takes for silent; or it is to stop, and
// hands over to anyone in sync.
func (m *machine) propose(w *world, i int) {
	n := &w.members[i]
	set := &m.sets[w.sets[n.epoch]]
	if n.epoch != w.newest {
		return // it would come too late
	}
	if n.stint.undecided && m.resumes {
		t := *w
		t.members[i].stint.undecided = false
		m.emit(&t, "", sees, i, 0)
	}
	var there []model.Volume
	for f := range w.members {
		if f != i {
			there = append(there, volumeOf(w.members[f].volume))
		}
	}
	for _, m.silent = range m.silences(w, i, set.inSync, bitsOf(there)) {
		for _, least := range m.mins {
			s, ok := m.decisions.next(m.leadOf(w, n, least), there)
			switch {
			case ok && s.Leader != set.Leader:
				m.fly(*w, proposal{m.number(s), uint8(i + 1), true}, handsOver)
			case ok:
				m.fly(*w, proposal{m.number(s), uint8(i + 1), false}, proposes)
			}
		}
	}
	for _, v := range set.InSync {
		if numberOf(v) != n.volume && !n.stint.undecided {
			s := set.ReplicaSet
			s.Leader = v.Node
			m.fly(*w, proposal{m.number(s), uint8(i + 1), true}, stops)
		}
	}
}

// silences are the volumes that a leader i may take for silent: one in sync at a time, or none. In
// trouble it takes for silent who is.
func (m *machine) silences(w *world, i int, inSync, there uint8) []uint8 {
	out := []uint8{0}
	for _, v := range volumesOf((inSync | there) &^ (1 << w.members[i].volume)) {
		switch n := numberOf(v); {
		case m.trouble == nil:
			if inSync>>n&1 != 0 {
				out = append(out, 1<<n)
			}
		case w.members[n%nodes].volume != n || !m.trouble.reaches(i, int(n%nodes)):
			out[0] |= 1 << n
		}
	}
	return out
}

// fly has a proposal on its way.
func (m *machine) fly(w world, p proposal, d deed) {
	s := &w.members[p.by-1].stint
	was := *s
	s.pending |= m.sets[p.set].inSync &^ m.sets[w.sets[w.newest]].inSync
	s.undecided = s.undecided || p.handOver
	k := slices.IndexFunc(w.flight[:], func(o proposal) bool { return o == p || o.set == 0 })
	if k >= 0 && (w.flight[k] != p || *s != was) {
		w.flight[k] = p
		m.emit(&w, "", d, int(p.by-1), int(m.sets[p.set].Leader[0]-'a'))
	}
}
