package broker

import (
	"fmt"
	"sync"

	"github.com/narad-mq/narad/internal/datadir"
	"github.com/narad-mq/narad/internal/model"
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
	t := b.lockEntry(name, id)
	defer t.guard.Unlock()
	t.closeEarlier()
	if t.gone.Load() || !t.id.Differs(id) {
		b.closeGone(t)
		defer b.names.CompareAndDelete(name, t)
	}
	marker, err := b.marker(name, dir)
	if err != nil {
		return "", err
	}
	if marker == "" || marker != id {
		return "", nil
	}
	if stalePath, err = datadir.SetAside(b.opts.FS, dir, id, b.opts.Clock.Now()); err != nil {
		return "", fmt.Errorf("set aside %s of %s: %w", name, id, err)
	}
	return stalePath, nil
}

// lockEntry returns the entry of a name with its whole guard taken, making a dead one when there is
// none, so that nothing opens under the name meanwhile.
func (b *Broker) lockEntry(name string, id model.Incarnation) *topic {
	for {
		gone := &topic{name: name, id: id, guard: new(sync.RWMutex), b: b}
		b.markGone(gone)
		e, _ := b.names.LoadOrStore(name, gone)
		t := e.(*topic)
		t.guard.Lock()
		if b.entry(name) == t {
			return t
		}
		t.guard.Unlock() // replaced or dropped while waiting
	}
}
