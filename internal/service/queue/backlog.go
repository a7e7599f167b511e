package queue

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/queue/router"
	"github.com/narad-mq/narad/internal/service/request"
)

const (
	// singleReadsMax is how many concurrent single reads replace a batch replay at a leader of an older release.
	singleReadsMax = 32
	// SeekAheadMax is how far in the future a seek may be, for a client whose clock is ahead.
	SeekAheadMax = time.Minute
)

// Browser is an admitted request that reads a topic without taking leases. Peek and Replay count against
// the caller's consume cap.
type Browser struct {
	router Router
	view   *model.TopicView
	share  capShare
}

// AdmitBrowse checks the caller's grant, and that the topic has its messages in this cluster (RC-7).
func (s *Service) AdmitBrowse(by request.Caller, topic string) (Browser, error) {
	view, err := s.topic(topic)
	if err := cmp.Or(by.MayPeek(topic), err); err != nil {
		return Browser{}, err
	}
	return Browser{s.opts.Router, view, capShare{cap: &s.consumeCap, id: by.LimitKey}}, view.CheckLocal()
}

// Close returns the request's share of the cap.
func (b *Browser) Close() { b.share.release() }

// Offsets finds the first offset from a time on, in one partition or in all.
func (b *Browser) Offsets(ctx context.Context, partition int, at int64) (router.Offsets, error) {
	return b.router.Offsets(ctx, b.view, partition, at)
}

// Peek returns a page of the unsettled messages of one partition or of all.
func (b *Browser) Peek(ctx context.Context, partition int, from router.PageCursor, q model.PeekRequest) (router.Page, error) {
	if err := b.share.raise(1); err != nil {
		return router.Page{}, err
	}
	q.Limit, q.Replay = min(q.Limit, model.PeekMessagesMax), min(q.Replay, model.PeekMessagesMax)
	return b.router.Peek(ctx, b.view, partition, from, q)
}

// Replay reads up to limit consecutive messages. They hold at most model.PeekBytesMax, or are one message.
func (b *Browser) Replay(ctx context.Context, from router.PageCursor, limit int) ([]model.Peeked, error) {
	page, err := b.Peek(ctx, from.Partition, from, model.PeekRequest{Replay: limit})
	if err != nil || len(page.Messages) > 0 {
		return page.Messages, err
	}
	// The end of the log, or a leader of a release that has only single reads.
	rt, topic := b.router, b.view.Name
	first, ok, err := rt.Read(ctx, topic, from.Partition, from.Offset)
	if err != nil || !ok {
		return nil, err
	}
	size := first.Size()
	messages := make([]model.Peeked, max(1, min(limit, singleReadsMax, model.PeekBytesMax/max(size, 1))))
	found := make([]bool, len(messages))
	messages[0].Message = first
	var reads sync.WaitGroup
	for i := 1; i < len(messages); i++ {
		reads.Go(func() { // a failure ends the batch, and the request for that offset reports it
			messages[i].Message, found[i], _ = rt.Read(ctx, topic, from.Partition, from.Offset+int64(i))
		})
	}
	reads.Wait()
	for i := 1; i < len(messages); i++ {
		if size += messages[i].Content.Size(); !found[i] || messages[i].Offset != first.Offset+int64(i) || size > model.PeekBytesMax {
			return messages[:i], nil
		}
	}
	return messages, nil
}

// Purge removes messages from one partition or from all, and writes an audit line.
func (s *Service) Purge(ctx context.Context, by request.Caller, topic string, partition int, q model.PurgeRequest) (done model.Purged, err error) {
	err = s.manage(ctx, by, topic, func(ctx context.Context, view *model.TopicView) (err error) {
		if q.Leased || q.Keys { // an older leader would ignore both
			if err := s.requireFormat3(ctx); err != nil {
				return err
			}
		}
		done, err = s.opts.Router.Purge(ctx, view, partition, q)
		return err
	})
	return done, request.Audit(s.opts.Logger, by, "topic.purge", topic, 200, err, slog.Int("partition", partition), slog.Bool("storage", q.Storage),
		slog.Bool("leased", q.Leased), slog.Int64("purged", done.Messages), slog.Int64("freed_bytes", done.FreedBytes))
}

// SeekRequest moves the queue position of one partition or of all to a time.
type SeekRequest struct {
	Partition int    // or model.AnyPartition for all
	At        int64  // Unix milliseconds, model.TimeOldest or model.TimeNewest
	To        string // At as the client wrote it, for the audit line and errors
}

// Seek moves queue positions and writes an audit line.
func (s *Service) Seek(ctx context.Context, by request.Caller, topic string, q SeekRequest) (found router.Offsets, err error) {
	if now := s.opts.Clock.Now(); q.At != model.TimeNewest && q.At > now.Add(SeekAheadMax).UnixMilli() {
		return found, request.Invalid(fmt.Sprintf("to %.40s is in the future (it is %s) and would skip every message: if that is meant, say newest",
			q.To, now.UTC().Format(time.RFC3339)))
	}
	err = s.manage(ctx, by, topic, func(ctx context.Context, view *model.TopicView) (err error) {
		found, err = s.opts.Router.Seek(ctx, view, q.Partition, q.At)
		return err
	})
	return found, request.Audit(s.opts.Logger, by, "topic.seek", topic, 200, err, slog.Int("partition", q.Partition), slog.String("to", q.To))
}

// manage calls do if the caller is the topic's owner or an admin (AZ-2).
func (s *Service) manage(ctx context.Context, by request.Caller, topic string, do func(context.Context, *model.TopicView) error) error {
	view, err := s.topic(topic)
	if err != nil {
		return err
	}
	caller, err := by.Reauthenticate() // the client may have held its body back
	if err := cmp.Or(err, caller.MayManage(&view.Topic), view.CheckLocal()); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, s.opts.Config.ChangeTimeout())
	defer cancel()
	return do(ctx, view)
}
