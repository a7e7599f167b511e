package ingress

import (
	"math"
	"slices"
	"time"

	"github.com/narad-mq/narad/internal/queue/commit"
)

// scheduler decides what happens to every record between the checkpoint and the
// frontier. It does no I/O, starts nothing and never looks at a clock: the
// dispatcher feeds it records, results and the time, and asks what to do next.
// One goroutine owns it, so it has no locks.
type scheduler struct {
	dir       Directory
	placement commit.Placement
	node      string      // this node
	origin    uint64      // of the records that this process accepted
	draining  func() bool // see Options.Draining
	topics    map[string]*topicState
	owners    []*owner // the WAL's pseudo-owner, then the nodes that commits went to
	waiting   dueHeap  // destinations that wait for a retry time
	track     *tracker
	confirm   *confirmations
	report    *reporter
	waits     *commitWaiters
	bounds    bounds
	progress  progress // since the dispatcher last told the admission
	ownFrom   uint64   // first seq that this process accepted
	load      load
	reappend  reappendState
	survey    survey
	rest      []item    // records of any destination that did not fit into a WAL task
	unread    []item    // records that could not be read from the WAL
	retryAt   time.Time // when they are tried again
}

// load is the dispatcher's current use of memory and slots.
type load struct {
	records   int       // in memory, hung commits aside
	bytes     int64     // in memory, hung commits included
	reread    int64     // bytes of records read back for their partitions; records and bytes leave them out
	throttled bool      // producers wait for admission
	slots     int       // tasks in flight, not counting hung ones
	tasks     []*task   // under way, hung ones included
	next      time.Time // earliest time at which a commit counts as hung; zero = none
	free      []buffers // of finished tasks, for reuse
	ahead     bool      // the records at the frontier are being read
}

func newScheduler(dir Directory, where commit.Placement, node string, first uint64, report *reporter, waits *commitWaiters) *scheduler {
	return &scheduler{
		dir: dir, placement: where, node: node, topics: map[string]*topicState{},
		owners: []*owner{{node: walNode}},
		track:  newTracker(first), confirm: newConfirmations(), report: report, waits: waits,
		reappend: reappendState{every: reappendEvery}, bounds: newBounds(math.MaxInt64),
	}
}

// topic returns the state of a topic name, with an up-to-date view.
func (s *scheduler) topic(name string) *topicState {
	t := s.topics[name]
	if t == nil {
		t = &topicState{name: name, destinations: map[int32]*destination{}, version: s.dir.TopicsVersion()}
		t.view, _ = s.dir.Topic(name)
		s.topics[name] = t
		return t
	}
	s.refresh(t)
	return t
}

// refresh re-reads the topic's view when any topic changed. The version is read
// first, so that a change between the two reads is seen next time.
func (s *scheduler) refresh(t *topicState) {
	if v := s.dir.TopicsVersion(); v != t.version {
		t.version = v
		t.view, _ = s.dir.Topic(t.name)
	}
}

func (s *scheduler) destination(t *topicState, partition int32) *destination {
	d := t.destinations[partition]
	if d == nil {
		d = &destination{topic: t, partition: partition}
		t.destinations[partition] = d
		s.survey.destinations++
	}
	return d
}

// ownerOf returns the state of a node, and creates it if needed.
func (s *scheduler) ownerOf(node string) *owner {
	if i := slices.IndexFunc(s.owners, func(o *owner) bool { return o.node == node }); i >= 0 {
		return s.owners[i]
	}
	o := &owner{node: node, local: node == s.node, all: &s.owners}
	s.owners = append(s.owners, o)
	return o
}

// room reports whether the dispatcher may pick up another record.
func (s *scheduler) room() bool {
	return s.load.records < heldMax(s.survey.destinations) && s.survey.runs < s.bounds.runs
}

// roomAhead reports whether more may be read at the frontier. Reading waits for the commits under
// way to free memory: records that do not fit would have to be read a second time.
func (s *scheduler) roomAhead() bool { return s.load.bytes <= s.bounds.heldBytes || s.load.slots == 0 }

// enqueue queues a record for the partition it was accepted for. The record stays in memory if it can be
// sent soon; otherwise it is kept only in the WAL.
func (s *scheduler) enqueue(seq uint64, rec *record, now time.Time) { s.place(seq, rec, false, now) }

// place implements enqueue. A record that was just read at the frontier stays in memory even if its queue
// is full, and the next read waits instead.
func (s *scheduler) place(seq uint64, rec *record, read bool, now time.Time) {
	d := s.destination(s.topic(rec.topic), rec.partition)
	it := item{seq: seq, n: 1, bytes: int64(rec.Size()), at: rec.AcceptedAt, tried: rec.tried}
	s.reappend.taken += it.bytes
	n := d.queue.len()
	if d.owner != nil && !d.rerouting(now) && d.owner.clogged() {
		s.shed(d)
	}
	if d.stuck {
		s.progress.of(rec.identity()).stuck.add(amount{1, it.bytes})
	}
	// A record queued behind WAL-only records is not kept in memory, where it would stay until they are
	// all committed.
	if !d.stuck && d.queue.runs == 0 && (read || n < queueCap(s.survey.destinations) && s.load.bytes <= s.bounds.heldBytes) {
		it.rec = rec
		s.addMemory(rec)
	} else {
		rec.release()
	}
	runs := d.queue.runs
	d.queue.push(it)
	s.survey.runs += d.queue.runs - runs // the next survey would be too late for the bound
	if n == 0 {
		d.queuedAt = now
	}
	if hurry := rec.urgent && !d.urgent; hurry || n == 0 || n == lingerRecords-1 {
		d.urgent = d.urgent || hurry
		s.schedule(d, now)
	}
}

func (s *scheduler) addMemory(rec *record) {
	if rec.reread {
		s.load.reread += rec.memory()
		return
	}
	s.load.records++
	s.load.bytes += rec.memory()
}

func (s *scheduler) releaseMemory(rec *record) {
	if rec.reread {
		s.load.reread -= rec.memory()
		return
	}
	s.load.records--
	s.load.bytes -= rec.memory()
}

// done ends a record that is in memory: it was committed, discarded, or appended to the
// WAL again.
func (s *scheduler) done(it item) {
	s.track.done(it.seq)
	s.progress.of(it.rec.identity()).done.add(amount{1, int64(it.rec.Size())})
	s.evict(&it)
}

// evict drops a record from memory. The WAL keeps it for as long as it is needed.
func (s *scheduler) evict(it *item) {
	s.releaseMemory(it.rec)
	it.tried = it.rec.tried
	it.rec.release()
	it.rec = nil
}

// shed marks d as stuck and evicts its records, because none can be sent soon. So stuck partitions,
// however many, take no memory from the others.
func (s *scheduler) shed(d *destination) {
	if d.stuck {
		return
	}
	d.setStuck(true)
	s.progress.exempt(d)
	for _, it := range d.queue.popRecords(^uint64(0)) {
		if it.rec != nil {
			s.evict(&it)
		}
		d.queue.push(it)
	}
}

// schedule puts d into the right heap after its queue or its tasks changed.
func (s *scheduler) schedule(d *destination, now time.Time) {
	switch {
	case d.queue.len() == 0 || d.reading || d.ownCommit != nil && !d.ownCommit.hung && !d.rerouting(now):
		d.unschedule()
	case d.again.After(now):
		s.shed(d)
		s.waiting.set(d, d.again)
	case d.owner == nil || d.rerouting(now):
		s.waiting.set(d, now)
	case d.urgent:
		s.queueAt(d.owner, d, d.queuedAt.Add(-urgentLead))
	default:
		s.queueAt(d.owner, d, lingerUntil(d.queuedAt, d.queue.len(), d.owner.latency))
	}
}

// queueAt queues d at an owner. If the wait may be long, d's records are evicted.
func (s *scheduler) queueAt(o *owner, d *destination, due time.Time) {
	if o.clogged() {
		s.shed(d)
	}
	o.ready.set(d, due)
}

// putBack returns records to the front of d's queue.
func (s *scheduler) putBack(d *destination, items []item, now time.Time) {
	d.queue.unshift(items)
	d.setStuck(false) // some are in memory
	s.schedule(d, now)
}

// nextDue returns the destination to serve next, or nil if nothing may be sent now.
func (s *scheduler) nextDue(now time.Time) (first *destination) {
	if d := s.waiting.top(); d != nil && !d.heapDue.After(now) {
		return d
	}
	for _, o := range s.owners {
		d := o.ready.top()
		if d == nil || now.Before(o.cooldownUntil) && !d.urgent || o.full() && !s.newlyDead(o, d) {
			continue
		}
		if s.load.slots > 0 && d.heapDue.After(now) {
			continue // linger, but only while another task is in flight
		}
		if first == nil || d.heapDue.Before(first.heapDue) {
			first = d
		}
	}
	return first
}

// newlyDead reports whether membership has just declared dead the owner at which d is queued. If so, d
// must be rerouted without waiting for a slot there.
func (s *scheduler) newlyDead(o *owner, d *destination) bool {
	_, node, alive, err := s.placement.Leader(d.topic.name, int(d.partition))
	return err == nil && node == o.node && !alive && !d.dead
}

// wakeAt returns when the scheduler next has work without new input; zero means never. It is zero when
// every record is done, so an idle node runs no timer.
func (s *scheduler) wakeAt(now time.Time) time.Time {
	at := s.load.next
	sooner := func(t time.Time) {
		if at.IsZero() || t.Before(at) {
			at = t
		}
	}
	if s.track.open == 0 {
		return at
	}
	sooner(s.survey.at)
	if s.load.slots >= slotsMax {
		return at
	}
	if d := s.waiting.top(); d != nil {
		sooner(d.heapDue)
	}
	for _, o := range s.owners {
		if d := o.ready.top(); d != nil && !o.full() {
			if s.load.slots == 0 {
				sooner(later(now, o.cooldownUntil))
			} else {
				sooner(later(d.heapDue, o.cooldownUntil))
			}
		}
	}
	if len(s.reappend.left) > 0 && !s.reappend.busy && !s.owners[0].full() {
		sooner(later(now, s.reappend.at))
	}
	return at
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

// answered processes the Raft leader's response on whether an incarnation is deleted.
func (s *scheduler) answered(k identity, isGone bool, now time.Time) {
	s.confirm.answered(k, isGone, now)
	if t := s.topics[k.topic]; isGone && t != nil {
		for _, d := range t.destinations {
			d.again = time.Time{}
			s.schedule(d, now)
		}
	}
}
