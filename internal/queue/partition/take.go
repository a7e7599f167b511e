package partition

import (
	"errors"
	"math"
	"slices"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/queue/lease"
	"github.com/narad-mq/narad/internal/storage/commitlog"
)

const (
	// takeRoundsMax limits how often one Take reserves again after skipping records.
	// If the limit is reached with records left, consumers are woken to continue.
	takeRoundsMax = 64
	// readErrorsMax limits the failed reads in one consume, because a disk can take
	// seconds to report an error.
	readErrorsMax = 4
)

// Budget is what one scan may still reserve: messages, and bytes of keys and payloads.
// The record that crosses the byte bound is kept, and the first record is always taken
// (CB-3).
type Budget struct {
	Messages int
	Bytes    int
	Terms    model.LeaseTerms // of the leases
}

func (b *Budget) spent() bool { return b.Messages <= 0 || b.Bytes <= 0 }

// Fleeting reports whether the leases may expire while the batch is being filled. A
// second look at a partition could then put a message into the batch twice.
func (b *Budget) Fleeting() bool { return b.Terms.Chosen && b.Terms.Length < time.Second }

// Reserve leases up to limit records and appends them to dst. It appends nothing if
// no record is available, or if the position could not be read by Open and no Take
// has read it since. It does no I/O.
func (p *Partition) Reserve(dst []lease.Lease, limit int, terms model.LeaseTerms) ([]lease.Lease, error) {
	s := p.queue.Load()
	if s == nil {
		return dst, nil
	}
	now, hwm, wall := p.opts.Now(), p.log.HighWatermark(), p.clk.Now().UnixMilli()
	s.mu.Lock()
	if s.gone {
		s.mu.Unlock()
		return dst, model.ErrLogClosed
	}
	if s.frozen != nil || s.moved || p.deliveryPaused() {
		s.mu.Unlock()
		return dst, nil
	}
	s.table.SetWall(now, wall)
	had := len(dst)
	dst = s.table.ReserveOn(terms, dst, now, hwm, limit)
	if len(dst) == had {
		p.indexInBackground(s, hwm)
	}
	at, held := s.nextExpire(), s.table.Held(hwm)
	frontier, gaps := s.table.Frontier(), s.table.Gaps()
	s.mu.Unlock()
	p.schedule(at)
	if held && p.ordered {
		p.opts.Limiter.Warn(p.logger, "held "+p.key.String(),
			"new messages are held back: too many messages wait behind the leased or failing messages of their keys",
			"topic", p.key.Topic, "partition", p.key.Partition, "oldest_unacked", frontier)
	} else if held {
		p.opts.Limiter.Warn(p.logger, "held "+p.key.String(),
			"new messages are held back: the nacked or unacked messages have reached max_acked_ahead_per_partition, and only those are delivered",
			"topic", p.key.Topic, "partition", p.key.Partition, "gaps", gaps, "oldest_unacked", frontier)
	}
	return dst, nil
}

// deliveryPaused reports whether nothing may be delivered now, because the node is
// stopping or another node may be the leader (RS-8).
func (p *Partition) deliveryPaused() bool {
	if p.opts.Closing != nil && p.opts.Closing() {
		return true
	}
	l := p.leader.Load()
	return l != nil && !l.Leads()
}

// Available returns how many records Reserve could lease now, not counting leases
// that are due but not yet expired. It does no I/O.
func (p *Partition) Available() int64 {
	s := p.queue.Load()
	if s == nil {
		return 0
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.gone || s.frozen != nil || s.moved || p.deliveryPaused() {
		return 0
	}
	hwm := p.log.HighWatermark()
	p.indexInBackground(s, hwm)
	return s.table.Available(hwm)
}

// Unreserve releases reservations that will not be read, and returns how many were
// still valid. They do not count as deliveries.
func (p *Partition) Unreserve(leases []lease.Lease) (n int) {
	if len(leases) > 0 {
		p.change(func(t *lease.Table) lease.Event {
			n = t.Release(leases)
			return lease.Event{Wake: n > 0}
		})
	}
	return n
}

// Take reserves and reads records up to the budget and appends the deliveries to
// dst. If nothing is available, dst is returned unchanged. After an error, the
// undelivered reservations are released. Deliveries appended before the error are
// valid, and the error is returned only if there are none.
func (p *Partition) Take(dst []model.Delivery, b *Budget) ([]model.Delivery, error) {
	if err := p.load(); err != nil {
		return dst, err
	}
	sc := p.opts.Buffers.scratch()
	defer p.opts.Buffers.putScratch(sc)
	had := len(dst)
	for range takeRoundsMax {
		if p.ordered {
			p.indexKeys(sc)
		}
		var err error
		sc.leases, err = p.Reserve(sc.leases[:0], b.Messages, b.Terms)
		if err == nil && len(sc.leases) == 0 {
			return dst, nil
		}
		before, expired := len(dst), sc.expired.records
		if err == nil {
			dst, err = p.fetch(dst, sc, sc.leases, b)
		}
		if err != nil {
			if len(dst) > had {
				return dst, nil
			}
			return dst, err
		}
		if b.spent() || len(dst)-before == len(sc.leases) || len(dst) > had && b.Fleeting() {
			return dst, nil
		}
		if sc.expired.records > expired && !p.passExpired(sc) {
			return dst, nil // consumers are woken at the end of the run
		}
		if sc.failed >= readErrorsMax {
			break
		}
	}
	p.opts.Wake()
	return dst, nil
}

// Fetch reads records reserved by Reserve, under the rules of Take.
func (p *Partition) Fetch(dst []model.Delivery, leases []lease.Lease, b *Budget) ([]model.Delivery, error) {
	sc := p.opts.Buffers.scratch()
	defer p.opts.Buffers.putScratch(sc)
	had := len(dst)
	dst, err := p.fetch(dst, sc, leases, b)
	if len(dst) > had {
		return dst, nil
	}
	return dst, err
}

// fetch turns leases into deliveries. It skips records that are deleted or damaged,
// and defers records that the disk cannot read now. After an error, or when the
// budget is spent, it releases the remaining leases.
func (p *Partition) fetch(dst []model.Delivery, sc *scratch, leases []lease.Lease, b *Budget) ([]model.Delivery, error) {
	had := len(dst)
	var err error
	for len(leases) > 0 && !b.spent() && sc.failed < readErrorsMax {
		sc.stored, err = p.log.ReadRun(sc.stored[:0], leases[0].Offset, consecutive(leases), b.Bytes)
		if err != nil {
			if leases, err = p.handleReadError(sc, leases, err); err != nil || p.ordered {
				break // on an ordered topic, the other leases may follow the unread record
			}
			continue
		}
		dst = slices.Grow(dst, len(sc.stored))
		for i := range sc.stored {
			if isHidden(sc.stored[i]) { // reserved before the lease table was told
				p.change(func(t *lease.Table) (ev lease.Event) { _, ev = t.Discard(leases[i : i+1]); return ev })
				continue
			}
			if p.expired(sc, &sc.stored[i], leases[i]) {
				continue
			}
			dst = append(dst, p.delivery(&sc.stored[i], &leases[i]))
			b.Messages--
			b.Bytes -= sc.stored[i].Size()
		}
		leases = leases[len(sc.stored):]
	}
	p.removeExpired(sc)
	p.Unreserve(leases)
	p.countConsumed(dst[had:])
	return dst, err
}

func (p *Partition) countConsumed(ds []model.Delivery) {
	if len(ds) == 0 {
		return
	}
	bytes, now := 0, p.clk.Now().UnixMilli()
	for i := range ds {
		if ds[i].Count == 1 {
			p.counters.FirstDelivery.Observe(float64(max(0, now-ds[i].CommittedAt)) / 1000)
		}
		bytes += len(ds[i].Payload)
	}
	p.counters.MessagesConsumed.Add(float64(len(ds)))
	p.counters.BytesConsumed.Add(float64(bytes))
	p.opts.Traffic.countDelivered(len(ds))
}

func (p *Partition) delivery(r *commitlog.Stored, l *lease.Lease) model.Delivery {
	return model.Delivery{
		Message: p.message(r),
		Handle:  model.Handle{Partition: p.key.Partition, Offset: l.Offset, Nonce: l.Nonce},
		Count:   l.Count,
		FirstAt: l.FirstAt,
	}
}

func (p *Partition) message(r *commitlog.Stored) model.Message {
	return model.Message{
		Topic: p.key.Topic, Partition: p.key.Partition, Offset: r.Offset, Content: r.Content, CommittedAt: r.CommittedAt,
		ID: r.MessageID(r.DedupID, p.opts.Log.Incarnation, p.key.Partition, r.Offset),
	}
}

// consecutive counts the leases at the head whose offsets follow each other.
func consecutive(leases []lease.Lease) int {
	n := 1
	for n < len(leases) && leases[n].Offset == leases[0].Offset+int64(n) {
		n++
	}
	return n
}

// handleReadError handles a failed read of leases[0]. It returns the leases that
// are still worth reading, or the error that ends the fetch.
func (p *Partition) handleReadError(sc *scratch, leases []lease.Lease, err error) ([]lease.Lease, error) {
	var aged *model.AgedOutError
	switch {
	case errors.As(err, &aged):
		p.skipExpired(aged.Oldest)
		for len(leases) > 0 && leases[0].Offset < aged.Oldest {
			leases = leases[1:]
		}
		return leases, nil
	case errors.Is(err, model.ErrDamaged):
		end := p.damageEnd(leases[0].Offset, err)
		mine := upTo(leases, end)
		p.skipDamaged(leases[:mine], end, err)
		return leases[mine:], nil
	}
	var failed *commitlog.ReadError
	if !errors.As(err, &failed) {
		return leases, err
	}
	sc.failed++
	end := max(leases[0].Offset+1, min(failed.Next, p.log.HighWatermark()))
	mine := upTo(leases, end)
	p.deferUnreadable(leases[:mine], end, failed)
	return leases[mine:], nil
}

// damageEnd returns the end of the damaged range that a read of offset found, so that
// the whole range is skipped at once.
func (p *Partition) damageEnd(offset int64, err error) int64 {
	if damage, ok := errors.AsType[*commitlog.DamageError](err); ok {
		return max(offset+1, min(damage.Next, p.log.HighWatermark()))
	}
	return offset + 1
}

// upTo counts the leading leases whose offsets lie in [leases[0].Offset, end).
func upTo(leases []lease.Lease, end int64) int {
	n := 1
	for n < len(leases) && leases[n].Offset < end && leases[n].Offset > leases[0].Offset {
		n++
	}
	return n
}

// deferUnreadable defers records that could not be read: the given leases, and all
// unleased records between the first of them and end. Nothing is lost, because they
// are retried later.
func (p *Partition) deferUnreadable(leases []lease.Lease, end int64, cause *commitlog.ReadError) {
	n := int64(0)
	p.change(func(t *lease.Table) (ev lease.Event) {
		n, ev = t.SetAside(p.opts.Now(), leases, end, cause.RetryAfter())
		return ev
	})
	p.counters.ReadErrors.Inc()
	if p.opts.Limiter.Allow("read " + p.key.String()) {
		p.logger.Error("cannot read messages; delivering the others and retrying these", "topic", p.key.Topic,
			"partition", p.key.Partition, "offset", leases[0].Offset, "messages", n, "again_in", cause.RetryAfter(), "err", cause)
	}
}

// skipExpired moves the frontier past the records that retention deleted, in one
// step.
func (p *Partition) skipExpired(oldest int64) {
	from, moved := int64(0), false
	p.change(func(t *lease.Table) (ev lease.Event) {
		from, moved, ev = t.Jump(oldest)
		return ev
	})
	if moved {
		p.logger.Warn("consumer frontier fell behind retention; skipped to oldest retained offset",
			"topic", p.key.Topic, "partition", p.key.Partition, "from", from, "to", oldest)
	}
}

// skipDamaged gives up on permanently damaged records: the given leases, and all
// unleased records between the first of them and end. A range of any length takes
// one step and one log line.
func (p *Partition) skipDamaged(leases []lease.Lease, end int64, cause error) {
	skipped := int64(0)
	p.change(func(t *lease.Table) (ev lease.Event) {
		skipped, ev = t.Corrupt(leases, end)
		return ev
	})
	if skipped > 0 {
		p.counters.CorruptSkipped.Add(float64(skipped))
		p.logger.Warn("skipped damaged records", "topic", p.key.Topic, "partition", p.key.Partition,
			"offset", leases[0].Offset, "records", skipped, "err", cause)
	}
}

// Read is a replay read: no lease, no effect on queue state. ok is false at or past
// the high watermark. For a hidden record it returns the next message.
func (p *Partition) Read(offset int64) (m model.Message, ok bool, err error) {
	if offset = p.passHidden(offset, math.MaxInt64); offset >= p.log.HighWatermark() {
		return m, false, nil
	}
	r, err := p.log.Read(offset)
	if err != nil {
		return m, false, err
	}
	return p.message(&r), true, nil
}
