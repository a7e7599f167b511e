package loadgen

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/narad-mq/narad/client"
	"github.com/narad-mq/narad/internal/base/clock"
)

const (
	consumeBatchMax = 100                   // messages that a node leases at once
	failurePause    = 50 * time.Millisecond // after a failed request
	progressEvery   = 500 * time.Millisecond
)

// run is one measurement in progress.
type run struct {
	Options
	producer, consumer *client.Client
	// senders is how many workers share the rate.
	senders int

	start    time.Time
	took     time.Duration
	messages atomic.Int64 // done: produced, or consumed and acked
	failed   atomic.Int64 // requests that failed
	lastErr  atomic.Pointer[error]

	produced atomic.Int64 // e2e only: messages produced, while messages counts those consumed

	mu      sync.Mutex // guards latency
	latency histogram
}

// prepare creates the run's topic and returns a function that deletes it.
func (b *run) prepare(ctx context.Context) (cleanup func() error, err error) {
	if b.Topic != "" {
		_, err := b.producer.DescribeTopic(ctx, b.Topic)
		if err != nil {
			return nil, fmt.Errorf("bench topic %q: %w", b.Topic, err)
		}
		return func() error { return nil }, nil
	}
	b.Topic = fmt.Sprintf("bench-%08x", rand.Uint32())
	_, err = b.producer.CreateTopic(ctx, client.CreateTopic{Name: b.Topic, Partitions: b.Partitions})
	if err != nil {
		return nil, fmt.Errorf("create bench topic %q: %w", b.Topic, err)
	}
	return func() error {
		if err := b.producer.DeleteTopic(context.WithoutCancel(ctx), b.Topic); err != nil {
			return fmt.Errorf("delete bench topic %q: %w", b.Topic, err)
		}
		return nil
	}, nil
}

// worker is one connection of a run.
type worker struct {
	run     *run
	latency histogram
	next    time.Time     // when a paced worker may send again
	period  time.Duration // between requests; 0 = no pacing
	tmpl    template
	batch   []client.Message
}

// measure runs n workers until the duration is over, then merges their results. Each worker calls loop until
// it returns false.
func (b *run) measure(ctx context.Context, n int, loop func(context.Context, *worker, int) bool) {
	ctx, cancel := context.WithTimeout(ctx, b.Duration)
	defer cancel()
	var wg sync.WaitGroup
	b.start = time.Now()
	for i := range n {
		wg.Go(func() {
			w := b.newWorker()
			for ctx.Err() == nil && loop(ctx, w, i) {
			}
			b.mu.Lock()
			b.latency.merge(&w.latency)
			b.mu.Unlock()
		})
	}
	done := make(chan struct{})
	go func() { wg.Wait(); close(done) }()
	b.progress(done)
	b.took = time.Since(b.start)
}

func (b *run) newWorker() *worker {
	w := &worker{run: b, tmpl: slices.Clone(b.Message), next: time.Now()}
	if b.Rate > 0 {
		w.period = time.Duration(float64(b.senders*b.Batch) / b.Rate * float64(time.Second))
		w.next = w.next.Add(time.Duration(rand.Int64N(int64(w.period) + 1)))
	}
	return w
}

// progress prints a line every half second on a terminal until done.
func (b *run) progress(done <-chan struct{}) {
	if b.Terminal == nil {
		<-done
		return
	}
	tick := time.NewTicker(progressEvery)
	defer tick.Stop()
	var last int64
	for {
		select {
		case <-done:
			fmt.Fprint(b.Terminal, "\r"+strings.Repeat(" ", 70)+"\r")
			return
		case <-tick.C:
			n := b.messages.Load()
			fmt.Fprintf(b.Terminal, "\r%s: %6.1f s  %9d messages  %8.0f msg/s  %d errors ", b.Workload,
				time.Since(b.start).Seconds(), n, float64(n-last)/progressEvery.Seconds(), b.failed.Load())
			last = n
		}
	}
}

// pace waits until the worker may send; false = the run is over.
func (w *worker) pace(ctx context.Context) bool {
	if w.period == 0 {
		return true
	}
	if d := time.Until(w.next); d > 0 && !clock.Sleep(ctx, clock.Real(), d) {
		return false
	}
	w.next = w.next.Add(w.period)
	return true
}

// fail counts a failed request and slows its worker down, so that a failing server is not flooded. Errors
// caused by the end of the run do not count.
func (w *worker) fail(ctx context.Context, err error) {
	if ctx.Err() != nil {
		return
	}
	w.run.failed.Add(1)
	w.run.lastErr.Store(&err)
	clock.Sleep(ctx, clock.Real(), failurePause)
}

// produceOnce sends one request's worth of messages.
func (w *worker) produceOnce(ctx context.Context) (n int, err error) {
	b := w.run
	w.tmpl.stamp(time.Now().UnixNano())
	m := client.Message{Payload: w.tmpl}
	// Wait for a request that was sent, so that every accepted message is counted.
	ctx = context.WithoutCancel(ctx)
	if b.Batch == 1 {
		return 1, b.producer.Produce(ctx, b.Topic, m)
	}
	w.batch = w.batch[:0]
	for range b.Batch {
		w.batch = append(w.batch, m)
	}
	return len(w.batch), b.producer.ProduceBatch(ctx, b.Topic, w.batch)
}

// produce is the workload Produce.
func (b *run) produce(ctx context.Context) error {
	if b.Batching {
		return b.produceBatching(ctx)
	}
	b.measure(ctx, b.Connections, func(ctx context.Context, w *worker, _ int) bool {
		if !w.pace(ctx) {
			return false
		}
		t := time.Now()
		n, err := w.produceOnce(ctx)
		if err != nil {
			w.fail(ctx, err)
			return true
		}
		w.latency.record(time.Since(t))
		b.messages.Add(int64(n))
		return true
	})
	return nil
}

// fill stores n messages in batches before a consume run.
func (b *run) fill(ctx context.Context, n int) error {
	var left atomic.Int64
	left.Store(int64(n))
	var wg sync.WaitGroup
	var failed atomic.Pointer[error]
	for range 8 {
		wg.Go(func() {
			m := client.Message{Payload: slices.Clone(b.Message)}
			size := max(1, min(100, (4<<20)/len(b.Message)))
			for failed.Load() == nil && left.Add(int64(-size)) > int64(-size) {
				if err := b.producer.ProduceBatch(ctx, b.Topic, slices.Repeat([]client.Message{m}, size)); err != nil {
					failed.Store(&err)
				}
			}
		})
	}
	wg.Wait()
	if err := failed.Load(); err != nil {
		return fmt.Errorf("fill topic %q: %w", b.Topic, *err)
	}
	return nil
}

// consume is the workload Consume.
func (b *run) consume(ctx context.Context) error {
	if b.Handlers {
		return b.consumeHandlers(ctx)
	}
	if err := b.fill(ctx, b.Fill); err != nil {
		return err
	}
	b.measure(ctx, b.Connections, func(ctx context.Context, w *worker, _ int) bool {
		if !w.pace(ctx) {
			return false
		}
		t := time.Now()
		ds, err := w.take(ctx, time.Second)
		if err == nil && len(ds) == 0 {
			return false
		}
		if err == nil {
			err = w.settle(ctx, ds)
		}
		if err != nil {
			w.fail(ctx, err)
			return true
		}
		w.latency.record(time.Since(t))
		return true
	})
	return nil
}

// take leases one request's worth of messages.
func (w *worker) take(ctx context.Context, wait time.Duration) ([]client.Delivery, error) {
	b := w.run
	return b.consumer.Receive(ctx, b.Topic, client.ReceiveOptions{Wait: wait, Max: min(b.Batch, consumeBatchMax)})
}

// settle acks what take leased and counts it.
func (w *worker) settle(ctx context.Context, ds []client.Delivery) (err error) {
	b := w.run
	ctx = context.WithoutCancel(ctx)
	if len(ds) == 1 {
		err = b.consumer.Ack(ctx, b.Topic, ds[0].Handle)
	} else {
		handles := make([]string, len(ds))
		for i := range ds {
			handles[i] = ds[i].Handle
		}
		var each []error
		if each, err = b.consumer.AckBatch(ctx, b.Topic, handles); err == nil {
			err = errors.Join(each...)
		}
	}
	if err == nil {
		b.messages.Add(int64(len(ds)))
	}
	return err
}

// e2e is the workload EndToEnd: even workers produce, odd ones consume and ack.
func (b *run) e2e(ctx context.Context) error {
	b.senders = (b.Connections + 1) / 2
	b.measure(ctx, b.Connections, func(ctx context.Context, w *worker, i int) bool {
		if i%2 == 1 {
			return w.consumeTimed(ctx)
		}
		if !w.pace(ctx) {
			return false
		}
		n, err := w.produceOnce(ctx)
		if err != nil {
			w.fail(ctx, err)
			return true
		}
		b.produced.Add(int64(n))
		return true
	})
	return nil
}

// consumeTimed takes messages, records how old each was on arrival, and acks them.
func (w *worker) consumeTimed(ctx context.Context) bool {
	ds, err := w.take(ctx, time.Second)
	now := time.Now().UnixNano()
	if err == nil && len(ds) > 0 {
		for _, d := range ds {
			if sent := stampOf(d.Payload); sent > 0 {
				w.latency.record(time.Duration(now - sent))
			}
		}
		err = w.settle(ctx, ds)
	}
	if err != nil {
		w.fail(ctx, err)
	}
	return true
}
