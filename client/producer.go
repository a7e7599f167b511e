package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"
)

// Defaults of ProducerOptions.
const (
	DefaultBatchMessages = 500
	DefaultBatchBytes    = 1 << 20 // a node counts larger bodies against a separate memory budget
	DefaultLinger        = 5 * time.Millisecond
	DefaultBatchesSent   = 4
	DefaultBufferBytes   = 32 << 20
)

// ProducerOptions configure a Producer. A zero field selects its default.
type ProducerOptions struct {
	BatchMessages int // maximum messages per request, up to BatchMessagesMax
	BatchBytes    int // maximum encoded bytes per request, up to BatchBytesMax; a larger message is sent alone
	// Linger is how long a message waits for a batch to fill while another request is in flight. If none is in
	// flight, the message is sent at once.
	Linger time.Duration
	// InFlight is the maximum number of concurrent requests; the default is DefaultBatchesSent. Messages with
	// the same key keep their order only if InFlight is 1, no request fails, and the topic is ordered or the
	// client uses one node.
	InFlight int
	// BufferMessages and BufferBytes (after encoding) bound the messages that are queued or in flight. Send
	// blocks while the buffer is full, but an empty buffer accepts any message. BufferMessages defaults to two
	// batches per request: one in flight and one filling.
	BufferMessages int
	BufferBytes    int
}

func (o *ProducerOptions) fill() error {
	for _, f := range []struct {
		name     string
		v        *int
		def, max int
	}{
		{"BatchMessages", &o.BatchMessages, DefaultBatchMessages, BatchMessagesMax},
		{"BatchBytes", &o.BatchBytes, DefaultBatchBytes, BatchBytesMax},
		{"InFlight", &o.InFlight, DefaultBatchesSent, 1024},
		{"BufferMessages", &o.BufferMessages, 2 * cmp.Or(o.InFlight, DefaultBatchesSent) * cmp.Or(o.BatchMessages, DefaultBatchMessages), 1 << 24},
		{"BufferBytes", &o.BufferBytes, DefaultBufferBytes, 1 << 34},
	} {
		if *f.v = cmp.Or(*f.v, f.def); *f.v < 1 || *f.v > f.max {
			return fmt.Errorf("narad client: producer: %s %d: want 1 to %d", f.name, *f.v, f.max)
		}
	}
	if o.Linger = cmp.Or(o.Linger, DefaultLinger); o.Linger < 0 {
		return fmt.Errorf("narad client: producer: linger %v: want 0 or more", o.Linger)
	}
	return nil
}

// Producer collects messages from many goroutines into batches, and keeps several batches in flight. It is
// safe for concurrent use. An idle Producer has no goroutine and no timer.
type Producer struct {
	c     *Client
	topic string
	opt   ProducerOptions
	ctx   context.Context // for the requests; canceled by a Close that times out
	stop  context.CancelFunc
	small sync.Pool // *[]byte, for one message each
	large sync.Pool // *[]byte, for one batch each

	mu       sync.Mutex // guards below
	open     *batch     // the batch that is filling, or nil
	ready    []*batch   // full or overdue, waiting for a free request
	live     map[*batch]struct{}
	sending  int // requests in flight, one goroutine each
	messages int // messages and bytes in the buffer
	bytes    int
	room     chan struct{} // closed and replaced when the buffer shrinks; nil = nobody waits
	closed   bool
	lost     error // first failure of a message sent without a callback
	timer    *time.Timer
}

// NewProducer returns a Producer for one topic. The caller must close it.
func (c *Client) NewProducer(topic string, o ProducerOptions) (*Producer, error) {
	if err := o.fill(); err != nil {
		return nil, err
	}
	p := &Producer{c: c, topic: topic, opt: o, live: map[*batch]struct{}{}}
	p.ctx, p.stop = context.WithCancel(context.Background())
	return p, nil
}

// Send queues m and waits for the result. A nil error means that the message is stored, as for
// [Client.Produce]. If ctx ends after the message was queued, it may still be stored and the error is
// [Uncertain].
func (p *Producer) Send(ctx context.Context, m Message) error {
	got := make(chan error, 1)
	if err := p.SendAsync(ctx, m, func(err error) { got <- err }); err != nil {
		return err
	}
	select {
	case err := <-got:
		return err
	case <-ctx.Done():
		return fmt.Errorf("produce to %s: %w", p.topic, &callError{err: ctx.Err(), uncertain: true, retryable: true})
	}
}

// SendAsync queues a copy of m, so the caller may reuse its bytes. It blocks only while the buffer is full. If
// it returns an error, m was not queued and done is not called.
//
// Otherwise done is called once with the result, on a sending goroutine. It must not block or call Flush or
// Close. If done is nil, the next Flush or Close returns the failure.
func (p *Producer) SendAsync(ctx context.Context, m Message, done func(error)) error {
	if err := m.check(); err != nil {
		return fmt.Errorf("produce to %s: %w", p.topic, err)
	}
	if err := ctx.Err(); err != nil {
		return fmt.Errorf("produce to %s: %w", p.topic, err)
	}
	buf := pooled(&p.small)
	defer p.small.Put(buf)
	*buf = appendMessage((*buf)[:0], &m)
	size := len(*buf)
	p.mu.Lock()
	for p.messages > 0 && (p.messages >= p.opt.BufferMessages || p.bytes+size > p.opt.BufferBytes) && !p.closed {
		if p.room == nil {
			p.room = make(chan struct{})
		}
		room := p.room
		p.mu.Unlock()
		select {
		case <-room:
		case <-ctx.Done():
			return fmt.Errorf("produce to %s: buffer is full: %w", p.topic, ctx.Err())
		}
		p.mu.Lock()
	}
	defer p.mu.Unlock()
	if p.closed {
		return fmt.Errorf("produce to %s: %w", p.topic, ErrClosed)
	}
	p.add(*buf, done)
	return nil
}

// add appends an encoded message to the open batch, and sends the batch if it is due. The caller holds mu.
func (p *Producer) add(encoded []byte, done func(error)) {
	if b := p.open; b != nil && len(b.body)+1+len(encoded)+len(batchTail) > p.opt.BatchBytes {
		p.seal()
	}
	if p.open == nil {
		p.open = p.newBatch()
		p.live[p.open] = struct{}{}
	}
	b := p.open
	b.add(encoded, done)
	p.messages++
	p.bytes += len(encoded)
	switch {
	case len(b.items) >= p.opt.BatchMessages || len(b.body) >= p.opt.BatchBytes, p.sending == 0:
		p.seal()
	case len(b.items) == 1:
		p.linger(b)
	}
}

// linger seals b after the linger time if it is still open. The caller holds mu.
func (p *Producer) linger(b *batch) {
	p.timer = time.AfterFunc(p.opt.Linger, func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		switch {
		case p.open != b:
		case p.sending < p.opt.InFlight:
			p.seal()
		default:
			b.overdue = true // keeps filling until a request is free
		}
	})
}

// seal closes the open batch and sends it if a request is free. The caller holds mu.
func (p *Producer) seal() {
	if p.open == nil {
		return
	}
	p.enqueue(p.open)
	if p.sending < p.opt.InFlight {
		p.sending++
		go p.run()
	}
}

// run sends batches until none is due.
func (p *Producer) run() {
	for {
		b := p.due()
		if b == nil {
			return
		}
		p.send(b)
		p.finish(b)
	}
}

// due returns the next batch to send, or nil if the sender should exit. The last sender also takes the open
// batch, because a batch lingers only while a request is in flight.
func (p *Producer) due() *batch {
	p.mu.Lock()
	defer p.mu.Unlock()
	if b := p.open; len(p.ready) == 0 && b != nil && (b.overdue || p.sending == 1) {
		p.enqueue(b)
	}
	if len(p.ready) == 0 {
		p.sending--
		return nil
	}
	b := p.ready[0]
	p.ready[0] = nil
	p.ready = p.ready[1:]
	return b
}

// enqueue moves the open batch to the ready queue. The caller holds mu.
func (p *Producer) enqueue(b *batch) {
	if p.timer != nil {
		p.timer.Stop()
		p.timer = nil
	}
	p.ready = append(p.ready, b)
	p.open = nil
}

// finish frees the buffer space of b after all its results are reported.
func (p *Producer) finish(b *batch) {
	p.mu.Lock()
	p.messages -= len(b.items)
	p.bytes -= b.encoded
	delete(p.live, b)
	if p.lost == nil {
		p.lost = b.lost
	}
	if p.room != nil {
		close(p.room)
		p.room = nil
	}
	p.mu.Unlock()
	p.recycle(b)
	close(b.done)
}

// Flush sends all queued messages immediately and waits for their results. It returns the first failure, since
// the last Flush, of a message that was sent without a callback.
func (p *Producer) Flush(ctx context.Context) error {
	p.mu.Lock()
	p.seal()
	wait := slices.Collect(maps.Keys(p.live))
	p.mu.Unlock()
	for _, b := range wait {
		select {
		case <-b.done:
		case <-ctx.Done():
			return fmt.Errorf("flush %s: %w", p.topic, ctx.Err())
		}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	err := p.lost
	p.lost = nil
	return err
}

// Close stops accepting messages and then flushes like [Producer.Flush]. If ctx ends first, the remaining
// messages fail, with an [Uncertain] error if they may have been stored. Close may be called more than once.
func (p *Producer) Close(ctx context.Context) error {
	p.mu.Lock()
	p.closed = true
	if p.room != nil {
		close(p.room) // blocked senders wake up and return ErrClosed
		p.room = nil
	}
	p.mu.Unlock()
	err := p.Flush(ctx)
	p.stop()
	if ctx.Err() != nil { // the canceled requests end immediately
		err = errors.Join(err, p.Flush(context.WithoutCancel(ctx)))
	}
	return err
}
