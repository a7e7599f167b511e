package ingress

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/peer"
)

// A topic with copies promises nothing before the commit, so its messages need no WAL while all is
// well: they go to the partition at once, together with those of other producers that wait. What
// that does not settle within directMax takes the way of all others, and is asked for first.

// Bounds of the direct way.
const (
	directMax       = time.Second     // for a commit
	directRest      = 3 * time.Second // of a partition where one failed
	directLanesMax  = 4096            // partitions remembered
	directRecordMax = 65_536          // of one commit
)

// direct commits records past the WAL.
type direct struct {
	in *Ingress

	mu     sync.Mutex // guards the rest, and every lane
	lanes  map[model.PartitionKey]*lane
	closed bool

	workers sync.WaitGroup
}

// lane is one partition: a commit under way, and who waits for the next.
type lane struct {
	waiting []*parcel
	busy    bool
	rest    time.Time // nothing goes this way before
}

// parcel is what one producer has for a partition.
type parcel struct {
	recs  []model.Record
	until time.Time // its producer goes the other way then, and no commit of it is to begin later
	first int64
	err   error
	done  chan struct{} // closed once first and err are set
}

func newDirect(in *Ingress) *direct {
	return &direct{in: in, lanes: map[model.PartitionKey]*lane{}}
}

// takes reports whether records may go to a partition directly.
func (d *direct) takes(view *model.TopicView, p int) bool {
	set := view.SetOf(p)
	return view.Copies() > 1 && set != nil && inSync(view, set) && len(set.InSync) > 1
}

// commit tries to commit those of some records that may go directly, and answers which are left.
func (d *direct) commit(ctx context.Context, view *model.TopicView, records []record, which []int, places []Place) (left []int) {
	byPartition := map[int32]*parcel{}
	sent := map[int32][]int{}
	for _, i := range which {
		r := &records[i]
		if !d.takes(view, int(r.partition)) {
			left = append(left, i)
			continue
		}
		c := byPartition[r.partition]
		if c == nil {
			c = &parcel{done: make(chan struct{}), until: d.in.clock.Now().Add(directMax)}
			byPartition[r.partition] = c
		}
		rec := r.Record
		rec.AcceptedAt = 0 // nobody was promised anything: an owner may refuse it for want of room
		c.recs = append(c.recs, rec)
		sent[r.partition] = append(sent[r.partition], i)
	}
	for p, c := range byPartition {
		d.send(model.PartitionKey{Topic: view.Name, Partition: int(p)}, c)
	}
	timer := d.in.clock.NewTimer(directMax)
	defer timer.Stop()
	for p, c := range byPartition {
		select {
		case <-c.done:
		case <-timer.C(): // a disk that hangs has no time limit
			timer.Reset(0) // nor do the others wait
		case <-ctx.Done():
		}
		first, err := d.outcome(ctx, model.PartitionKey{Topic: view.Name, Partition: int(p)}, c)
		for n, i := range sent[p] {
			if err != nil {
				records[i].tried = !errors.Is(err, errNotTried)
				left = append(left, i)
			} else {
				places[i] = Place{Partition: int(p), Offset: first + int64(n)}
			}
		}
	}
	return left
}

// outcome is what became of a parcel. One that is not under way yet is taken back.
func (d *direct) outcome(ctx context.Context, key model.PartitionKey, c *parcel) (first int64, err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	select {
	case <-c.done:
		return c.first, c.err
	default:
	}
	l := d.lanes[key]
	if ctx.Err() == nil { // else its producer left, which says nothing of the partition
		l.rest = d.in.clock.Now().Add(directRest)
	}
	if i := slices.Index(l.waiting, c); i >= 0 {
		l.waiting = slices.Delete(l.waiting, i, i+1)
		return 0, errNotTried
	}
	return 0, errTooLate
}

// commitDirectly has some records of a topic with copies committed past the WAL, as far as that is
// possible, and answers which are left. It refuses what the WAL would refuse.
func (in *Ingress) commitDirectly(ctx context.Context, view *model.TopicView, records []record, which []int, places []Place) (left []int, err error) {
	if view.Copies() < 2 {
		return which, nil
	}
	if err := in.log.Failed(); err != nil {
		return nil, err
	}
	size := int64(0)
	for _, i := range which {
		size += int64(records[i].Size())
	}
	written, err := in.log.TakeSpace(size)
	if err != nil {
		return nil, err
	}
	defer written()
	return in.direct.commit(ctx, view, records, which, places), nil
}

var errNotTried = errors.New("the partition does not take records directly now")

// send has a parcel go with the next commit to its partition.
func (d *direct) send(key model.PartitionKey, c *parcel) {
	d.mu.Lock()
	defer d.mu.Unlock()
	l := d.lanes[key]
	if l == nil {
		if len(d.lanes) >= directLanesMax {
			d.forget()
		}
		l = &lane{}
		d.lanes[key] = l
	}
	if d.closed || d.in.clock.Now().Before(l.rest) {
		c.err = errNotTried
		close(c.done)
		return
	}
	l.waiting = append(l.waiting, c)
	if !l.busy {
		l.busy = true
		d.workers.Go(func() { d.run(key, l) })
	}
}

// forget drops the lanes that nothing is known of. Caller holds mu.
func (d *direct) forget() {
	now := d.in.clock.Now()
	for key, l := range d.lanes {
		if !l.busy && !now.Before(l.rest) {
			delete(d.lanes, key)
		}
	}
}

// run makes one commit after the other while somebody waits.
func (d *direct) run(key model.PartitionKey, l *lane) {
	for batch := d.take(l); len(batch) > 0; batch = d.take(l) {
		var recs []model.Record
		for _, c := range batch {
			recs = append(recs, c.recs...)
		}
		first, err := d.store(key, recs, batch[0].until)
		if err != nil {
			d.mu.Lock()
			l.rest = d.in.clock.Now().Add(directRest)
			d.mu.Unlock()
		}
		for _, c := range batch {
			c.first, c.err = first, err
			first += int64(len(c.recs))
			close(c.done)
		}
	}
}

// take takes what the next commit carries; nothing ends the run.
func (d *direct) take(l *lane) []*parcel {
	d.mu.Lock()
	defer d.mu.Unlock()
	n, records, bytes := 0, 0, 0
	for _, c := range l.waiting {
		records += len(c.recs)
		for i := range c.recs {
			bytes += peer.CommitSize(&c.recs[i])
		}
		if n > 0 && (records > directRecordMax || bytes > peer.CommitBytesMax) {
			break
		}
		n++
	}
	batch := slices.Clone(l.waiting[:n])
	l.waiting = slices.Delete(l.waiting, 0, n)
	l.busy = n > 0
	return batch
}

func (d *direct) store(key model.PartitionKey, recs []model.Record, until time.Time) (first int64, err error) {
	owner, _, alive, err := d.in.where.Owner(key.Topic, key.Partition)
	if err != nil || owner == nil || !alive {
		return 0, errNotTried
	}
	ctx, cancel := context.WithTimeout(context.Background(), until.Sub(d.in.clock.Now()))
	defer cancel()
	return owner.Commit(ctx, key.Topic, key.Partition, recs)
}

// begin runs f, which Close waits for; false = nothing is committed directly any more.
func (d *direct) begin(f func()) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	if !d.closed {
		d.workers.Go(f)
	}
	return !d.closed
}

// close has everything go the other way from now on.
func (d *direct) close() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.closed = true
}
