package broker

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/base/workers"
)

// Limits of the work for one report.
const (
	// readWaitMax is how long a report waits for the disk. What is read later is in the next report.
	readWaitMax = 250 * time.Millisecond
	// rereadsMax limits the topics whose oldest message is looked up again because their queue has advanced.
	rereadsMax = 32
	// A tally that is older than recountAfter is repeated, for at most recountsMax topics. That finds the changes
	// that nothing announces, such as a retry that comes due in a closed partition.
	recountAfter = 10 * time.Second
	recountsMax  = 256
)

// ledger keeps the depth and the history of each topic. A topic announces its first change after a
// sample, and only such topics are sampled. So there is no timer while all topics are idle, and a report
// does not look into the partitions of an idle topic.
type ledger struct {
	b       *Broker
	process uint64
	signal  chan struct{} // capacity 1: changed is no longer empty
	reading atomic.Bool   // a goroutine is reading from disk

	changedMu sync.Mutex // guards both lists; taken on hot paths, and never held while another lock is taken
	changed   []*topic
	inherited []*topic // topics that had files at the start, until the first report

	mu      sync.Mutex // guards the fields below and every topic's history; never held during I/O
	version uint64
	entries []ledgerEntry // of the topics that have a history
	recount int           // the entry to consider for a recount next
}

// ledgerEntry has what every report must know of a topic. Scanning these is several times faster than visiting the topics.
type ledgerEntry struct {
	t       *topic
	version uint64 // the ledger's at the topic's last change
	pending bool   // the tally is partial or unread
}

func newLedger(b *Broker) *ledger {
	return &ledger{b: b, process: rand.Uint64() | 1, signal: make(chan struct{}, 1)}
}

func (l *ledger) noteChange(t *topic) {
	l.changedMu.Lock()
	l.changed = append(l.changed, t)
	l.changedMu.Unlock()
	workers.Wake(l.signal)
}

// noteInherited has a topic with files counted for the first report.
func (l *ledger) noteInherited(t *topic) {
	if !t.inherited.Swap(true) {
		l.changedMu.Lock()
		defer l.changedMu.Unlock()
		l.inherited = append(l.inherited, t)
	}
}

// forget removes the history of a deleted topic. The caller holds mu.
func (l *ledger) forget(t *topic) {
	if t.history == nil {
		return
	}
	i, last := t.history.index, len(l.entries)-1
	l.entries[i] = l.entries[last]
	l.entries[i].t.history.index = i
	l.entries, t.history = slices.Delete(l.entries, last, last+1), nil
}

// run samples the changed topics at the end of each beat in which there are any.
func (l *ledger) run() {
	for {
		select {
		case <-l.signal:
		case <-l.b.ctx.Done():
			return
		}
		if !clock.SleepUntil(l.b.ctx, l.b.opts.Clock, clock.NextBeat(l.b.opts.Clock, model.StatsStep)) {
			return
		}
		select {
		case <-l.signal: // for changes that are sampled now
		default:
		}
		l.mu.Lock()
		sampled := l.sampleChanged(model.BeatAt(l.b.opts.Clock.Now().Add(-model.StatsStep / 2).UnixMilli())) // the beat that just ended
		sampled = slices.DeleteFunc(sampled, func(t *topic) bool { return t.history == nil || !t.history.partial || !t.history.unread })
		l.mu.Unlock()
		l.read(sampled, false) // the closed partitions of an active topic belong in its history
	}
}

// sampleChanged samples the topics that have announced a change, and returns them. The caller holds mu.
func (l *ledger) sampleChanged(beat int64) []*topic {
	l.changedMu.Lock()
	changed := l.changed
	l.changed = nil
	l.changedMu.Unlock()
	for _, t := range changed {
		produced, delivered, acked := t.traffic.Take()
		l.sample(t, beat, produced, delivered, acked)
	}
	return changed
}

// sample counts a topic's messages, and records them and its traffic. The caller holds mu.
func (l *ledger) sample(t *topic, beat, produced, delivered, acked int64) {
	v := t.view.Load()
	if v == nil {
		l.forget(t)
		return
	}
	sum, unread := l.b.tally(t, v, l.b.opts.Clock.Now())
	inherited := !sum.partial && t.inherited.Swap(false)
	if t.history == nil {
		if sum == (tally{}) && produced+delivered+acked == 0 {
			return
		}
		t.history = &topicHistory{index: len(l.entries)}
		l.entries = append(l.entries, ledgerEntry{t: t})
	}
	h := t.history
	changed := h.tally != sum
	h.tally, h.unread, h.countedAt = sum, unread, l.b.now()
	l.entries[h.index].pending = unread || sum.partial
	if inherited {
		h.backdate(model.Counts{Ready: sum.Ready + sum.Leased - produced + acked, Delayed: sum.Delayed})
	}
	if h.add(beat, produced, delivered, acked) || changed {
		l.version++
		l.entries[h.index].version = l.version
	}
}

// read reads from disk what the tallies of topics lack, and counts them again. It does so in the background,
// and returns a channel that is closed at the end. It returns nil if there is nothing to read or an earlier read
// is still running, so a hung disk blocks one goroutine.
func (l *ledger) read(topics []*topic, ages bool) <-chan struct{} {
	if len(topics) == 0 || !l.reading.CompareAndSwap(false, true) {
		return nil
	}
	done := make(chan struct{})
	started := l.b.visits.Go(func() {
		defer close(done)
		defer l.reading.Store(false)
		for _, t := range topics {
			if l.b.ctx.Err() != nil {
				return
			}
			l.b.readForTally(t, ages)
			l.mu.Lock()
			l.sample(t, l.beat(), 0, 0, 0)
			if ages && t.history != nil {
				t.history.readAt = l.b.now() + 1 // never 0
			}
			l.mu.Unlock()
		}
	})
	if !started {
		return nil
	}
	return done
}

func (l *ledger) beat() int64 { return model.BeatAt(l.b.opts.Clock.Now().UnixMilli()) }

// expire frees the samples of a topic that have left its history.
func (l *ledger) expire(t *topic, now time.Time) {
	if !l.mu.TryLock() { // the next round will do
		return
	}
	defer l.mu.Unlock()
	if t.history != nil {
		t.history.expire(model.BeatAt(now.UnixMilli()))
	}
}

// Stats returns the history of one topic, or the topics whose figures have changed, for the partitions
// that this node leads. It opens no partition, and waits for the disk for at most readWaitMax.
func (b *Broker) Stats(req model.StatsRequest) model.StatsReport {
	if req.Topic != "" {
		return b.ledger.historyOf(req.Topic)
	}
	if done := b.ledger.read(b.ledger.refresh(), true); done != nil {
		timer := b.opts.Clock.NewTimer(readWaitMax)
		defer timer.Stop()
		select {
		case <-done:
		case <-timer.C():
		}
	}
	return b.ledger.changesSince(req.Since)
}

// refresh brings the tallies up to date from memory, and returns the topics that should be read from disk:
// all that never were, and those that have waited longest.
func (l *ledger) refresh() (unread []*topic) {
	l.mu.Lock()
	defer l.mu.Unlock()
	beat, outdated := l.beat(), l.b.now()-int64(recountAfter)
	l.sampleChanged(beat)
	l.changedMu.Lock()
	due := l.inherited
	l.inherited = nil
	l.changedMu.Unlock()
	for range min(recountsMax, len(l.entries)) {
		l.recount = (l.recount + 1) % len(l.entries)
		if e := l.entries[l.recount]; !e.pending && e.t.history.Total() > 0 && e.t.history.countedAt < outdated {
			due = append(due, e.t)
		}
	}
	for _, e := range l.entries {
		if e.pending && e.t.history.partial {
			due = append(due, e.t)
		}
	}
	for _, t := range due {
		l.sample(t, beat, 0, 0, 0)
	}
	var again []*topic
	for _, e := range l.entries {
		switch {
		case !e.pending || !e.t.history.unread:
		case e.t.history.readAt == 0 || e.t.history.partial:
			unread = append(unread, e.t)
		default:
			again = append(again, e.t)
		}
	}
	slices.SortFunc(again, func(a, b *topic) int { return cmp.Compare(a.history.readAt, b.history.readAt) })
	return append(unread, again[:min(len(again), rereadsMax)]...)
}

func (l *ledger) changesSince(since model.StatsCursor) model.StatsReport {
	l.mu.Lock()
	defer l.mu.Unlock()
	if since.Process != l.process {
		since.Version = 0
	}
	r := model.StatsReport{NowMS: l.b.opts.Clock.Now().UnixMilli(), Next: model.StatsCursor{Process: l.process, Version: l.version}}
	if since.Version == l.version {
		return r
	}
	var changed []ledgerEntry
	for _, e := range l.entries {
		if e.version > since.Version {
			changed = append(changed, e)
		}
	}
	if r.More = len(changed) > model.StatsReportTopicsMax; r.More {
		slices.SortFunc(changed, func(a, b ledgerEntry) int { return cmp.Compare(a.version, b.version) })
		changed = changed[:model.StatsReportTopicsMax]
		r.Next.Version = changed[len(changed)-1].version
	}
	r.Topics = make([]model.TopicStats, 0, len(changed))
	for _, e := range changed {
		if !e.t.gone.Load() { // otherwise it might replace the next topic of its name
			r.Topics = append(r.Topics, e.t.stats(e.t.history.last(model.BeatAt(r.NowMS), model.SparkPoints)))
		}
	}
	return r
}

func (l *ledger) historyOf(name string) model.StatsReport {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.sampleChanged(l.beat())
	r := model.StatsReport{NowMS: l.b.opts.Clock.Now().UnixMilli()}
	if t := l.b.entry(name); t != nil && t.history != nil {
		s := t.stats(t.history.samples)
		s.Before = t.history.before
		r.Topics = append(r.Topics, s)
	}
	return r
}

// stats returns the topic's last tally with a copy of samples. The caller holds the ledger's mu.
func (t *topic) stats(samples []model.Sample) model.TopicStats {
	h := t.history
	return model.TopicStats{
		Topic: t.name, ID: t.id, Counts: h.Counts, OldestReadyAt: h.oldestReadyAt, BlockedBy: h.blockedBy, Partial: h.partial,
		Samples: append([]model.Sample(nil), samples...),
	}
}
