package client

import (
	"context"
	"errors"
	"sync"
	"time"
)

// settlersMax bounds the ack batches in flight, not counting retries.
const settlersMax = 4

// nackRequestsMax bounds the concurrent requests for one batch of nacks with different reasons or delays.
const nackRequestsMax = 8

// settler acks or nacks finished messages in batches. A batch has the messages that are queued when the
// previous request returns, and those that arrive within the linger time.
type settler struct {
	k      *consumer
	mode   mode
	linger time.Duration
	queue  chan *lease
	done   chan struct{}  // closed when no worker will call put again
	retry  sync.WaitGroup // batches being retried

	gathering sync.Mutex // held by the goroutine that fills a batch
}

func newSettler(k *consumer, m mode) *settler {
	return &settler{k: k, mode: m, linger: min(lingerMax, k.visibility.get()/20), queue: make(chan *lease, ReceiveMax), done: make(chan struct{})}
}

func (s *settler) start(wg *sync.WaitGroup) {
	n := min(settlersMax, 1+s.k.opt.InFlight/ReceiveMax)
	if s.k.order != nil {
		n = 1 // see holdBack
	}
	for range n {
		wg.Go(s.run)
	}
}

// put stops extending l and queues it. After a shutdown has timed out it drops l, whose lease then expires.
func (s *settler) put(l *lease) {
	s.k.leases.drop(l)
	select {
	case s.queue <- l:
	case <-s.done:
	}
}

// run settles until done is closed and the queue is empty.
func (s *settler) run() {
	batch := make([]*lease, 0, ReceiveMax)
	for {
		if batch = s.gather(batch[:0]); len(batch) == 0 {
			return
		}
		if s.mode == modeAck {
			s.send(s.refill(batch))
		} else {
			s.sendByOptions(batch)
		}
	}
}

// send settles leases that have the same options, and retries the failures in the background.
func (s *settler) send(ls []*lease) {
	if again := s.settle(ls); len(again) > 0 {
		s.retry.Go(func() { s.retryBatch(again) })
	}
}

// sendByOptions sends one request for each kind of nack in ls.
func (s *settler) sendByOptions(ls []*lease) {
	groups := map[NackOptions][]*lease{}
	for _, l := range ls {
		groups[l.nack] = append(groups[l.nack], l)
	}
	var requests sync.WaitGroup
	turns := make(chan struct{}, nackRequestsMax)
	for _, group := range groups {
		turns <- struct{}{}
		requests.Go(func() {
			defer func() { <-turns }()
			s.send(group)
		})
	}
	requests.Wait()
}

// gather waits for a finished message, and adds those that arrive within the linger time. An empty result
// means that the settler is done. Only one goroutine gathers at a time, which favors full batches over many
// small ones.
func (s *settler) gather(batch []*lease) []*lease {
	s.gathering.Lock()
	defer s.gathering.Unlock()
	var over <-chan time.Time
	for limit := min(ReceiveMax, s.k.opt.InFlight); len(batch) < limit; {
		if len(batch) > 0 && over == nil {
			t := time.NewTimer(s.linger)
			defer t.Stop()
			over = t.C
		}
		l := s.next(over)
		if l == nil {
			break
		}
		batch = append(batch, l)
	}
	return batch
}

// next waits for a finished message until over fires, and returns nil if there is none.
func (s *settler) next(over <-chan time.Time) *lease {
	select {
	case l := <-s.queue:
		return l
	default:
	}
	if over != nil && s.k.idle() {
		return nil
	}
	select {
	case l := <-s.queue:
		return l
	case <-over:
		return nil
	case <-s.done:
	}
	select { // the last ones came before done was closed
	case l := <-s.queue:
		return l
	default:
		return nil
	}
}

// settle sends one batch and returns the leases to retry. It frees the slots of all others.
func (s *settler) settle(ls []*lease) (again []*lease) {
	ls, later := s.holdBack(ls)
	if len(ls) == 0 {
		return later
	}
	ctx, cancel := context.WithTimeout(s.k.base, s.k.visibility.get())
	defer cancel()
	m := s.mode
	m.nack = ls[0].nack
	errs, err := s.k.c.settleBatch(ctx, s.k.topic, handlesOf(ls), m, 1)
	if usual := (NackOptions{Reason: m.nack.Reason}); m.nack != usual && err != nil && !Retryable(err) && errors.As(err, new(*Error)) {
		s.k.c.opt.log.Warn("the server cannot delay or dead-letter the message; nacking it as usual", "topic", s.k.topic, "err", err)
		for _, l := range ls {
			l.nack = usual
		}
		return ls
	}
	done := 0
	for i, l := range ls {
		e := err
		if err == nil {
			e = errs[i]
		}
		switch {
		case e == nil, s.mode.alreadyApplied(e, l.uncertain):
			done += l.slots
			l.acked.Store(true)
		case Retryable(e) && s.k.leases.alive(l):
			l.uncertain = l.uncertain || Uncertain(e)
			again = append(again, l)
		default:
			done += l.slots
			l.ackFailed.Store(true)
			if errors.Is(e, ErrLeaseLost) {
				s.k.visibility.markStale()
			}
			s.k.c.opt.log.Warn("ack or nack failed; message will be redelivered", "topic", s.k.topic,
				"partition", l.d.Partition, "offset", l.d.Offset, "ack", s.mode == modeAck, "err", e)
		}
	}
	s.k.slots.give(done)
	return append(again, later...)
}

// retryBatch retries leases until they are settled or expire. Each batch has its own goroutine, so that one
// leader that is down does not delay the others. There are never more such goroutines than messages in flight.
func (s *settler) retryBatch(ls []*lease) {
	for fails := 1; len(ls) > 0; fails++ {
		if !pause(s.k.base, min(s.k.c.backoff(fails), s.k.visibility.get()/4)) {
			for _, l := range ls {
				s.k.slots.give(l.slots)
			}
			return
		}
		ls = s.settle(ls)
	}
}
