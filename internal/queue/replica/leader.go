package replica

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/replicaset"
	"github.com/narad-mq/narad/internal/storage/commitlog"
)

// Leader is the leading side of one partition: it knows its copies, has records sent to them,
// and moves the high watermark. It lives from when this node opens the partition to lead it
// until End.
type Leader struct {
	n     *Node
	key   model.PartitionKey
	id    model.Incarnation
	since *atomic.Uint64 // see Node.Lead
	dir   string         // what lies beside the log
	log   *commitlog.Log
	// handOver is told, on a goroutine of its own, that the lead is to go to another node.
	handOver func(l *Leader, to string)

	certain atomic.Bool // nobody else may lead by a change under way; set under mu
	soon    atomic.Bool // there will be news in a moment

	// locating holds one while a copy's log is held against this one; taken before mu. It is no mutex because
	// to wait for it is to wait for another node.
	locating chan struct{}

	marking sync.Mutex    // held while the directory is marked as recovered
	marked  atomic.Uint64 // with which epoch it was
	unsure  bool          // a mark that is there may not be durable; guarded by marking

	mu        sync.Mutex // guards what follows; never held while a disk or a node is waited for
	moved     sync.Cond  // the high watermark, the record, or ended
	lead      replicaset.Lead
	minInSync int       // of the topic; see needed
	beganAt   time.Time // the stint
	ending    ending
	copies    []*follower
	asked     *model.ReplicaSet // proposed, and not decided yet
	leaving   bool              // the lead is about to be handed over
	gaveWay   bool              // it was to be, for this node's log is damaged
	lostEnd   bool              // the log has lost its last records, or may have, and another copy may have them
	older     bool              // it may be older than it was, until the copies have said otherwise
	refusal   refusal
	ended     error
	news      int  // counts what else copies are to know: files beside the log, and what is gone
	flushed   int  // the news without which no copy comes into sync
	fresh     bool // the next commit begins a segment: this stint has none yet
}

// Lead begins to lead a partition whose record has a replica set. The log was opened for it
// and shows nothing yet of which the copies may lack something. since is the newest epoch at which
// a change may have been proposed that nobody here knows of: by the process before this one, or by
// an earlier leader of the partition, which raises it at its end. older: the log may have been put back (RS-3c).
func (n *Node) Lead(key model.PartitionKey, id model.Incarnation, since *atomic.Uint64, dir string, log *commitlog.Log, older bool,
	handOver func(l *Leader, to string),
) (*Leader, error) {
	l := &Leader{n: n, key: key, id: id, since: since, dir: dir, log: log, older: older, handOver: handOver, locating: make(chan struct{}, 1)}
	l.moved.L = &l.mu
	l.lead = replicaset.Lead{Self: n.opts.Self, Confirmed: l.confirmed, Silent: l.silent}
	n.watch(l)
	l.Update()
	log.BorrowFrom(l.Borrow)
	l.mu.Lock()
	defer l.mu.Unlock()
	return l, l.ended
}

// End ends the stint: nothing is sent or committed any more, and who waits gets err.
func (l *Leader) End(err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.end(err)
}

func (l *Leader) end(err error) {
	if l.ended == nil {
		if l.asked != nil || l.lead.Undecided {
			l.since.Store(max(l.since.Load(), l.lead.Set.Epoch))
		}
		l.ended = err
		l.n.unwatch(l)
		l.certain.Store(false)
		l.moved.Broadcast()
	}
}

// Update brings the leader up to its record. It goes on as long as no other led in between;
// where that is not certain it begins a new stint.
func (l *Leader) Update() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.ended != nil {
		return
	}
	v, ok := l.n.opts.Metadata.Topic(l.key.Topic) // under mu: an older record never follows a newer one
	if !ok || v.ID != l.id {
		l.end(fmt.Errorf("%w: %s", model.ErrLogClosed, l.key))
		return
	}
	set := v.SetOf(l.key.Partition)
	if set == nil || !set.LedBy(l.lead.Self) {
		l.end(fmt.Errorf("%w: %s is led by %q", model.ErrNotOwner, l.key, v.OwnerOf(l.key.Partition)))
		return
	}
	l.minInSync = v.MinCopiesOf(set)
	if l.lead.Set == nil || set.Epoch > l.lead.Set.Epoch+1 {
		l.begin(set)
	} else if set.Epoch == l.lead.Set.Epoch+1 {
		l.forgetDoubted(set)
		l.lead.Set, l.lead.Pending, l.lead.Undecided, l.asked = set, nil, false, nil
	}
	l.enlist()
	l.decide()
	l.moved.Broadcast()
}

// forgetDoubted forgets what copies once confirmed, where a change by another than this leader says that it may
// not hold: of those that it takes out of sync, or of all if it changes nothing (Doubt). Caller holds mu.
func (l *Leader) forgetDoubted(next *model.ReplicaSet) {
	now := l.lead.Set
	all := l.asked == nil && slices.Equal(next.InSync, now.InSync) && slices.Equal(next.Replicas, now.Replicas)
	l.copies = slices.DeleteFunc(l.copies, func(f *follower) bool {
		byLeader := l.asked != nil && !slices.Contains(l.asked.InSync, f.volume)
		f.gone = f.inSync() && (all || !slices.Contains(next.InSync, f.volume) && !byLeader)
		return f.gone
	})
}

// Deposed reports whether the leader ended because it saw another lead. It stays so, whoever leads by now.
func (l *Leader) Deposed() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return errors.Is(l.ended, model.ErrNotOwner)
}

// begin begins a stint: what copies said before does not count. Caller holds mu.
func (l *Leader) begin(set *model.ReplicaSet) {
	l.lead.Set, l.lead.Pending, l.lead.Undecided, l.asked, l.fresh = set, nil, set.Epoch <= l.since.Load(), nil, true
	l.lead.Began, l.lead.End, l.lead.Committed = l.log.End(), l.log.End(), l.log.HighWatermark()
	l.beganAt = l.now()
	l.older = l.older && set.Used
	l.lostEnd = l.log.Held() < l.lead.Committed || set.Used && (l.lead.End == 0 || l.older)
	for _, f := range l.copies {
		f.gone = true
	}
	l.copies = nil
}

// enlist has a follower for each volume that is in sync or meant to hold a copy, or may be the only other
// that has what this log lacks. Caller holds mu.
func (l *Leader) enlist() {
	var want []model.Volume
	for _, v := range l.lead.Set.InSync {
		if v != l.lead.Self {
			want = append(want, v)
		}
	}
	for _, id := range l.lead.Set.Replicas {
		if _, ok := model.VolumeOf(l.lead.Set.InSync, id); ok {
			continue
		}
		if m, ok := l.n.member(id); ok && !m.Instance.IsZero() {
			want = append(want, model.Volume{Node: id, Instance: m.Instance})
		}
	}
	for _, v := range l.lead.Set.Eligible {
		if !slices.Contains(want, v) {
			want = append(want, v)
		}
	}
	var have []*follower
	for _, v := range want {
		f := l.follower(v)
		if f == nil {
			f = &follower{l: l, volume: v, link: l.n.link(v.Node), confirmed: -1, told: -1}
		}
		have = append(have, f)
	}
	for _, f := range l.copies {
		f.gone = l.find(have, f.volume) == nil
	}
	l.copies = have
	for _, f := range l.copies {
		f.kick()
	}
}

func (l *Leader) follower(v model.Volume) *follower { return l.find(l.copies, v) }

func (l *Leader) find(in []*follower, v model.Volume) *follower {
	for _, f := range in {
		if f.volume == v {
			return f
		}
	}
	return nil
}

// confirmed and silent are those of Lead. Caller holds mu.
func (l *Leader) confirmed(v model.Volume) int64 {
	f := l.follower(v)
	if f == nil || f.told < 0 || f.told < l.flushed && !f.inSync() || 0 < f.unread && f.unread < unreadTries && !f.counts() {
		return -1 // it lacks what lies beside the log
	}
	return f.confirmed
}

// lacks is follower.lacks as of now; lead.Lacking stands still while a change is under way. Caller holds mu.
func (l *Leader) lacks(v model.Volume) bool {
	f := l.follower(v)
	return f != nil && f.lacks()
}

func (l *Leader) silent(v model.Volume) bool {
	f := l.follower(v)
	return f != nil && !f.owes.IsZero() && (l.now().Sub(f.owes) >= silentAfter || !f.hasAll(l.log.End()) && f.link.down())
}

// decide moves the high watermark as far as it may go, and proposes the change of the record
// that is due. Caller holds mu.
func (l *Leader) decide() {
	if l.ended != nil {
		return
	}
	if l.lostEnd && !l.unheard(l.lead.Set.InSync) && !l.unheard(l.lead.Set.Eligible) {
		// Nobody has them. A change of nothing wakes those who wait for this leader.
		l.lostEnd, l.older, l.lead.Undecided = false, false, true
	}
	l.lead.MinInSync = l.needed()
	l.certain.Store(!l.lead.Undecided && !l.lostEnd)
	to := l.lead.CommitTo()
	for _, f := range l.copies {
		if f.awaited() {
			to = min(to, f.confirmed)
		}
	}
	if to > l.lead.Committed {
		l.lead.Committed = to
		l.log.Advance(to)
		l.moved.Broadcast()
		if len(l.copies) > 0 {
			l.Touched() // the last commit before a rest is told as well
		}
	}
	if l.asked != nil {
		return
	}
	l.offer()
	known := make([]model.Volume, 0, len(l.copies))
	l.lead.Lacking = l.lead.Lacking[:0]
	for _, f := range l.copies {
		if f.lacks() {
			l.lead.Lacking = append(l.lead.Lacking, f.volume)
		}
		if !f.busy || f.awaited() { // else it waits its turn among those that catch up, and so would commits
			known = append(known, f.volume)
		}
	}
	if l.awaitsCopy() {
		known = nil
	}
	next, ok := l.lead.Next(known)
	if next.Leader != l.lead.Set.Leader && l.spares(next.Leader) {
		next, ok = *l.lead.Set, false
	}
	switch {
	case !ok && !l.hidesUse():
	case next.Leader != l.lead.Set.Leader:
		if !l.leaving {
			l.leaving = l.n.workers.Go(func() { l.handOver(l, next.Leader) })
		}
	default:
		for _, v := range next.InSync {
			if _, in := model.VolumeOf(l.lead.Set.InSync, v.Node); !in {
				l.lead.Pending = append(l.lead.Pending, v)
			}
		}
		l.propose(&next)
	}
}

// propose asks for a change of the record until it has another epoch. Caller holds mu.
func (l *Leader) propose(next *model.ReplicaSet) {
	next.Used = next.Used || l.lead.Committed > 0
	l.asked = next
	l.n.changes.add(l.n, l)
}

// Lag is how many records the copy lacks that is furthest behind.
func (l *Leader) Lag() (n int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, f := range l.copies {
		n = max(n, l.log.End()-max(f.confirmed, l.log.OldestOffset()))
	}
	return n
}

// Behind is how many bytes each copy lacks that is being made, by node; nil = there is none.
func (l *Leader) Behind() (bytes map[string]int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, f := range l.copies {
		if f.inSync() {
			continue
		}
		if bytes == nil {
			bytes = map[string]int64{}
		}
		bytes[f.volume.Node] = l.log.SizeFrom(max(f.confirmed, 0))
	}
	return bytes
}

// Busy reports whether there is more to do than to wait for the next commit.
func (l *Leader) Busy() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.ended != nil {
		return false
	}
	for _, f := range l.copies {
		if f.busy {
			return true
		}
	}
	return l.asked != nil || l.leaving || l.soon.Load() || !l.lead.Set.Settled()
}

// Leads reports whether this node may hand out leases and settle them: not while another may lead
// by a change under way (RS-3a), nor where it has not heard from the Raft leader for a while (RS-8). What
// it heard counts before Update tells of it.
func (l *Leader) Leads() bool {
	if !l.certain.Load() || !l.n.opts.InTouch() {
		return false
	}
	v, ok := l.n.opts.Metadata.Topic(l.key.Topic)
	return ok && v.ID == l.id && v.OwnerOf(l.key.Partition) == l.lead.Self.Node
}

// Touched says that something beside the log changed: a position, or a cursor. It costs one
// look while that is known already.
func (l *Leader) Touched() {
	if l.soon.Load() || !l.soon.CompareAndSwap(false, true) {
		return
	}
	l.n.workers.Go(func() {
		if clock.Sleep(l.n.ctx, l.n.opts.Clock, filesEvery) {
			l.soon.Store(false) // first: what changes from here on is news again
			l.mu.Lock()
			defer l.mu.Unlock()
			l.tell()
		}
	})
}

// Trimmed says that retention or a purge removed something: copies keep no more than their leader.
func (l *Leader) Trimmed() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.tell()
}

// tell has the copies brought up to the news. Caller holds mu.
func (l *Leader) tell() {
	l.news++
	for _, f := range l.copies {
		f.kick()
	}
}

// now is a shorthand.
func (l *Leader) now() time.Time { return l.n.opts.Clock.Now() }
