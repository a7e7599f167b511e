package partition

import (
	"crypto/rand"
	"math"
	"sync"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/queue/lease"
	"github.com/narad-mq/narad/internal/storage/position"
)

// queue is the queue state of one partition: leases in memory, and the settled
// position that the committer persists.
type queue struct {
	mu          sync.Mutex // guards all but tracked
	table       *lease.Table
	gone        bool  // dropped; anyone who still has a reference must not use it
	scheduledAt int64 // the deadline passed to Options.Due; never = none
	ended       bool  // the committer is about to stop, so settlements are rejected
	transferState

	tracked *position.Tracked // set before the queue is published
	written func()            // called once a change has been written to the position file
}

// never is later than any time.
const never = math.MaxInt64

// nextExpire returns when Expire must be called if that is earlier than the
// scheduled call, and otherwise never. The caller holds mu and must pass the result
// to Partition.schedule.
func (s *queue) nextExpire() int64 {
	at, ok := s.table.NextExpiry()
	if !ok || at >= s.scheduledAt {
		return never
	}
	s.scheduledAt = at
	return at
}

// Position implements position.Source. It returns a snapshot for the committer.
func (s *queue) Position(dst []model.Run) (model.Position, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.gone {
		return model.Position{}, false
	}
	return s.table.Position(dst), true
}

// Written implements position.Source.
func (s *queue) Written() { s.written() }

// drop ends the queue. After it returns, the committer writes nothing more for this
// queue.
func (s *queue) drop() {
	s.mu.Lock()
	s.gone = true
	s.table.WakeWatches()
	s.mu.Unlock()
	s.tracked.Forget()
}

// load creates the queue if Open could not read the position. Only one caller waits
// for the disk, which may hang. Concurrent callers find no records, and are woken
// once the queue exists.
func (p *Partition) load() error {
	if p.queue.Load() != nil || !p.loading.TryLock() {
		return nil
	}
	defer p.loading.Unlock()
	if p.queue.Load() != nil {
		return nil
	}
	st, err := readStored(&p.opts, p.key)
	if err == nil {
		err = p.initQueue(st, nil)
	}
	if err == nil {
		p.watchDying()
		p.opts.Wake()
	}
	return err
}

// initQueue creates the queue from the state that the previous leader transferred
// or, if from is nil, from the state on disk. If the partition has been closed
// meanwhile, it keeps nothing and returns ErrLogClosed.
func (p *Partition) initQueue(st stored, from *lease.State) error {
	var seed [32]byte
	rand.Read(seed[:]) // never fails since Go 1.24: it crashes the program instead
	s := &queue{scheduledAt: never, written: p.SidecarChanged}
	s.tracked = p.opts.Committer.Track(p.key, p.opts.Log.Dir, p.opts.Log.Incarnation, s)
	at := int64(never)
	defer func() { p.schedule(at) }()
	p.state.Lock()
	defer p.state.Unlock()
	if p.shut || p.ended {
		return model.ErrLogClosed
	}
	s.mu.Lock() // the committer may look as soon as something changes
	defer s.mu.Unlock()
	nonces, resumed := lease.NewNonces(seed), false
	if from != nil {
		s.table, resumed = lease.Resume(p.opts.Caps, *from, p.opts.Now(), nonces)
	} else {
		s.table = lease.New(p.opts.Caps, st.position, nonces)
	}
	p.restoreDeliveries(s, st.entries, resumed)
	s.transferState = p.transferState
	p.queue.Store(s)
	if resumed {
		s.tracked.Dirty()
	}
	at = s.nextExpire()
	return nil
}

// EndQueue rejects all further acks, extends and nacks with ErrShuttingDown, so
// that the committer can be closed without missing an ack that was confirmed to a
// client.
func (p *Partition) EndQueue() {
	p.state.Lock()
	defer p.state.Unlock()
	p.ended = true
	if s := p.queue.Load(); s != nil {
		s.mu.Lock()
		s.ended = true
		s.mu.Unlock()
	}
}

// tell passes the high watermark and the wall clock to the table, and returns the time
// for its next call. The caller holds the queue lock.
func (p *Partition) tell(s *queue) (now int64) {
	now = p.opts.Now()
	s.table.Grow(p.log.HighWatermark())
	s.table.SetWall(now, p.clk.Now().UnixMilli())
	return now
}

// change applies f to the lease table, unless the queue was dropped, and applies
// the event that f returns.
func (p *Partition) change(f func(*lease.Table) lease.Event) {
	s := p.queue.Load()
	if s == nil {
		return
	}
	ev, at := lease.Event{}, int64(never)
	s.mu.Lock()
	if !s.gone {
		ev, at = f(s.table), s.nextExpire()
	}
	s.mu.Unlock()
	p.schedule(at)
	p.applyEvent(s, ev)
}

// applyEvent notifies the committer and wakes consumers as ev requires. It is
// called without the queue lock.
func (p *Partition) applyEvent(s *queue, ev lease.Event) {
	if ev.Dirty {
		s.tracked.Dirty()
		p.opts.Traffic.Changed()
	}
	if ev.Wake || ev.Dirty && p.ordered { // settling a record opens its key
		p.opts.Wake()
	}
}

// SidecarChanged reports a change to a sidecar file (the consumer position or a cursor),
// which must be sent to the followers.
func (p *Partition) SidecarChanged() {
	if l := p.leader.Load(); l != nil {
		l.SidecarChanged()
	}
}

// schedule requests a call of Expire at the time that nextExpire returned. It is
// called without the queue lock.
func (p *Partition) schedule(at int64) {
	if at != never {
		p.opts.Due(p, at)
	}
}

// Expire ends the leases that are due, wakes consumers if there were any, and
// returns when it must be called next. If ok is false, no call is needed until
// Options.Due requests one.
func (p *Partition) Expire() (next int64, ok bool) {
	s := p.queue.Load()
	if s == nil {
		return 0, false
	}
	n := 0
	s.mu.Lock()
	if !s.gone {
		n = s.table.Expire(p.tell(s))
		s.scheduledAt = never
		if next, ok = s.table.NextExpiry(); ok {
			s.scheduledAt = next
		}
	}
	s.mu.Unlock()
	if n > 0 {
		p.opts.Wake()
	}
	return next, ok
}
