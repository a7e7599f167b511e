package controller

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/catalog"
	"github.com/narad-mq/narad/internal/cluster/replicaset"
)

// present are the members that answer, by id, and the volume of each.
type present map[string]model.ID

func (p present) answers(v model.Volume) bool {
	volume, ok := p[v.Node]
	return ok && volume == v.Instance
}

// leads reports whether a partition's owner answers, with the volume that its record has.
func (p present) leads(owner string, s *model.ReplicaSet) bool {
	if s == nil {
		_, ok := p[owner]
		return ok
	}
	volume, _ := model.VolumeOf(s.InSync, owner)
	return p.answers(volume)
}

// exchanged reports whether a volume is gone for good: its member answers with another one.
func (p present) exchanged(v model.Volume) bool {
	volume, ok := p[v.Node]
	return ok && volume != v.Instance
}

// count is how many of some members answer.
func (p present) count(ids []string) (n int) {
	for _, id := range ids {
		if _, ok := p[id]; ok {
			n++
		}
	}
	return n
}

// noneLeft reports whether a partition's only volume is gone for good. Of several some may have been
// put back from backups, or have fallen behind: which to go on from is for an operator to say (RS-15).
func (p present) noneLeft(s *model.ReplicaSet) bool {
	return len(s.Replicas) == 1 && s.Settled() && p.exchanged(s.InSync[0])
}

// empty is a set that begins anew on the volume that its leader has now, with whatever is there.
func (p present) empty(s model.ReplicaSet) model.ReplicaSet {
	s.InSync, s.Eligible, s.Recovered, s.Used = []model.Volume{{Node: s.Leader, Instance: p[s.Leader]}}, nil, s.Epoch+1, false
	return s
}

// watched is what a term knows of the leaders of partitions. While neither who answers nor
// any record changes, a look costs nothing per partition (RS-16).
type watched struct {
	heard   map[string]hearing // by member id
	present present            // as of the last scan
	version uint64             // of the records that were scanned
	moving  int                // how many of them were not settled
	again   bool               // the last scan left something undone
	due     time.Duration      // when a shortage has lasted long enough; 0 = there is none
	short   map[model.PartitionKey]shortage
	lacks   map[model.PartitionKey]lack
	sick    map[model.PartitionKey]bool // those that lasted; true until the planner has seen to them
	told    map[string]bool             // silent members whose partitions' new leaders were logged
}

// shortage is a leader that answers and has too few copies in sync, while another that may
// lead answers too. Each successor gets twice the time: copies that reach nobody would else
// pass the lead around faster than any of them could take others in.
type shortage struct {
	leader string
	until  time.Duration
	wait   time.Duration
}

// takeover is a change that gives a partition another leader.
type takeover struct {
	change catalog.ReplicaChange
	from   string // who led it
	silent bool   // and does not answer, or has another volume
	stays  bool   // who leads; other copies are gone with their volumes, of which it need not know
	empty  bool   // every copy is gone with its volume
}

// failOver gives partitions another leader whose own fell silent (RS-7).
func (c *Controller) failOver(ctx context.Context) {
	w := &c.term.watched
	version := c.store.Version(catalog.DomainTopics) // not the assignments alone: min_in_sync is the topic's
	now := c.listen()
	if !w.again && version == w.version && maps.Equal(now, w.present) && (w.due == 0 || c.term.ran < w.due) {
		return
	}
	w.version, w.present = version, now
	for id := range w.told {
		if _, ok := now[id]; ok {
			delete(w.told, id)
		}
	}
	ctx, cancel := context.WithTimeout(ctx, passTimeout)
	defer cancel()
	found, waiting, sure := c.findHeirs(ctx)
	w.again = len(found) == takeoversMax || !sure
	if len(found) == 0 {
		return
	}
	var done []takeover
	for batch := range slices.Chunk(found, catalog.ReplicaChangesMax) {
		entry := catalog.ChangeReplicas{}
		for _, t := range batch {
			entry.Changes = append(entry.Changes, t.change)
		}
		if err := c.store.Propose(ctx, entry); err != nil {
			w.again = true // also after a conflict: the records are read anew
			c.log.Debug("controller: takeovers were refused", "partitions", len(batch), "err", err)
			if errors.Is(err, model.ErrUnavailable) {
				break
			}
			continue
		}
		done = append(done, slices.DeleteFunc(batch, func(t takeover) bool { return t.stays || !c.leads(&t.change) })...)
	}
	c.metrics.failovers.Add(float64(len(done)))
	c.reportTakeovers(done, waiting)
}

// listen notes who answers this leader's heartbeats of Raft. Silence is counted as that of
// member records is: in this loop's own time, from the beginning of the term at the earliest (but see silentBefore).
// While most voters are silent it is this node that is cut off, and all is as it was.
func (c *Controller) listen() present {
	r := c.term
	members := c.store.Members()
	now := make(present, len(members))
	heard := make(map[string]hearing, len(members))
	for i := range members {
		m := &members[i]
		at := c.store.LastAnswer(m.ID)
		h, ok := r.watched.heard[m.ID]
		if !ok {
			h = hearing{at: at, since: r.ran, moved: r.ran}
		} else if !h.at.Equal(at) {
			h.at, h.since = at, r.ran-min(max(r.looked.Sub(at), 0), watchEvery)
		}
		if !ok && at.IsZero() {
			h.since -= c.silentBefore(m.ID)
		}
		if h.stands = c.store.Stands(m.ID); !h.stands {
			h.moved = r.ran
		}
		heard[m.ID] = h
		// One that is marked dead answers Raft, and nothing that messages need.
		if m.ID == c.self || r.ran-h.since < failoverAfter && m.Status == model.MemberAlive {
			now[m.ID] = m.Instance
		}
	}
	r.watched.heard = heard
	voters, answering := 0, 0
	for _, s := range c.store.Servers() {
		if s.Voter {
			voters++
			if _, ok := now[s.ID]; ok {
				answering++
			}
		}
	}
	if answering <= voters/2 {
		return r.watched.present
	}
	maps.DeleteFunc(now, func(id string, _ model.ID) bool { return heard[id].stands }) // they are heard, and serve nothing
	return now
}

// silentBefore is how much of a member's silence lies before the loop's first look. Only of the former
// leader is that known, and its partitions would else wait for the election and failoverAfter on top. Others
// may have heard it longer than this node: it is not replaced before it has stopped serving (RS-8).
func (c *Controller) silentBefore(id string) time.Duration {
	former, unheard, unheardByAll := c.store.Predecessor()
	if id != former {
		return 0
	}
	return min(unheard, unheardByAll+failoverAfter-replicaset.LeadMax)
}

// findLost are the partitions whose leader has to be replaced and can be, up to takeoversMax;
// and how many wait for each silent member, since no other copy may lead.
func (c *Controller) findLost(mayLead func(model.Volume) bool) (found []takeover, waiting map[string]int) {
	r := c.term
	w := &r.watched
	before, lacked := w.short, w.lacks
	w.short, w.lacks, w.due = map[model.PartitionKey]shortage{}, map[model.PartitionKey]lack{}, 0
	waiting = map[string]int{}
	var n tally
	c.store.Range(func(v *model.TopicView) bool {
		for p, owner := range v.Owners {
			s := v.SetOf(p)
			silent := !w.present.leads(owner, s)
			n.add(v, s, owner != "" && silent)
			if s == nil {
				continue
			}
			if !silent && slices.ContainsFunc(s.InSync, w.present.exchanged) {
				set := s.WithInSync(slices.DeleteFunc(slices.Clone(s.InSync), w.present.exchanged), v.MinCopiesOf(s))
				change := catalog.ReplicaChange{Topic: v.Name, ID: v.ID, Partition: p, Epoch: s.Epoch, Set: set}
				found = append(found, takeover{change: change, from: s.Leader, stays: true})
				continue
			}
			if !silent && (len(s.InSync) >= v.MinCopiesOf(s) || w.present.count(s.Replicas) < v.MinCopiesOf(s)) {
				continue // it does well, or another could do no better
			}
			if !silent {
				c.noteSick(model.PartitionKey{Topic: v.Name, Partition: p}, lacked)
			}
			next, ok := replicaset.TakeOver(*s, v.MinCopiesOf(s), mayLead)
			switch key := (model.PartitionKey{Topic: v.Name, Partition: p}); {
			case !ok && silent && w.present.noneLeft(s) && mayLead(model.Volume{Node: s.Leader, Instance: w.present[s.Leader]}):
				change := catalog.ReplicaChange{Topic: v.Name, ID: v.ID, Partition: p, Epoch: s.Epoch, Set: w.present.empty(*s)}
				found = append(found, takeover{change: change, from: s.Leader, empty: true})
			case !ok && silent:
				waiting[s.Leader]++
			case ok && (silent || w.lasts(before, key, s.Leader, r.ran)):
				change := catalog.ReplicaChange{Topic: v.Name, ID: v.ID, Partition: p, Epoch: s.Epoch, Set: next}
				found = append(found, takeover{change: change, from: s.Leader, silent: silent})
			}
		}
		return len(found) < takeoversMax
	})
	maps.DeleteFunc(w.sick, func(key model.PartitionKey, _ bool) bool { _, lasts := w.lacks[key]; return !lasts })
	c.metrics.set(n)
	w.moving = n.moving
	return found[:min(len(found), takeoversMax)], waiting
}

// lack is a partition that commits nothing although enough members answer that should have copies.
type lack struct {
	until, wait time.Duration
}

// noteSick notes such a partition: a disk may refuse a copy, or be full. Once that has lasted the
// planner takes other members. Each time they get twice as long, for there may be much to copy.
func (c *Controller) noteSick(key model.PartitionKey, before map[model.PartitionKey]lack) {
	w := &c.term.watched
	l, ok := before[key]
	if !ok {
		l = lack{c.term.ran + sickAfter, sickAfter}
	}
	if c.term.ran >= l.until {
		l.wait *= 2
		l.until = c.term.ran + l.wait
		w.sick[key], c.term.planned.done = true, false
	}
	w.lacks[key] = l
	w.dueAt(l.until)
}

// seenTo gives those who are to have copies now their time.
func (w *watched) seenTo(wishes []wish, now time.Duration) {
	for i := range wishes {
		key := model.PartitionKey{Topic: wishes[i].view.Name, Partition: wishes[i].index}
		if l, ok := w.lacks[key]; ok && w.sick[key] {
			l.until = now + l.wait
			w.lacks[key], w.sick[key] = l, false
		}
	}
}

// dueAt has the partitions looked at again no later than at.
func (w *watched) dueAt(at time.Duration) {
	if w.due == 0 || at < w.due {
		w.due = at
	}
}

// lasts notes a shortage, and reports whether it has lasted long enough.
func (w *watched) lasts(before map[model.PartitionKey]shortage, key model.PartitionKey, leader string, now time.Duration) bool {
	s, ok := before[key]
	switch {
	case !ok:
		s = shortage{leader: leader, until: now + failoverAfter, wait: failoverAfter}
	case s.leader != leader:
		wait := min(2*s.wait, shortageMax)
		s = shortage{leader: leader, until: now + wait, wait: wait}
	}
	w.short[key] = s
	if now >= s.until {
		return true
	}
	w.dueAt(s.until)
	return false
}

// leads reports whether a change that was proposed took effect: others of the same entry may
// have, and this one come too late.
func (c *Controller) leads(change *catalog.ReplicaChange) bool {
	v, ok := c.store.Topic(change.Topic)
	if !ok {
		return false
	}
	s := v.SetOf(change.Partition)
	return s != nil && s.Epoch > change.Epoch && s.Leader == change.Set.Leader
}

// reportTakeovers writes a line per member that lost the lead, once while it is silent.
func (c *Controller) reportTakeovers(done []takeover, waiting map[string]int) {
	silent, short := map[string]int{}, map[string]int{}
	for _, t := range done {
		if t.empty {
			continue // told below
		}
		if t.silent {
			silent[t.from]++
		} else {
			short[t.from]++
		}
	}
	for _, t := range done {
		if t.empty {
			c.log.Error("controller: every copy of a partition is gone with its volume; it goes on with what its member has now",
				"component", "audit", "topic", t.change.Topic, "partition", t.change.Partition, "member", t.change.Set.Leader)
		}
	}
	told := c.term.watched.told
	for _, id := range slices.Sorted(maps.Keys(silent)) {
		if !told[id] {
			c.log.Warn("controller: a member fell silent, and others lead its partitions", "member", id, "partitions", silent[id], "waiting", waiting[id],
				"metadata_stands_still", c.term.watched.heard[id].stands)
		}
		told[id] = true
	}
	for _, id := range slices.Sorted(maps.Keys(short)) {
		c.log.Warn("controller: a member had too few copies in sync, and others lead its partitions", "member", id, "partitions", short[id])
	}
}
