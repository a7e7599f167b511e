package ingress

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/base/workers"
	"github.com/narad-mq/narad/internal/queue/commit"
)

// A produce to a replicated topic is acknowledged only after the commit, so it normally needs no WAL. Its
// records go straight to the partition, batched with those of other waiting producers. Records not
// committed within directMax fall back to the WAL, and the dispatcher checks for duplicates before it
// retries them.

// Limits of the direct path.
const (
	directMax      = time.Second     // timeout of a commit
	directBackoff  = 3 * time.Second // how long a partition is avoided after a failed commit
	directLanesMax = 4096            // partitions remembered
)

// direct commits records without writing them to the WAL.
type direct struct {
	in *Ingress

	mu     sync.Mutex // guards the rest, and every lane
	lanes  map[model.PartitionKey]*lane
	closed bool

	workers sync.WaitGroup
}

// lane is the state of one partition: whether a commit is in flight, and the batches that wait for the
// next.
type lane struct {
	waiting      []*directBatch
	busy         bool
	backoffUntil time.Time // the direct path is not used before this time
}

// directBatch is one producer's records for one partition.
type directBatch struct {
	recs  []model.Record
	which []int         // their indexes in the producer's batch
	until time.Time     // when the producer falls back to the WAL; no commit of the batch may begin later
	done  chan struct{} // closed once the fields below are set

	receipt model.Receipt // of the commit that carried the batch
	at      int           // index of recs[0] in that commit
	err     error
}

// takes reports whether partition p can use the direct path.
func (d *direct) takes(view *model.TopicView, p int) bool {
	set := view.SetOf(p)
	return view.Copies() > 1 && set != nil && inSync(view, set) && len(set.InSync) > 1
}

// commit tries the direct path for the records whose indexes are in which. It returns the indexes of those
// that it did not commit.
func (d *direct) commit(ctx context.Context, view *model.TopicView, records []record, which []int, places []Position) (left []int) {
	byPartition := map[int32]*directBatch{}
	for _, i := range which {
		r := &records[i]
		if !d.takes(view, int(r.partition)) {
			left = append(left, i)
			continue
		}
		c := byPartition[r.partition]
		if c == nil {
			c = &directBatch{done: make(chan struct{}), until: d.in.clock.Now().Add(directMax)}
			byPartition[r.partition] = c
		}
		rec := r.Record
		rec.AcceptedAt = 0 // not acknowledged yet, so the leader may reject it for lack of disk space
		c.recs, c.which = append(c.recs, rec), append(c.which, i)
	}
	for p, c := range byPartition {
		d.send(model.PartitionKey{Topic: view.Name, Partition: int(p)}, c)
	}
	timer := d.in.clock.NewTimer(directMax)
	defer timer.Stop()
	for p, c := range byPartition {
		select {
		case <-c.done:
		case <-timer.C(): // a commit on a hung disk never times out by itself
			timer.Reset(0) // do not wait for the other partitions either
		case <-ctx.Done():
		}
		err := d.outcome(ctx, model.PartitionKey{Topic: view.Name, Partition: int(p)}, c)
		for n, i := range c.which {
			if err != nil {
				records[i].tried = err != errNotTried
				left = append(left, i)
			} else {
				places[i] = Position{Partition: int(p), Offset: c.receipt.At(c.at + n).Offset}
			}
		}
	}
	return left
}

// outcome returns the error of a batch without waiting. A batch that has not been sent yet is withdrawn.
func (d *direct) outcome(ctx context.Context, key model.PartitionKey, c *directBatch) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	select {
	case <-c.done:
		return c.err
	default:
	}
	l := d.lanes[key]
	if ctx.Err() == nil { // a producer that left says nothing about the partition's health
		l.backoffUntil = d.in.clock.Now().Add(directBackoff)
	}
	if i := slices.Index(l.waiting, c); i >= 0 {
		l.waiting = slices.Delete(l.waiting, i, i+1)
		return errNotTried
	}
	return errTooLate
}

// commitDirectly commits as many of the given records as the direct path allows, and returns the indexes
// of the rest. It applies the WAL's checks for failure and disk space first.
func (in *Ingress) commitDirectly(ctx context.Context, view *model.TopicView, records []record, which []int, places []Position) (left []int, err error) {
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

var errNotTried = errors.New("the direct path to the partition is unavailable")

// send queues a batch for the next commit to its partition.
func (d *direct) send(key model.PartitionKey, c *directBatch) {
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
	if d.closed || d.in.clock.Now().Before(l.backoffUntil) {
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

// forget drops the lanes that are idle and not backing off. Caller holds mu.
func (d *direct) forget() {
	now := d.in.clock.Now()
	maps.DeleteFunc(d.lanes, func(_ model.PartitionKey, l *lane) bool { return !l.busy && !now.Before(l.backoffUntil) })
}

// run sends one commit after another until no batch waits.
func (d *direct) run(key model.PartitionKey, l *lane) {
	workers.GrowStack()
	for batch := d.take(l); len(batch) > 0; batch = d.take(l) {
		var recs []model.Record
		for _, c := range batch {
			recs = append(recs, c.recs...)
		}
		receipt, err := d.store(model.Batch{PartitionKey: key, Records: recs}, batch[0].until)
		if err != nil {
			d.mu.Lock()
			l.backoffUntil = d.in.clock.Now().Add(directBackoff)
			d.mu.Unlock()
		}
		at := 0
		for _, c := range batch {
			c.receipt, c.at, c.err = receipt, at, err
			at += len(c.recs)
			close(c.done)
		}
	}
}

// take removes the batches for the next commit from the lane. If there are none, it marks the lane idle.
func (d *direct) take(l *lane) []*directBatch {
	d.mu.Lock()
	defer d.mu.Unlock()
	n := 0
	for size := (commit.Size{}); n < len(l.waiting) && size.Add(l.waiting[n].recs); {
		n++
	}
	batch := slices.Clone(l.waiting[:n])
	l.waiting = slices.Delete(l.waiting, 0, n)
	l.busy = n > 0
	return batch
}

// store commits b in one request. Client.Try would split a large batch, and the WAL could then reroute
// records that an earlier request has stored.
func (d *direct) store(b model.Batch, until time.Time) (model.Receipt, error) {
	leader, _, alive, err := d.in.commits.Placement.Leader(b.Topic, b.Partition)
	if err != nil || leader == nil || !alive {
		return model.Receipt{}, errNotTried
	}
	ctx, cancel := context.WithTimeout(context.Background(), until.Sub(d.in.clock.Now()))
	defer cancel()
	return leader(ctx, b)
}

// begin runs f on a goroutine that Close waits for. It returns false if the direct path is closed.
func (d *direct) begin(f func()) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	if !d.closed {
		d.workers.Go(f)
	}
	return !d.closed
}

// close disables the direct path.
func (d *direct) close() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.closed = true
}
