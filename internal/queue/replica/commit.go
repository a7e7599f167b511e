package replica

import (
	"fmt"

	"github.com/narad-mq/narad/internal/base/model"
)

// Short is ErrNotEnoughReplicas while too few copies are in sync (RS-6). It waits for nothing.
func (l *Leader) Short() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.short()
}

func (l *Leader) short() error {
	if l.ended != nil || l.lead.Enough() || l.lead.Undecided {
		return nil
	}
	return fmt.Errorf("%w: %s has %d copies in sync, a commit needs %d", model.ErrNotEnoughReplicas, l.key, len(l.lead.Set.InSync), l.lead.MinInSync)
}

// Ready is nil when a commit may begin: all before is committed, and enough copies are in
// sync (RS-6). It waits while that is being found out. One commit at a time asks.
func (l *Leader) Ready() error {
	epoch, fresh, err := l.ready()
	if err == nil {
		l.log.Begin(epoch, fresh)
	}
	return err
}

func (l *Leader) ready() (epoch uint64, fresh bool, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.settled(); err != nil {
		return 0, false, err
	}
	fresh, l.fresh = l.fresh, false
	return l.lead.Set.Epoch, fresh, nil
}

// Settled is Ready for who only wants to know that all there is is committed.
func (l *Leader) Settled() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.settled()
}

// settled is Settled. Caller holds mu.
func (l *Leader) settled() error {
	for {
		switch {
		case l.ended != nil:
			return l.ended
		case l.short() != nil:
			return l.short()
		case l.lead.Commits() && l.endKnown() && l.lead.Committed >= l.log.End():
			l.ending = endFixed
			return nil
		}
		l.moved.Wait()
	}
}

// Confirm has what was appended sent, and waits until it is committed. An error leaves open
// whether it ever will be.
func (l *Leader) Confirm(end int64) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.lead.End, l.refusal = l.log.End(), refusal{}
	for _, f := range l.copies {
		f.kick()
	}
	l.decide()
	for l.lead.Committed < end {
		if l.ended != nil {
			return l.ended
		}
		l.moved.Wait()
	}
	return nil
}
