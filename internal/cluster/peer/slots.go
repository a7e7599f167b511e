package peer

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/noderpc"
)

// slots limits the settle requests in flight to each node and batches the settlements that wait for
// a slot (SET-2).
type slots struct {
	limit int // maximum in flight to one node

	mu     sync.Mutex // guards owners and everything reachable from it
	owners map[string]*nodeSlots
}

// nodeSlots is the state for one node. It exists only while requests to that node are in flight.
type nodeSlots struct {
	inFlight int
	queue    []*settler // arrival order
	queued   int        // number of settlements in queue
}

// settler is a caller that waits for a slot. It leaves the queue in one of three ways: it removes
// itself, it is chosen to send a batch when a slot is released, or it joins a batch that another
// settler sends.
type settler struct {
	list  []settlement
	until time.Time // the caller's deadline

	taken bool        // guarded by slots.mu: it is in a batch
	batch []*settler  // set together with taken on the settler that sends the batch; includes that settler
	wake  chan wakeup // capacity 1
}

// wakeup tells a settler either to send the batch (run) or the result of its settlements.
type wakeup struct {
	run  bool
	errs []error
	err  error
}

// acquire takes a slot for addr and returns nil. If none is free, it queues and returns a settler.
func (s *slots) acquire(addr string, list []settlement, until time.Time) (*settler, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	o := s.owners[addr]
	if o == nil {
		o = &nodeSlots{}
		s.owners[addr] = o
	}
	if o.inFlight < s.limit {
		o.inFlight++
		return nil, nil
	}
	if o.queued+len(list) > settleQueueMax {
		return nil, fmt.Errorf("%w: %d settlements wait for %s already", ErrUnreached, o.queued, addr)
	}
	w := &settler{list: list, until: until, wake: make(chan wakeup, 1)}
	o.queue = append(o.queue, w)
	o.queued += len(list)
	return w, nil
}

// dequeue removes w from the queue. It returns false if w is already in a batch.
func (s *slots) dequeue(addr string, w *settler) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if w.taken {
		return false
	}
	o := s.owners[addr]
	for i, q := range o.queue {
		if q == w {
			o.queue = append(o.queue[:i], o.queue[i+1:]...)
			o.queued -= len(w.list)
			break
		}
	}
	return true
}

// release frees a slot for addr. If settlers are waiting, the slot passes to the oldest ones, as
// many as fit in one request. The newest of those sends the batch, because it has the most time
// left. together is false for a node that does not support AckBatch.
func (s *slots) release(addr string, together bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	o := s.owners[addr]
	if len(o.queue) == 0 {
		if o.inFlight--; o.inFlight == 0 {
			delete(s.owners, addr)
		}
		return
	}
	n, size := 0, 0
	for n < len(o.queue) {
		size += len(o.queue[n].list)
		if n > 0 && (!together || size > coalesceMax) {
			break
		}
		n++
	}
	batch := append([]*settler(nil), o.queue[:n]...)
	rest := copy(o.queue, o.queue[n:])
	clear(o.queue[rest:])
	o.queue = o.queue[:rest]
	for _, w := range batch {
		w.taken = true
		o.queued -= len(w.list)
	}
	runner := batch[n-1]
	runner.batch = batch
	runner.wake <- wakeup{run: true}
}

// Settle acks, extends or nacks a delivery on its partition's leader. Under load the request may be
// batched with others, but each gets its own result. The errors are those of Queue.Settle. After
// ErrUnreached nothing was applied; after any other error that is not a *StatusError, the outcome
// is unknown.
func (c *Client) Settle(ctx context.Context, addr, topic string, s model.Settlement) error {
	errs, err := c.SettleMany(ctx, addr, topic, []model.Settlement{s})
	if err != nil {
		return err
	}
	return errs[0]
}

// SettleMany settles up to 100 deliveries of one topic in one request, or one by one if the
// leader's release requires that. It returns an error or nil for each delivery. The second result
// is an error that applies to all of them; see Settle.
func (c *Client) SettleMany(ctx context.Context, addr, topic string, batch []model.Settlement) ([]error, error) {
	if len(batch) == 0 || len(batch) > repliesMax {
		return nil, fmt.Errorf("%w: %d settlements, want 1 to %d", model.ErrInvalid, len(batch), repliesMax)
	}
	list := make([]settlement, len(batch))
	for i, s := range batch {
		if int(s.Op) >= len(settleOps) {
			return nil, fmt.Errorf("%w: %s", model.ErrInvalid, s.Op)
		}
		if err := s.Check(); err != nil {
			return nil, toStatusError(noderpc.OpAckBatch, err)
		}
		list[i] = settlement{s, topic}
	}
	ctx, cancel := context.WithTimeout(ctx, settleBudget)
	defer cancel()
	if err := ctx.Err(); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrUnreached, err)
	}
	w, err := c.slots.acquire(addr, list, c.clock.Now().Add(settleBudget))
	if err != nil {
		return nil, err
	}
	if w == nil {
		defer c.releaseSlot(addr)
		return c.settleList(ctx, addr, list)
	}
	select {
	case t := <-w.wake:
		return c.handleWakeup(ctx, addr, w, t)
	case <-ctx.Done():
	}
	if c.slots.dequeue(addr, w) {
		return nil, fmt.Errorf("%w: no slot for a settlement at %s: %w", ErrUnreached, addr, ctx.Err())
	}
	if w.batch == nil { // another settler sends the batch
		select {
		case t := <-w.wake:
			return t.errs, t.err
		default:
			return nil, fmt.Errorf("settlement at %s, in a batch that is in flight: %w", addr, ctx.Err())
		}
	}
	return c.handleWakeup(ctx, addr, w, <-w.wake)
}

// handleWakeup sends the batch if w was chosen to, and otherwise returns w's result. The batch is
// sent even if w's caller has gone, within w's deadline.
func (c *Client) handleWakeup(ctx context.Context, addr string, w *settler, t wakeup) ([]error, error) {
	if !t.run {
		return t.errs, t.err
	}
	defer c.releaseSlot(addr)
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), w.until.Sub(c.clock.Now()))
	defer cancel()
	var list []settlement
	for _, m := range w.batch {
		list = append(list, m.list...)
	}
	errs, err := c.settleList(ctx, addr, list)
	for _, m := range w.batch {
		t = wakeup{err: err}
		if err == nil {
			t.errs, errs = errs[:len(m.list)], errs[len(m.list):]
		}
		if m != w {
			m.wake <- t
		}
	}
	return t.errs, t.err // the result of the last settler, which is w
}

func (c *Client) releaseSlot(addr string) { c.slots.release(addr, c.canUse(addr, featureAckBatch)) }

// settleList sends settlements in one request, or one by one if the peer requires that.
func (c *Client) settleList(ctx context.Context, addr string, list []settlement) ([]error, error) {
	if slices.ContainsFunc(list, settlement.detailed) {
		return c.settleDetailed(ctx, addr, list)
	}
	if len(list) > 1 && c.canUse(addr, featureAckBatch) {
		errs, err := c.settleTogether(ctx, addr, list)
		if err == nil || !errors.Is(err, ErrUnsupported) {
			return errs, err
		}
		c.unsupported.remember(addr, featureAckBatch)
		c.log.Debug("peer of an older release: settling one by one", "peer", addr)
	}
	errs := make([]error, len(list))
	for i := range list {
		errs[i] = c.settleOne(ctx, addr, &list[i])
	}
	return errs, nil
}

// settleDetailed is settleList if any settlement has details. A peer that does not know details gets
// only the other settlements: none is applied without its details (FMT-26).
func (c *Client) settleDetailed(ctx context.Context, addr string, list []settlement) (errs []error, err error) {
	if c.canUse(addr, featureDetails) {
		errs, err = c.settleTogether(ctx, addr, list)
		if !errors.Is(err, ErrUnsupported) && !errors.Is(err, model.ErrTrailingData) {
			return errs, err
		}
		errs = nil // the rejection is not remembered: the next request may find the peer upgraded
	}
	if plain := slices.DeleteFunc(slices.Clone(list), settlement.detailed); len(plain) > 0 {
		if errs, err = c.settleList(ctx, addr, plain); err != nil {
			return nil, err
		}
	}
	for i, s := range list {
		if s.detailed() {
			errs = slices.Insert(errs, i, errNoDetails())
		}
	}
	return errs, nil
}

func (c *Client) settleTogether(ctx context.Context, addr string, list []settlement) ([]error, error) {
	e := c.encoder()
	defer c.recycle(e)
	appendSettlements(e, list)
	res, err := accepted(c.send(ctx, addr, noderpc.OpAckBatch, *e))
	if err != nil {
		return nil, err
	}
	errs, err := decodeResults(noderpc.NewDecoder(res.Body), len(list))
	if err != nil {
		return nil, fmt.Errorf("%s at %s: response: %w", noderpc.OpAckBatch, addr, err)
	}
	return errs, nil
}

func (c *Client) settleOne(ctx context.Context, addr string, s *settlement) error {
	e := c.encoder()
	defer c.recycle(e)
	s.appendTarget(e)
	_, err := accepted(c.send(ctx, addr, settleOps[s.Op], *e))
	return err
}
