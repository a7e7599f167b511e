package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"time"
)

// Defaults and bounds of ConsumeOptions.
const (
	DefaultWait  = 10 * time.Second
	DefaultGrace = 30 * time.Second
	// pollersMax bounds the concurrent receive requests of one Consume.
	pollersMax = 8
	// messagesPerPoller is how many messages in flight justify one more poller.
	messagesPerPoller = ReceiveMax
	// workersMax and inFlightMax bound Workers and InFlight.
	workersMax  = 1 << 16
	inFlightMax = 1 << 20
	// lingerMax is how long a finished message waits for others to share an ack request.
	lingerMax = 2 * time.Millisecond
	// cancelWait is how long handlers have to return after their contexts are canceled.
	cancelWait = time.Second
	// receiveGrace is how long receive requests in flight may continue after a shutdown begins. A response
	// that nobody reads would leave its messages leased until they time out.
	receiveGrace = 100 * time.Millisecond
	// settleWait is the minimum time that a shutdown allows for the last acks and nacks.
	settleWait = 5 * time.Second
)

// Handler processes one message. Returning nil acks the message. An error or a panic nacks it, with the error's
// text as the reason. The topic's RetryBackoff decides when it is redelivered, and its MaxDeliveries how often. On a
// topic without RetryBackoff the nack itself waits, for a time that grows with the delivery count (see [WithBackoff]).
// [RetryAfter] and [DeadLetter] decide for one message. Returning [ErrLetLapse] neither acks nor nacks it.
//
// The context is canceled when the grace period of a shutdown ends, and when the lease is lost. In the second
// case its cause is [ErrLeaseLost], and the handler should stop because another consumer may have the message.
type Handler func(ctx context.Context, d Delivery) error

// ErrLetLapse, returned or wrapped by a Handler, lets the message's lease expire. The message is redelivered
// after the visibility timeout, even if this process exits in the meantime.
var ErrLetLapse = errors.New("narad client: the lease is left to expire")

var errGoexit = errors.New("the handler called runtime.Goexit")

// ConsumeOptions configure Consume. A zero field selects its default.
type ConsumeOptions struct {
	Workers int // number of concurrent handlers; default 1
	// InFlight is the maximum number of leased messages: those in a handler, waiting for a worker, or waiting
	// to be acked. A value above Workers hides network latency from the handlers, but prefetched messages are
	// unavailable to other consumers. The default is twice Workers.
	InFlight int
	Wait     time.Duration // duration of one long poll; default DefaultWait
	Grace    time.Duration // time for running handlers to finish at shutdown; default DefaultGrace
	Pin      Pin           // restricts the consumer to one partition
	// Lease replaces the topic's visibility timeout for this consumer: 1 second to 12 hours. Leases are extended
	// while their handlers run, so it is how long the messages of a crashed consumer stay hidden.
	Lease time.Duration
}

func (o *ConsumeOptions) fill() error {
	o.Workers = cmp.Or(o.Workers, 1)
	o.InFlight = cmp.Or(o.InFlight, 2*o.Workers)
	o.Wait, o.Grace = cmp.Or(o.Wait, DefaultWait), cmp.Or(o.Grace, DefaultGrace)
	switch {
	case o.Workers < 1 || o.Workers > workersMax:
		return fmt.Errorf("narad client: consume: %d workers: want 1 to %d", o.Workers, workersMax)
	case o.InFlight < o.Workers || o.InFlight > inFlightMax:
		return fmt.Errorf("narad client: consume: InFlight %d with %d workers: want at least Workers, at most %d", o.InFlight, o.Workers, inFlightMax)
	case o.Lease != 0 && (o.Lease < time.Second || o.Lease > leaseMax):
		return fmt.Errorf("narad client: consume: a lease of %v: want 1s to 12h", o.Lease)
	case min(o.Wait, o.Grace) < time.Millisecond:
		return fmt.Errorf("narad client: consume: wait %v, grace %v: want 1ms or more, with a unit as in 30 * time.Second", o.Wait, o.Grace)
	}
	return nil
}

// Consume runs h on the messages of a topic until ctx ends, and then returns nil. It receives batches by long
// polling, extends the leases of waiting and running messages, sends acks and nacks in batches in the
// background, and retries transient failures. It returns early only for a permanent error: the topic does not
// exist, the user may not consume it, or, at the start, the server's certificate is not trusted.
//
// When ctx ends, Consume stops receiving and nacks the messages that no handler has started. It waits for
// running handlers for o.Grace and then cancels their contexts. It returns once every message is acked or
// nacked, or the attempts to do so have timed out. If a handler ignores the cancellation, Consume abandons it
// and returns an error.
//
// On an ordered topic, the handlers of one key run one at a time and in order, whatever o.Workers is. After a
// handler fails, the later messages of its key are not handled until the failed one is acked or dead-lettered.
//
// Consume reads the topic's settings at the start, and again after a lost lease or a failed handler in case they changed.
func (c *Client) Consume(ctx context.Context, topic string, h Handler, o ConsumeOptions) error {
	if err := o.fill(); err != nil {
		return err
	}
	settings, err := c.awaitSettings(ctx, topic, o.Pin)
	if err != nil {
		if ctx.Err() != nil {
			return nil
		}
		return fmt.Errorf("consume %s: %w", topic, err)
	}
	k := newConsumer(c, topic, h, o, settings)
	if settings.Ordering == OrderingKey {
		k.order = &keyOrder{behind: map[string][]*lease{}}
	}
	return k.run(ctx)
}

// consumer is the state of one Consume call.
type consumer struct {
	c          *Client
	topic      string
	handle     Handler
	opt        ConsumeOptions
	visibility *visibility
	order      *keyOrder // nil = the topic is not ordered

	slots   *slots
	work    chan *lease // leased messages for the next free worker; has room for every slot
	leases  *leases
	ackers  *settler
	nackers *settler

	delayed      sync.WaitGroup // failed messages that are waiting to be nacked
	delayedCount atomic.Int64   // their number

	base   context.Context // for handlers, acks and nacks; outlives the caller's context
	cancel context.CancelCauseFunc
	busy   atomic.Int64 // handlers running

	polling   context.Context // ends when the consumer stops
	receiving context.Context // for receive requests; ends shortly after polling
	polls     atomic.Int64    // receive requests of pollers in flight
	refilling sync.RWMutex    // read-locked during a refill, which adds to work
}

func newConsumer(c *Client, topic string, h Handler, o ConsumeOptions, settings Topic) *consumer {
	k := &consumer{
		c: c, topic: topic, handle: h, opt: o, visibility: newVisibility(cmp.Or(o.Lease, settings.VisibilityTimeout)),
		slots: newSlots(o.InFlight), work: make(chan *lease, o.InFlight),
	}
	k.visibility.backoff.Store(len(settings.RetryBackoff) > 0)
	k.leases = newLeases(k)
	k.ackers = newSettler(k, modeAck)
	k.nackers = newSettler(k, modeNack)
	return k
}

// run starts the consumer's stages, and stops each one after the stage that feeds it.
func (k *consumer) run(ctx context.Context) error {
	k.base, k.cancel = context.WithCancelCause(context.WithoutCancel(ctx))
	defer k.cancel(context.Canceled)
	polling, stop := context.WithCancelCause(ctx) // also canceled by a poller's permanent error
	defer stop(nil)
	receiving, abort := context.WithCancel(k.base)
	defer abort()
	context.AfterFunc(polling, func() { time.AfterFunc(receiveGrace, abort) })
	k.polling, k.receiving = polling, receiving

	var settlers, extending, pollers, workers sync.WaitGroup
	k.ackers.start(&settlers)
	k.nackers.start(&settlers)
	extendCtx, stopExtending := context.WithCancel(k.base)
	defer stopExtending()
	extending.Go(func() { k.refreshVisibility(extendCtx) })
	extending.Go(func() { k.leases.run(extendCtx) })
	for range k.opt.Workers {
		workers.Go(func() { k.worker(polling) })
	}
	for range min(1+(k.opt.InFlight-1)/messagesPerPoller, pollersMax) {
		pollers.Go(func() {
			if err := k.poll(polling, receiving); err != nil {
				stop(err)
			}
		})
	}
	pollers.Wait()
	k.refilling.Lock()
	close(k.work) // the workers nack what is left
	k.refilling.Unlock()
	began := time.Now()
	drainErr := k.drain(&workers)
	k.delayed.Wait()
	giveUp := time.AfterFunc(max(k.opt.Grace-time.Since(began), settleWait), func() { k.cancel(context.Canceled) })
	defer giveUp.Stop()
	close(k.ackers.done)
	close(k.nackers.done)
	settlers.Wait()
	k.ackers.retry.Wait()
	k.nackers.retry.Wait()
	stopExtending()
	extending.Wait()
	if cause := context.Cause(polling); ctx.Err() == nil && cause != nil {
		return errors.Join(fmt.Errorf("consume %s: %w", k.topic, cause), drainErr)
	}
	return drainErr
}

// drain waits for the handlers: first for Grace, then briefly after canceling their contexts.
func (k *consumer) drain(workers *sync.WaitGroup) error {
	done := make(chan struct{})
	go func() { workers.Wait(); close(done) }()
	for _, wait := range []time.Duration{k.opt.Grace, cancelWait} {
		t := time.NewTimer(wait)
		select {
		case <-done:
			t.Stop()
			return nil
		case <-t.C:
			k.leases.cancelAll(context.Canceled)
		}
	}
	return fmt.Errorf("consume %s: %d handlers did not return after their contexts were canceled", k.topic, k.busy.Load())
}

// poll receives messages while slots are free. It returns nil when ctx ends, or a permanent error. The
// requests use receiving, which ends shortly after ctx.
func (k *consumer) poll(ctx, receiving context.Context) error {
	for fails := 0; ; {
		n := k.slots.take(ctx, ReceiveMax)
		if n == 0 {
			return nil
		}
		k.polls.Add(1)
		ds, err := k.c.Receive(receiving, k.topic, ReceiveOptions{Wait: k.opt.Wait, Max: n, Pin: k.opt.Pin, Lease: k.opt.Lease})
		k.polls.Add(-1)
		k.slots.give(n - len(ds))
		k.enqueue(ds)
		switch {
		case ctx.Err() != nil:
			return nil
		case err == nil:
			fails = 0
		case len(ds) == 0 && !Retryable(err) && errors.As(err, new(*Error)), errors.Is(err, ErrClosed):
			return err
		default:
			fails++
			k.c.opt.log.Warn("receive failed; retrying", "topic", k.topic, "err", err)
			if !pause(ctx, k.c.backoff(fails)) {
				return nil
			}
		}
	}
}

// enqueue passes messages that were just received, and that have a slot each, to the workers.
func (k *consumer) enqueue(ds []Delivery) {
	k.slots.waiting.Add(int64(len(ds)))
	for _, l := range k.admit(k.leases.add(ds, time.Now())) {
		k.work <- l // has room for every slot
	}
}

// worker runs the handler on one message at a time. After ctx ends it nacks the messages instead.
func (k *consumer) worker(ctx context.Context) {
	run := func(l *lease) {
		if ctx.Err() != nil {
			if k.visibility.backoff.Load() {
				l.nack.RetryAfter = RetryNow // it has not failed
			}
			k.nackers.put(l)
		} else {
			k.process(ctx, l)
		}
	}
	for l := range k.work {
		k.takeTurns(l, run)
	}
}

// process runs the handler on one message and queues the ack or nack. polling ends when the consumer stops.
func (k *consumer) process(polling context.Context, l *lease) {
	ctx, ok := k.leases.begin(k.base, l)
	if !ok { // its lease was lost while it waited
		k.slots.give(1)
		return
	}
	k.busy.Add(1)
	err := errGoexit
	defer func() {
		k.busy.Add(-1)
		k.handleResult(polling, l, err)
	}()
	err = k.call(ctx, l.d)
}

// handleResult acks, nacks or abandons a message according to its handler's result.
func (k *consumer) handleResult(polling context.Context, l *lease, err error) {
	if err == nil {
		l.handled = true
		k.ackers.put(l)
		return
	}
	about := []any{"topic", k.topic, "partition", l.d.Partition, "offset", l.d.Offset, "delivery", l.d.DeliveryCount, "err", err}
	if errors.Is(err, ErrLetLapse) {
		k.c.opt.log.Info("message will be redelivered when its lease expires", about...)
		k.abandon(l)
		return
	}
	k.c.opt.log.Warn("handler failed; message will be redelivered", about...)
	k.visibility.markStale()
	if l.nack = nackFor(err); l.nack.RetryAfter != 0 || l.nack.Dead || k.visibility.backoff.Load() {
		k.nackers.put(l)
		return
	}
	k.nackAfterDelay(polling, l)
}

// nackAfterDelay nacks a failed message after a delay that grows with its delivery count. The message frees its slot
// during the delay, unless InFlight messages are already delayed. That slows down a consumer for which
// everything fails.
func (k *consumer) nackAfterDelay(polling context.Context, l *lease) {
	k.leases.end(l)
	if polling.Err() != nil {
		k.nackers.put(l)
		return
	}
	if k.delayedCount.Add(1) <= int64(k.opt.InFlight) {
		l.slots = 0
		k.slots.give(1)
	}
	k.delayed.Go(func() {
		t := time.NewTimer(k.c.backoff(l.d.DeliveryCount))
		defer t.Stop()
		select {
		case <-t.C:
		case <-polling.Done():
		}
		k.delayedCount.Add(-1)
		k.nackers.put(l)
	})
}

// idle reports whether no message is in a handler or waiting for one, so that an ack batch need not linger.
func (k *consumer) idle() bool { return k.busy.Load() == 0 && k.slots.waiting.Load() <= 0 }

// call runs the handler and turns a panic into an error.
func (k *consumer) call(ctx context.Context, d Delivery) (err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("handler panicked: %v\n%s", p, debug.Stack())
		}
	}()
	return k.handle(ctx, d)
}
