package partition

import (
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/queue/lease"
	"github.com/narad-mq/narad/internal/storage/commitlog"
)

// Messages expire when they would be delivered, so a message that waits costs no
// timer and no index. A consume that finds an expired message removes those behind it in
// bulk, and leaves the rest of a long run to a goroutine.

// Bounds of the expired records that one call reads before it returns to its consumer.
const (
	expiredPerCallMax      = 10_000
	expiredBytesPerCallMax = 16 << 20
)

// expiry says why a record must not be delivered.
type expiry uint8

const (
	notExpired expiry = iota
	expiredByTTL
	expiredByAge // of the topic's max_age_ms, which always drops
)

// expiryOf is the one expiry check. maxAge is the topic's setting in ms, or 0.
func expiryOf(r *commitlog.Stored, maxAge, now int64) expiry {
	m := model.Message{Content: r.Content, CommittedAt: r.CommittedAt}
	if maxAge > 0 && now-m.SentAt() >= maxAge {
		return expiredByAge
	}
	if at := r.Attrs.ExpiresAt(); at != 0 && now >= at {
		return expiredByTTL
	}
	return notExpired
}

// expired reports whether a reserved record has expired, and if so notes it for removeExpired.
func (p *Partition) expired(sc *scratch, r *commitlog.Stored, l lease.Lease) bool {
	maxAge := p.maxAge.Load()
	if maxAge == 0 && len(r.Attrs) == 0 || isHidden(*r) {
		return false
	}
	switch expiryOf(r, maxAge, p.clk.Now().UnixMilli()) {
	case expiredByTTL:
		sc.expired.byTTL = append(sc.expired.byTTL, l)
	case expiredByAge:
		sc.expired.byAge = append(sc.expired.byAge, l)
	default:
		return false
	}
	sc.expired.records++
	sc.expired.bytes += r.Size()
	return true
}

// expiredRecords is what one call has found expired.
type expiredRecords struct {
	byTTL, byAge   []lease.Lease // not removed yet
	records, bytes int
}

func (e *expiredRecords) full() bool {
	return e.records >= expiredPerCallMax || e.bytes >= expiredBytesPerCallMax
}

// removeExpired settles the records that expired has noted, or hands them to the
// dead-letter mover, which counts those.
func (p *Partition) removeExpired(sc *scratch) {
	e := &sc.expired
	if len(e.byTTL)+len(e.byAge) == 0 {
		return
	}
	var byTTL, byAge int
	p.change(func(t *lease.Table) lease.Event {
		killed, ev := t.Kill(e.byTTL, model.DiedExpired)
		dropped, ev2 := t.Discard(e.byAge)
		if byAge = dropped; !t.DeadLetters() {
			byTTL = killed
		}
		return lease.Event{Dirty: ev.Dirty || ev2.Dirty, Wake: ev.Wake || ev2.Wake}
	})
	p.counters.countExpired("ttl", byTTL)
	p.counters.countExpired("max_age", byAge)
	e.byTTL, e.byAge = e.byTTL[:0], e.byAge[:0]
}

// removeExpiredRun removes the expired records at the head of the queue. It reports
// false if it stopped at the bounds of one call. A record that cannot be read ends the
// run, and is left to the next consume.
func (p *Partition) removeExpiredRun(sc *scratch) (done bool) {
	for !sc.expired.full() {
		if p.ordered {
			p.indexKeys(sc)
		}
		sc.leases, _ = p.Reserve(sc.leases[:0], model.ScanMessagesMax, model.LeaseTerms{}) // a closed partition has none
		rest, alive := sc.leases, len(sc.leases) == 0
		for len(rest) > 0 && !alive && !sc.expired.full() {
			var err error
			sc.stored, err = p.log.ReadRun(sc.stored[:0], rest[0].Offset, consecutive(rest), expiredBytesPerCallMax-sc.expired.bytes)
			alive = err != nil
			for i := 0; i < len(sc.stored) && !alive; i++ {
				if alive = !p.expired(sc, &sc.stored[i], rest[0]); !alive {
					rest = rest[1:]
				}
			}
		}
		p.removeExpired(sc)
		p.Unreserve(rest)
		if alive {
			return true
		}
	}
	return false
}

// passExpired is removeExpiredRun, and goes on in the background with what that leaves.
func (p *Partition) passExpired(sc *scratch) (done bool) {
	if p.removeExpiredRun(sc) {
		return true
	}
	if !p.expiring.Swap(true) {
		go func() {
			for done := false; !done; {
				sc := p.opts.Buffers.scratch()
				done = p.removeExpiredRun(sc)
				p.opts.Buffers.putScratch(sc)
			}
			p.expiring.Store(false)
			p.opts.Wake()
		}()
	}
	return false
}

// RemoveExpired removes the expired messages at the head of the queue, as a consume would.
func (p *Partition) RemoveExpired() error {
	err := p.load()
	if err == nil {
		sc := p.opts.Buffers.scratch()
		p.passExpired(sc)
		p.opts.Buffers.putScratch(sc)
	}
	return err
}
