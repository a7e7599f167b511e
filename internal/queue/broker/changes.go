package broker

import (
	"fmt"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/storage/datadir"
)

// TopicChanged tells the broker what the replica has just applied; v is nil when the
// topic was deleted. Caps reach live lease tables, and parked consumers look again: those
// of a deleted or recreated topic end. It does no I/O, and correctness does not rest on
// it: every request compares views by itself.
func (b *Broker) TopicChanged(name string, v *model.TopicView) {
	t := b.entry(name)
	switch {
	case t == nil:
	case v == nil || v.ID != t.id:
		b.markGone(t)
	case b.refresh(t):
		b.wake(t) // a gained partition or a raised cap may have something
	}
	if v != nil && v.Sets != nil {
		b.roles.look(name)
	}
}

// Retire is the first step of purging one life of a topic: its logs are closed, its
// consumer state is dropped, and its directory is renamed to the stale name it answers;
// "" when there is no directory marked with id, which is all this touches. It removes
// nothing. ErrUnavailable while the replica still shows that life: the purge has to come
// back (DEL-1).
func (b *Broker) Retire(name string, id model.Incarnation) (stalePath string, err error) {
	if v, ok := b.opts.Topics.Topic(name); ok && !id.Differs(v.ID) {
		return "", fmt.Errorf("%w: the local metastore still shows topic %s as %s", model.ErrUnavailable, name, v.ID)
	}
	dir, err := datadir.TopicDir(b.opts.DataDir, name)
	if err != nil {
		return "", err
	}
	defer b.roles.look(name) // the next life may have waited for this
	defer b.holdName(name, id)()
	marker, err := b.marker(name, dir)
	if err != nil {
		return "", err
	}
	if marker == "" || marker != id {
		return "", nil
	}
	if stalePath, err = b.renameStale(dir, id); err != nil {
		return "", fmt.Errorf("set aside %s of %s: %w", name, id, err)
	}
	return stalePath, nil
}

// holdName closes the logs of a deleted life, and keeps any other from claiming the directory of its name until
// the answer is called. A life that runs is not held up in what it has claimed already.
func (b *Broker) holdName(name string, id model.Incarnation) (release func()) {
	for {
		dead := &topic{name: name, id: id, b: b} // where there is no entry: one that comes waits for this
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
			if t.marked { // the directory is its own for as long as the guard is shared
				t.marking.Unlock()
				release = t.guard.RUnlock
			}
		}
		if b.entry(name) == t {
			return release
		}
		release() // replaced or dropped while waiting
	}
}
