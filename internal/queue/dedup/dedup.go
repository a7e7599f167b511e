// Package dedup decides whether a partition already has a record. The record's dedup id (model.DedupID)
// selects one of three searches:
//
//	idempotency key  an index of the keys in the topic's window; checked on every commit (keys.go)
//	stream position  the last record of each ordered stream; checked on every commit (streams.go)
//	sequence number  a search of the log, only when the sender asks because it retries (lookups.go)
//
// The log is the source of truth for all three. The state here is rebuilt from it on demand, so a restart or
// a failover needs nothing else, and a partition that sees no key, stream or retry pays nothing.
package dedup

import (
	"context"
	"errors"
	"slices"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/memory"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/storage/commitlog"
)

// ErrNotLoaded rejects a batch that cannot be checked until Index.Load has read the log for it.
var ErrNotLoaded = errors.New("dedup state has to be read from the log")

// Partition gives an Index access to the log and to the produce lock, which serialises commits.
type Partition interface {
	Key() model.PartitionKey
	Log() *commitlog.Log
	// KeyWindow returns for how long idempotency keys are remembered now. It must not block.
	KeyWindow() time.Duration
	// KeysCleared returns the mark that ClearKeys last saved, or the zero value.
	KeysCleared() (KeysMark, error)
	// AfterCommits calls f under the produce lock, once all earlier commits are decided.
	AfterCommits(ctx context.Context, f func() error) error
	// BetweenCommits calls f under the produce lock if the lock is free, and reports whether it did.
	BetweenCommits(f func()) bool
}

// Index finds the duplicates of one partition. Begin and the methods of Cycle need the produce lock; the
// others take it themselves.
type Index struct {
	p   Partition
	log *commitlog.Log
	clk clock.Clock

	// Held, if set, completes the results of a lookup of idempotency keys with the keys that outlast the window.
	// It is called under the produce lock.
	Held func(ids []model.DedupID, offsets []int64) error

	keys          *keys
	streams       *streams            // guarded by the produce lock; nil = no stream is known
	recentLookups *recentLookups      // guarded by the produce lock
	reading       *semaphore.Weighted // held while keys or streams are read from the log; taken before the produce lock

	lookupsMemory, streamsMemory *memory.Entry // their sizes in the Budget
}

// New returns an empty index that draws on b; nil is an unlimited budget.
func New(p Partition, clk clock.Clock, b *Budget) *Index {
	if b == nil {
		b = NewBudget(nil, Scratch{})
	}
	x := &Index{p: p, log: p.Log(), clk: clk, keys: &keys{KeyMap: NewKeyMap(b)}, reading: semaphore.NewWeighted(1)}
	x.lookupsMemory = b.recentLookups.NewEntry(func() bool { return p.BetweenCommits(func() { x.recentLookups = nil }) })
	x.streamsMemory = b.streams.NewEntry(x.evictStreams)
	return x
}

// Cycle checks the batches that one write to the log stores together.
type Cycle struct {
	x             *Index
	now           int64
	streams       *streams
	recentLookups *recentLookups
	keyed         [][]model.Record           // the admitted batches that have idempotency keys
	names         map[model.DedupID]struct{} // the keys of keyed[:named], as DedupID.Name
	named         int
	count         int64      // admitted records
	watched       []admitted // the batches whose offsets End has to record
}

type admitted struct {
	recs []model.Record
	at   int64 // position of recs[0] in the cycle
}

// Begin starts a cycle. The produce lock must stay held until End.
func (x *Index) Begin(now time.Time) Cycle {
	c := Cycle{x: x, now: now.UnixMilli(), streams: x.streams.unlessExpired(now), recentLookups: x.recentLookups.unlessExpired(now)}
	x.streams, x.recentLookups = nil, nil // End restores them, so a panic leaves no half-updated state
	return c
}

// Admit returns the records of a batch that the caller must append, after those admitted before. That is all
// of them, except that the stored records of a stream are dropped; a stream's batch must contain no other
// records. The whole batch is rejected with ErrNotLoaded, with model.ErrUnavailable if the index of keys
// cannot be written, or with model.ErrDuplicate if a key is known or a record has been stored since Find looked for it.
func (c *Cycle) Admit(recs []model.Record) ([]model.Record, error) {
	keyed, err := c.checkKeys(recs)
	if err == nil && recs[0].DedupID.InStream() {
		recs, err = c.streams.admit(recs)
	}
	if err == nil && c.recentLookups != nil {
		err = c.recentLookups.admit(recs)
	}
	if err != nil {
		return nil, err
	}
	if keyed {
		c.keyed = append(c.keyed, recs)
	}
	if keyed || c.recentLookups != nil {
		c.watched = append(c.watched, admitted{recs, c.count})
	}
	c.count += int64(len(recs))
	return recs, nil
}

// End records that the admitted records are committed from offset first on, or that the commit failed. The
// records of a failed commit may be stored all the same, so keys and streams are then read from the log again.
func (c *Cycle) End(first int64, committed bool) {
	x := c.x
	for _, b := range c.watched {
		for i := range b.recs {
			id, offset := b.recs[i].DedupID, first+b.at+int64(i)
			if committed && id.HasKey() && x.keys.complete {
				x.keys.Put(id, offset, c.now)
			}
			c.recentLookups.resolve(id, offset, committed)
		}
	}
	if !committed && c.keyed != nil && x.keys.complete {
		x.keys.complete, x.keys.next = false, x.log.HighWatermark()
	}
	if committed && c.streams != nil && len(c.streams.last) <= streamsMax {
		x.streams = c.streams
	}
	x.recentLookups = c.recentLookups
}

// Load reads what Admit needs to check recs from the log, while commits continue. If it times out, the next
// call continues where it stopped.
func (x *Index) Load(ctx context.Context, recs []model.Record) (err error) {
	if slices.ContainsFunc(recs, func(r model.Record) bool { return r.DedupID.HasKey() }) {
		err = x.readKeys(ctx)
	}
	if err == nil && recs[0].DedupID.InStream() {
		err = x.readStream(ctx, recs[0].DedupID.Origin)
	}
	return err
}

// Find returns the offset of the record with each dedup id, or model.NotStored. It searches the records
// committed since the given time (Unix ms); see commitlog.Log.Find.
//
// Idempotency keys must not be mixed with other ids in one call. They are found for Partition.KeyWindow, whatever
// since is, and the result is model.KeyConflict if a key was used for a different message.
func (x *Index) Find(ctx context.Context, ids []model.DedupID, since int64) ([]int64, error) {
	if len(ids) > 0 && ids[0].HasKey() {
		return x.findKeys(ctx, ids)
	}
	return x.findInLog(ctx, ids, since)
}

// FreeExpired frees expired idempotency keys, lookups and log indexes, which a partition without commits would
// otherwise keep. It does not wait for a disk or a commit.
func (x *Index) FreeExpired() {
	now := x.clk.Now()
	x.log.ReleaseIdleIndex()
	x.expireKeys(now.UnixMilli(), x.keys.tryExpire)
	x.p.BetweenCommits(func() {
		if x.recentLookups = x.recentLookups.unlessExpired(now); x.recentLookups == nil {
			x.lookupsMemory.Set(0)
		}
		x.streamsMemory.Set(x.streams.bytes()) // commits add streams without counting them
	})
}

// Close returns the index's memory to the budget.
func (x *Index) Close() {
	x.keys.Close()
	x.lookupsMemory.Close()
	x.streamsMemory.Close()
}
