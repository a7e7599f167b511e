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
	mu    sync.Mutex // guards all but tracked
	table *lease.Table
	gone  bool  // dropped; whoever still holds it must not act on it
	told  int64 // when Options.Due was told to call Expire; never = nobody was told
	ended bool  // the committer is about to stop: nothing is settled any more
	fate

	tracked *position.Tracked // set before the queue is published
	written func()            // called once the file shows a change
}

// never is later than any time.
const never = math.MaxInt64

// nextExpire is when Expire has to be called, if that is earlier than what was told before;
// else never. Whoever asks tells it. Caller holds mu.
func (s *queue) nextExpire() int64 {
	at, ok := s.table.NextExpiry()
	if !ok || at >= s.told {
		return never
	}
	s.told = at
	return at
}

// Position is position.Source: a snapshot for the committer.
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

// drop ends the queue; after it returns the committer writes nothing of it.
func (s *queue) drop() {
	s.mu.Lock()
	s.gone = true
	s.mu.Unlock()
	s.tracked.Forget()
}

// load makes the queue where Open could not read the position. It waits for the disk, which may
// hang, for its caller alone: who comes meanwhile finds nothing yet, and is woken.
func (p *Partition) load() error {
	if p.queue.Load() != nil || !p.loading.TryLock() {
		return nil
	}
	defer p.loading.Unlock()
	if p.queue.Load() != nil {
		return nil
	}
	pos, err := p.opts.Committer.Load(p.key, p.opts.Log.Dir, p.opts.Log.Incarnation)
	if err == nil {
		err = p.begin(pos, nil)
	}
	if err == nil {
		p.opts.Wake()
	}
	return err
}

// begin makes the queue from the position on the disk, or from what another node left off with,
// if there is that. Of a partition that was closed since it was read it keeps nothing, and answers
// ErrLogClosed.
func (p *Partition) begin(pos model.Position, from *lease.State) error {
	var seed [32]byte
	rand.Read(seed[:]) // never fails since Go 1.24: it crashes the program instead
	s := &queue{told: never, written: p.Touched}
	s.tracked = p.opts.Committer.Track(p.key, p.opts.Log.Dir, p.opts.Log.Incarnation, s)
	p.state.Lock()
	defer p.state.Unlock()
	if p.shut || p.ended {
		return model.ErrLogClosed
	}
	nonces, resumed := lease.NewNonces(seed), false
	if from != nil {
		s.table, resumed = lease.Resume(p.opts.Caps, *from, p.opts.Now(), nonces)
	} else {
		s.table = lease.New(p.opts.Caps, pos, nonces)
	}
	s.fate = p.fate
	p.queue.Store(s)
	if resumed {
		s.tracked.Dirty()
		p.schedule(s.nextExpire())
	}
	return nil
}

// EndQueue refuses settlements from now on with ErrShuttingDown, so that the committer
// can be closed without missing an ack that was answered.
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

// change applies f to the lease table, unless that was dropped, and acts on what f reports.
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
	p.after(s, ev)
}

// after acts on what a table operation reported. Called without the queue lock.
func (p *Partition) after(s *queue, ev lease.Event) {
	if ev.Dirty {
		s.tracked.Dirty()
	}
	if ev.Wake {
		p.opts.Wake()
	}
}

// Touched says that something changed that lies beside the log and goes to its copies.
func (p *Partition) Touched() {
	if l := p.leader.Load(); l != nil {
		l.Touched()
	}
}

// schedule has Expire called at the time that nextExpire answered. Called without the queue lock.
func (p *Partition) schedule(at int64) {
	if at != never {
		p.opts.Due(p, at)
	}
}

// Expire purges the leases that are due and answers when it is to be called again; ok
// is false when Options.Due will say so first. Consumers are woken when a lease expired.
func (p *Partition) Expire() (next int64, ok bool) {
	s := p.queue.Load()
	if s == nil {
		return 0, false
	}
	n := 0
	s.mu.Lock()
	if !s.gone {
		s.table.Grow(p.log.HighWatermark())
		n = s.table.Expire(p.opts.Now())
		s.told = never
		if next, ok = s.table.NextExpiry(); ok {
			s.told = next
		}
	}
	s.mu.Unlock()
	if n > 0 {
		p.opts.Wake()
	}
	return next, ok
}
