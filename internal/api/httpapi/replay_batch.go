package httpapi

import (
	"cmp"
	"context"
	"sync"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/queue/router"
	"github.com/narad-mq/narad/internal/service/request"
)

const (
	// replayDefault is how many messages a batch replay returns at most, unless it says otherwise.
	replayDefault = 100
	// singleReadsMax is how many single reads, made at once, stand in for a batch at an older leader.
	singleReadsMax = 32
)

// replayBatch serves GET /v1/topics/{topic}/replay.
func (a *API) replayBatch(c *call, be *Backends) error {
	names := [...]string{"offset", "max"}
	partition, p, err := backlogQuery(c, names[:]...)
	var q consumeQuery
	badOffset := q.parseOffset(p[0], partition != anyPartition)
	if !p[0].set {
		badOffset = request.Invalid("offset is required, with partition; GET /v1/topics/{topic}/offsets?at=oldest lists the first of each partition")
	}
	limit, badLimit := intParam("max", p[1], replayDefault, 1, model.PeekMessagesMax)
	view, missing := readableHere(c, be)
	if err := cmp.Or(c.caller.MayPeek(c.topic), missing, err, badOffset, badLimit); err != nil {
		return err
	}
	share, refused := a.consumeCap.take(c.identity, 1)
	if refused != nil {
		return refused
	}
	defer share.release()
	messages, err := readStored(c.req.Context(), be, view, router.Place{Partition: partition, Offset: q.offset}, limit)
	if err != nil {
		return err
	}
	if len(messages) == 0 {
		c.empty(204)
		return nil
	}
	size := 0
	for i := range messages {
		size += messageSizeHint(&messages[i].Message)
	}
	buf := a.buffers.get(size)
	defer a.buffers.put(buf)
	*buf = append(*buf, `{"messages":[`...)
	for i := range messages {
		if i > 0 {
			*buf = append(*buf, ',')
		}
		*buf = appendReplayed(*buf, &messages[i].Message, currentForm)
	}
	*buf = append(*buf, "]}\n"...)
	_ = c.send(200, typeJSON, *buf)
	return nil
}

// readStored reads consecutive messages. They hold at most model.PeekBytesMax, or are one message,
// so their JSON stays below batchAnswerMax even if every byte is escaped.
func readStored(ctx context.Context, be *Backends, view *model.TopicView, from router.Place, limit int) ([]model.Peeked, error) {
	page, err := be.Backlog.Peek(ctx, view, from.Partition, from, model.PeekRequest{Replay: limit})
	if err != nil || len(page.Messages) > 0 {
		return page.Messages, err
	}
	// The end of the log, or a leader of a release that has only single reads.
	first, ok, err := be.Router.Read(ctx, view.Name, from.Partition, from.Offset)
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
			messages[i].Message, found[i], _ = be.Router.Read(ctx, view.Name, from.Partition, from.Offset+int64(i))
		})
	}
	reads.Wait()
	for i := 1; i < len(messages); i++ {
		if size += messages[i].Content.Size(); !found[i] || size > model.PeekBytesMax {
			return messages[:i], nil
		}
	}
	return messages, nil
}
