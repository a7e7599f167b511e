package main

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"
)

const (
	// maxSeconds bounds a run, and with it the ledger and the memory of Redis.
	maxSeconds = 60
	// patience is how long any step may take, beyond the length of the run, before it counts as an error.
	patience = 2 * time.Minute
)

// verification consumes the messages of a load that has no consumers, after the clock has stopped.
var verification = load{consumers: 4, batch: 100}

// A result is what one run measured.
type result struct {
	messages             int64
	elapsed              time.Duration
	serverCPU, driverCPU time.Duration
	p50, p99             time.Duration // from before a produce until a consumer has the message; 0 without consumers
}

func (r result) rate() float64 { return float64(r.messages) / r.elapsed.Seconds() }

func (r result) per100k(cpu time.Duration) float64 { return cpu.Seconds() * 1e5 / float64(r.messages) }

func (r result) String() string {
	text := fmt.Sprintf("%8s msg/s   CPU per 100,000: servers %6.2f s, driver %5.2f s",
		thousands(r.rate()), r.per100k(r.serverCPU), r.per100k(r.driverCPU))
	if r.p50 > 0 {
		text += fmt.Sprintf("   p50 %.2f ms, p99 %.2f ms", r.p50.Seconds()*1000, r.p99.Seconds()*1000)
	}
	return text
}

// A trial is one run in progress. The first error of any client ends ctx, which closes all its connections.
type trial struct {
	ctx       context.Context
	fail      context.CancelCauseFunc
	queue     queue
	load      load
	ledger    ledger
	producers []producer
	consuming sync.WaitGroup
}

var errFinished = errors.New("the run has finished")

// measureRun runs a load on a new queue.
func measureRun(ctx context.Context, c *column, name string, l load, opts options) (result, error) {
	t := &trial{load: l}
	t.ctx, t.fail = context.WithCancelCause(ctx)
	timeout := time.AfterFunc(opts.duration+patience, func() {
		missing, _ := t.ledger.missing()
		t.fail(fmt.Errorf("timed out with %d of %d messages not received", missing, t.ledger.sent()))
	})
	defer timeout.Stop()

	res, err := t.run(c, name, opts)
	t.fail(cmp.Or(err, errFinished))
	t.consuming.Wait()
	if err := context.Cause(t.ctx); err != errFinished {
		return res, err
	}
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	return res, c.system.release(ctx, name)
}

func (t *trial) run(c *column, name string, opts options) (res result, err error) {
	if t.queue, err = c.system.create(t.ctx, name); err != nil {
		return res, err
	}
	if err := t.warmUp(); err != nil {
		return res, err
	}
	var profiling sync.WaitGroup
	defer profiling.Wait()
	if n, ok := c.system.(*narad); ok && opts.profiles != "" {
		profiling.Go(func() {
			if err := n.profile(t.ctx, opts.profiles, c.name+"-"+name, opts.duration); err != nil {
				t.fail(err)
			}
		})
	}
	if res, err = t.timed(c.servers, opts.duration); err != nil {
		return res, err
	}
	profiling.Wait()
	return res, t.verify()
}

// warmUp connects every client and sends one batch through each producer, so that the clock sees no
// handshake, password hash or first open of a file.
func (t *trial) warmUp() error {
	for i := range t.load.producers {
		p, err := t.queue.producer(i)
		if err != nil {
			return err
		}
		t.producers = append(t.producers, p)
	}
	if err := t.startConsumers(t.load); err != nil {
		return err
	}
	t.produce(func(_, batches int) bool { return batches < 1 })
	return t.awaitArrival()
}

// timed produces for the duration. The clock stops when the last message has arrived.
func (t *trial) timed(s *servers, duration time.Duration) (result, error) {
	warmUp := t.ledger.sent()
	serverBefore, err := s.cpu()
	if err != nil {
		return result{}, err
	}
	driverBefore, start := ownCPU(), time.Now()
	t.produce(func(i, batches int) bool {
		if t.load.rate > 0 {
			due := time.Duration(batches*t.load.producers+i) * time.Second / time.Duration(t.load.rate)
			pause(t.ctx, min(due, duration)-time.Since(start))
		}
		return batches == 0 || time.Since(start) < duration
	})
	if err := t.awaitArrival(); err != nil {
		return result{}, err
	}
	res := result{messages: t.ledger.sent() - warmUp, elapsed: time.Since(start), driverCPU: ownCPU() - driverBefore}
	serverAfter, err := s.cpu()
	res.serverCPU = serverAfter - serverBefore
	if t.load.consumers > 0 {
		latencies := slices.Sorted(slices.Values(t.ledger.latencies[warmUp:]))
		res.p50, res.p99 = latencies[len(latencies)/2], latencies[len(latencies)*99/100]
	}
	return res, err
}

// verify checks that every message is received, and that the server has every ack.
func (t *trial) verify() error {
	if t.load.consumers == 0 {
		if err := t.startConsumers(verification); err != nil {
			return err
		}
	}
	if err := t.awaitZero(t.ledger.missing); err != nil {
		return err
	}
	return t.awaitZero(t.queue.unacked)
}

// produce runs all producers. Producer i sends while more(i, the number of batches it has sent) is true.
func (t *trial) produce(more func(i, batches int) bool) {
	var producing sync.WaitGroup
	for i, send := range t.producers {
		producing.Go(func() {
			payloads := make([][]byte, t.load.batch)
			for j := range payloads {
				payloads[j] = bytes.Clone(template)
			}
			for batches := 0; more(i, batches); batches++ {
				t.ledger.stamp(payloads)
				if err := send(payloads); err != nil {
					t.fail(fmt.Errorf("produce: %w", err))
					return
				}
			}
		})
	}
	producing.Wait()
}

// startConsumers starts consumers that run until the trial ends.
func (t *trial) startConsumers(l load) error {
	for i := range l.consumers {
		consume, err := t.queue.consumer(i, l)
		if err != nil {
			return err
		}
		t.consuming.Go(func() {
			deliver := t.ledger.receive
			for {
				if err := consume(deliver); err != nil {
					t.fail(fmt.Errorf("consume: %w", err))
					return
				}
			}
		})
	}
	return nil
}

// awaitArrival waits until every sent message is received or, in a load without consumers, consumable.
func (t *trial) awaitArrival() error {
	if t.load.consumers > 0 {
		return t.awaitZero(t.ledger.missing)
	}
	return t.awaitZero(func() (int64, error) {
		consumable, err := t.queue.consumable()
		if extra := consumable - t.ledger.sent(); extra > 0 {
			return 0, fmt.Errorf("the queue has %d messages more than were sent", extra)
		}
		return t.ledger.sent() - consumable, err
	})
}

func (t *trial) awaitZero(count func() (int64, error)) error {
	for t.ctx.Err() == nil {
		if n, err := count(); n == 0 || err != nil {
			return err
		}
		pause(t.ctx, 2*time.Millisecond)
	}
	return t.ctx.Err()
}

// pause waits for d, or until ctx ends.
func pause(ctx context.Context, d time.Duration) {
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
}
