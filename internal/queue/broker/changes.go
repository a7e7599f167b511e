package broker

import (
	"fmt"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/storage/datadir"
)

// TopicChanged tells the broker about a metadata change that this node has just
// applied; v is nil if the topic was deleted. New caps are applied to the open
// lease tables and parked consumers are woken. The wait of consumers of a deleted
// or recreated topic ends. TopicChanged does no I/O, and correctness does not
// depend on it, because every request compares views itself.
func (b *Broker) TopicChanged(name string, v *model.TopicView) {
	t := b.entry(name)
	switch {
	case t == nil:
	case v == nil || v.ID != t.id:
		b.markGone(t)
	case b.refresh(t):
		b.wake(t) // a new partition or a higher cap may make records available
	}
	b.deadLetterTopicChanged(name)
	if v != nil && v.Sets != nil {
		b.roles.enqueue(name)
	}
}

// Retire is the first step of removing a topic incarnation. It closes the logs,
// drops the consumer state, renames the directory to a stale name and returns that
// path. It only touches a directory that is marked with id, and returns "" if there
// is none. It deletes nothing. While the local metadata still shows the
// incarnation, Retire returns ErrUnavailable and the caller must retry (DEL-1).
func (b *Broker) Retire(name string, id model.Incarnation) (stalePath string, err error) {
	if v, ok := b.opts.Topics.Topic(name); ok && !id.Differs(v.ID) {
		return "", fmt.Errorf("%w: the local metastore still shows topic %s as %s", model.ErrUnavailable, name, v.ID)
	}
	dir, err := datadir.TopicDir(b.opts.DataDir, name)
	if err != nil {
		return "", err
	}
	defer b.roles.enqueue(name) // the next incarnation may have been waiting for this
	defer b.holdName(name, id)()
	marker, err := b.marker(name, dir)
	if err != nil {
		return "", err
	}
	if marker == "" || marker != id {
		return "", nil
	}
	if stalePath, err = b.renameStale(dir, id); err != nil {
		return "", fmt.Errorf("quarantine %s of %s: %w", name, id, err)
	}
	return stalePath, nil
}

// holdName closes the logs of a deleted incarnation and keeps any other incarnation
// from claiming the topic's directory until release is called. A live incarnation
// that has already claimed the directory is not blocked.
func (b *Broker) holdName(name string, id model.Incarnation) (release func()) {
	for {
		dead := &topic{name: name, id: id, b: b} // placeholder if there is no entry; a new entry waits for it
		dead.gone.Store(true)
		dead.waiters.close(true)
		e, _ := b.names.LoadOrStore(name, dead)
		t := e.(*topic)
		if t.gone.Load() || !t.id.Differs(id) {
			t.guard.Lock()
			b.closeGone(t)
			release = func() { b.names.CompareAndDelete(name, t); t.guard.Unlock() }
		} else {
			t.closeEarlier()
			t.guard.RLock()
			t.marking.Lock()
			release = func() { t.marking.Unlock(); t.guard.RUnlock() }
			if t.marked { // the directory stays t's while the guard is read-locked
				t.marking.Unlock()
				release = t.guard.RUnlock
			}
		}
		if b.entry(name) == t {
			return release
		}
		release() // the entry was replaced or dropped while we waited
	}
}
