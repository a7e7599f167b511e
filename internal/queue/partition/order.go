package partition

import (
	"errors"
	"hash/maphash"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/queue/lease"
	"github.com/narad-mq/narad/internal/storage/commitlog"
)

// The lease table of an ordered partition can lease a record only after it was told
// the record's key. The keys are read from the log, shortly ahead of the deliveries.
const (
	indexRecordsMax = 512      // of one read
	indexBytesMax   = 4 << 20  // of one read
	searchBytesMax  = 64 << 20 // that one consume reads to find an open key
	// indexBackoff follows a failed read whose error names no backoff.
	indexBackoff = time.Second
)

// hashKey uses a random seed, so nobody can choose keys that collide.
func (p *Partition) hashKey(key []byte) lease.Key {
	if len(key) == 0 {
		return lease.NoKey
	}
	return lease.Key(maphash.Bytes(p.keySeed, key) | 1)
}

// indexKeys reads keys for the lease table: once if the table asks for more, and then
// until a key is open, no record is left or searchBytesMax is reached. Any number of
// callers may run it at once.
func (p *Partition) indexKeys(sc *scratch) {
	var (
		from, open int64
		wanted     bool
	)
	report := func(t *lease.Table) lease.Event {
		hwm := p.log.HighWatermark()
		before := t.Available(hwm)
		for i := range sc.stored {
			t.Index(sc.stored[i].Offset, p.hashKey(sc.stored[i].Key))
		}
		from, wanted = t.NextUnindexed(hwm)
		open = t.Available(hwm)
		return lease.Event{Wake: open > before}
	}
	sc.stored = sc.stored[:0]
	p.change(report)
	for read := 0; wanted && (read == 0 || open == 0 && read < searchBytesMax); {
		var err error
		if sc.stored, err = p.log.ReadRun(sc.stored[:0], from, indexRecordsMax, indexBytesMax); err != nil {
			p.handleIndexError(from, err)
			read += indexBytesMax
		}
		for i := range sc.stored {
			read += sc.stored[i].Size()
		}
		read, wanted = read+1, false
		p.change(report)
	}
}

// indexInBackground starts indexKeys if the table asks for keys, for the consumers that are
// parked. The caller holds the queue lock.
func (p *Partition) indexInBackground(s *queue, hwm int64) {
	if _, wanted := s.table.NextUnindexed(hwm); !wanted || p.indexing.Swap(true) {
		return
	}
	go func() {
		sc := p.opts.Buffers.scratch()
		p.indexKeys(sc)
		p.opts.Buffers.putScratch(sc)
		p.indexing.Store(false)
		p.opts.Wake() // this also starts the next round, if one is needed
	}()
}

// handleIndexError skips the records from offset on that are deleted or damaged. After any
// other error the indexing pauses, because the unread records may have any key.
func (p *Partition) handleIndexError(offset int64, err error) {
	if aged, ok := errors.AsType[*model.AgedOutError](err); ok {
		p.skipExpired(aged.Oldest)
		return
	}
	if errors.Is(err, model.ErrDamaged) {
		end := p.damageEnd(offset, err)
		p.skipDamaged([]lease.Lease{{Offset: offset}}, end, err)
		p.change(func(t *lease.Table) lease.Event {
			t.IndexKeyless(offset, end)
			return lease.Event{Wake: true}
		})
		return
	}
	backoff := indexBackoff
	if failed, ok := errors.AsType[*commitlog.ReadError](err); ok {
		backoff = failed.RetryAfter()
	}
	p.change(func(t *lease.Table) lease.Event {
		t.PauseIndexing(p.opts.Now(), backoff)
		return lease.Event{}
	})
	if errors.Is(err, model.ErrLogClosed) {
		return
	}
	p.counters.ReadErrors.Inc()
	if p.opts.Limiter.Allow("read " + p.key.String()) {
		p.logger.Error("cannot read messages of an ordered topic; later messages wait for the retry", "topic", p.key.Topic,
			"partition", p.key.Partition, "offset", offset, "again_in", backoff, "err", err)
	}
}
