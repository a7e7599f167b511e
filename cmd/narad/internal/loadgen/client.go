package loadgen

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/narad-mq/narad/client"
)

// batchingSenders is the number of goroutines that feed the batching producer.
const batchingSenders = 4

// produceBatching measures the client's batching Producer, with one batch in flight per connection. Latency is
// measured per message, from Send to its result, and includes the time in the producer's buffer.
func (b *run) produceBatching(ctx context.Context) error {
	p, err := b.producer.NewProducer(b.Topic, client.ProducerOptions{BatchMessages: b.Batch, InFlight: b.Connections})
	if err != nil {
		return OptionsError{err}
	}
	b.senders = batchingSenders
	b.measure(ctx, batchingSenders, func(ctx context.Context, w *worker, _ int) bool {
		if !w.pace(ctx) {
			return false
		}
		sent := time.Now()
		err := p.SendAsync(ctx, client.Message{Payload: w.tmpl}, func(err error) {
			if err != nil {
				w.fail(context.Background(), err)
				return
			}
			b.messages.Add(1)
			b.mu.Lock()
			b.latency.record(time.Since(sent))
			b.mu.Unlock()
		})
		if err != nil {
			w.fail(ctx, err)
		}
		return true
	})
	if err := p.Close(context.WithoutCancel(ctx)); err != nil {
		return fmt.Errorf("close the producer: %w", err)
	}
	b.took = time.Since(b.start) // includes the batches that were still in flight
	return nil
}

// consumeHandlers measures the client's Consume, with one no-op handler per connection. It records no latency,
// because a handler does not see the requests.
func (b *run) consumeHandlers(ctx context.Context) error {
	if err := b.fill(ctx, b.Fill); err != nil {
		return OptionsError{err}
	}
	ctx, stop := context.WithTimeout(ctx, b.Duration)
	defer stop()
	var last atomic.Int64 // arrival of the last message, in nanoseconds since the start
	b.start = time.Now()
	handler := func(context.Context, client.Delivery) error {
		last.Store(int64(time.Since(b.start)))
		if b.messages.Add(1) >= int64(b.Fill) {
			stop()
		}
		return nil
	}
	err := b.producer.Consume(ctx, b.Topic, handler, client.ConsumeOptions{Workers: b.Connections, InFlight: b.Connections * min(b.Batch, consumeBatchMax)})
	b.took = time.Duration(max(last.Load(), 1))
	return err
}
