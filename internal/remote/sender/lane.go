package sender

import (
	"context"
	"errors"
	"net/http"
	"slices"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/remote/remote"
	"github.com/narad-mq/narad/internal/storage/commitlog"
)

// lane is one ordered sequence of records, which the target sees as one origin. It has one request in flight, and
// sends no record before all earlier ones are done.
type lane struct {
	stream *Stream
	name   string // its origin is derived from this
	done   progress
	size   batchSize
	cuts   cuts
}

// progress says which records of a lane are done. An offset alone does not identify a record, because a log that was
// lost reuses offsets: a record committed later than all the done ones is not one of them (RC-27).
type progress struct {
	next   int64 // the offset after the last one
	latest int64 // of their commit times
}

func (p *progress) has(r *commitlog.Stored) bool {
	return r.Offset < p.next && r.CommittedAt <= p.latest
}

func (p *progress) add(recs []*commitlog.Stored) {
	for _, r := range recs {
		p.next, p.latest = r.Offset+1, max(p.latest, r.CommittedAt)
	}
}

// cuts is the search for a record on which a proxy disconnects or fails. Such a request may be slow, and may be just
// an outage, so the search takes one step per turn.
type cuts struct {
	at    int64 // the offset at which batches were cut
	count int   // how many in a row
	most  int   // records in a batch that begins before end
	end   int64 // the offset after the last batch that was halved
}

// outcome is what became of the records of a lane, or of all lanes, in one turn.
type outcome struct {
	accepted  int
	stoppedAt *commitlog.Stored    // the first record that is not done; nil = all are done
	err       error                // the worst failure; also nil if the link stopped the turn
	failedAt  int64                // the highest offset at which a lane failed
	blocked   *model.BlockedRecord // the first record that the target rejects
}

func (o *outcome) add(p outcome) {
	o.accepted += p.accepted
	o.failedAt = max(o.failedAt, p.failedAt)
	if p.stoppedAt != nil && (o.stoppedAt == nil || p.stoppedAt.Offset < o.stoppedAt.Offset) {
		o.stoppedAt = p.stoppedAt
	}
	if p.blocked != nil && (o.blocked == nil || p.blocked.Offset < o.blocked.Offset) {
		o.blocked = p.blocked
	}
	if stateOf(p.err).rank() > stateOf(o.err).rank() {
		o.err = p.err
	}
}

// send sends records in order, until one cannot be sent.
func (ln *lane) send(ctx context.Context, r *route, recs []*commitlog.Stored) (o outcome) {
	for len(recs) > 0 {
		n, err := ln.sendBatch(ctx, r, recs)
		if errors.Is(err, errWithdrawn) {
			o.stoppedAt = recs[0]
			return o
		}
		o.accepted += n
		if state := stateOf(err); state.ofRecord() {
			b := &model.BlockedRecord{Partition: ln.stream.partition, Offset: recs[0].Offset, State: string(state), CommittedAt: recs[0].CommittedAt}
			if ln.stream.link.skips(b) {
				n, err = 1, nil
			} else {
				o.blocked = b
			}
		}
		if err != nil {
			o.stoppedAt, o.failedAt, o.err = recs[0], recs[0].Offset, err
			return o
		}
		ln.done.add(recs[:n])
		recs = recs[n:]
	}
	return o
}

// sendBatch sends a prefix of the records and returns how many the target accepted. A rejected batch is narrowed
// down, so an error about a record is always about the first.
func (ln *lane) sendBatch(ctx context.Context, r *route, recs []*commitlog.Stored) (int, error) {
	l := ln.stream.link
	b := l.s.batches.Get().(*batch)
	defer l.s.batches.Put(b)
	*b = batch{body: b.body}
	if r.takes.Origins {
		b.origin, b.topicID = r.client.Origin(ln.name), r.topicID
	}
	if recs[0].Offset < ln.cuts.end {
		recs = recs[:min(len(recs), ln.cuts.most)]
	}
	for n := min(len(recs), r.takes.MaxMessages); ; {
		n = b.encode(recs[:n], ln.size.bytes)
		err := l.produce(ctx, r, b.body, n)
		if err == nil {
			ln.size.accepted()
			ln.cuts.count = 0
			return n, nil
		}
		f, ok := errors.AsType[*remote.Failure](err)
		if !ok {
			return 0, err
		}
		if mayBeItsSize(f) {
			ln.size.halve()
		}
		switch state := stateOf(err); {
		case state == State(remote.Unavailable):
			l.counts.resent.Add(float64(n))
			return 0, ln.narrowCut(ctx, r, recs[:n], f)
		case !state.ofRecord():
			return 0, err
		case f.Class == remote.RejectedRecord && !f.ByProxy && !b.untraced && slices.ContainsFunc(recs[:n], onlyTraced):
			b.untraced = true // the target may be of a release without attributes
		case n > 1 && f.Index >= 0 && f.Index < n:
			n = max(f.Index, 1)
		case n > 1:
			n /= 2
		case f.Class == remote.RejectedRecord && !f.ByProxy && !b.opaque && isJSON(recs[0].Payload):
			b.opaque = true // the target may object to the JSON form, such as its depth; never use this to get past a firewall
		default:
			return 0, err
		}
	}
}

// narrowCut classifies a batch that did not get through. If it keeps being cut off while an empty batch passes, the
// next batch is half its size; a single record then counts as rejected by a proxy (RC-22).
func (ln *lane) narrowCut(ctx context.Context, r *route, sent []*commitlog.Stored, f *remote.Failure) error {
	c, first := &ln.cuts, sent[0].Offset
	if !f.Cut() || c.at != first {
		c.at, c.count = first, 0
	}
	if !f.Cut() {
		return f
	}
	c.count++
	to, active := ln.stream.link.settings()
	if c.count < narrowAfter || !active || !r.isOpen() || !r.client.PassesEmpty(ctx, to.Topic) {
		return f
	}
	if len(sent) == 1 {
		return &remote.Failure{Class: remote.RejectedRecord, Status: f.Status, Index: -1, ByProxy: true}
	}
	c.most, c.end = len(sent)/2, sent[len(sent)-1].Offset+1
	return f
}

// mayBeItsSize reports whether a smaller batch might have got through. On a slow link, this node's timeout rarely
// expires first: the target or a proxy gives up, with some status or by disconnecting. Only a 503 means that the
// problem is elsewhere.
func mayBeItsSize(f *remote.Failure) bool {
	if f.Class == remote.RecordTooLarge {
		return f.Index < 0
	}
	return f.Class == remote.RejectedRecord && f.ByProxy || stateOf(f) == State(remote.Unavailable) && f.Status != http.StatusServiceUnavailable
}

// skips reports whether an admin has skipped a record that the target rejects, and counts it if so.
func (l *link) skips(b *model.BlockedRecord) bool {
	if to, active := l.settings(); !active || !to.Skips(b) {
		return false
	}
	l.counts.skipped.Inc()
	l.s.opts.Logger.Warn("remote child skipped a record on an admin's request", l.attrs("partition", b.Partition, "offset", b.Offset)...)
	return true
}

// batchSize is the size in bytes of a lane's requests. It shrinks on a link that is too slow.
type batchSize struct {
	bytes int
	run   int // batches accepted since it changed
}

func (s *batchSize) halve() { s.bytes, s.run = max(s.bytes/2, batchBytesMin), 0 }

func (s *batchSize) accepted() {
	if s.run++; s.run == growAfter {
		s.bytes, s.run = min(s.bytes*2, batchBytesMax), 0
	}
}
