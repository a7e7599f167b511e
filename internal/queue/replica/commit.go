package replica

import (
	"fmt"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/storage/commitlog"
)

// CheckMinInSync returns ErrNotEnoughReplicas while too few replicas are in sync (RS-6). It does not block.
func (l *Leader) CheckMinInSync() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.checkEnoughInSync()
}

func (l *Leader) checkEnoughInSync() error {
	if l.ended != nil || l.lead.Enough() || l.lead.Undecided {
		return nil
	}
	return fmt.Errorf("%w: %s has %d in-sync replicas, a commit needs %d", model.ErrNotEnoughReplicas, l.key, len(l.lead.Set.InSync), l.lead.MinInSync)
}

// Ready returns nil when a commit may start: all earlier records are committed, and enough replicas are in sync (RS-6).
// It blocks until that is known. Only one commit at a time may call it.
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
	if err := l.awaitCommitted(); err != nil {
		return 0, false, err
	}
	fresh, l.needsSegment = l.needsSegment, false
	return l.lead.Set.Epoch, fresh, nil
}

// Settled is like Ready, for callers that only need to know that the whole log is committed.
func (l *Leader) Settled() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.awaitCommitted()
}

// awaitCommitted implements Settled. Caller holds mu.
func (l *Leader) awaitCommitted() error {
	for {
		switch {
		case l.ended != nil:
			return l.ended
		case l.checkEnoughInSync() != nil:
			return l.checkEnoughInSync()
		case l.lead.Commits() && l.endKnown() && l.lead.Committed >= l.log.End():
			l.endState = endFixed
			return nil
		}
		l.stateChanged.Wait()
	}
}

// Append writes and syncs the records of the commit that Ready started. The followers may get them during the fsync.
// After an error, another leader may still commit them.
func (l *Leader) Append(recs []commitlog.Record) (first int64, err error) {
	if first, err = l.log.AppendEarly(recs, l.sendEarly); err != nil {
		l.abandon(err)
	}
	return first, err
}

// Confirm sends the appended records to the followers, and waits until they are committed up to end. After an error,
// the records may or may not be committed later.
func (l *Leader) Confirm(end int64) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.lead.End, l.commitFailure = l.log.End(), commitFailure{}
	for _, f := range l.followers {
		f.discountSync()
		if !f.hasAll(l.lead.End) {
			f.schedule()
		}
	}
	l.early.noteSynced()
	defer func() { l.early.chunk = commitlog.Chunk{} }()
	l.reconcile()
	for l.lead.Committed < end {
		if l.ended != nil {
			return l.ended
		}
		l.stateChanged.Wait()
	}
	return nil
}
