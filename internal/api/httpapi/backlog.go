package httpapi

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"strconv"
	"strings"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/queue/router"
	"github.com/narad-mq/narad/internal/service/request"
)

// Backlog looks at and changes the queues of a topic, of one partition or of all: package router.
type Backlog interface {
	Peek(ctx context.Context, view *model.TopicView, partition int, from router.Place, q model.PeekRequest) (router.Page, error)
	Offsets(ctx context.Context, view *model.TopicView, partition int, at int64) (router.Offsets, error)
	Purge(ctx context.Context, view *model.TopicView, partition int, q model.PurgeRequest) (model.Purged, error)
	Seek(ctx context.Context, view *model.TopicView, partition int, at int64) (router.Offsets, error)
}

// What a peek shows unless it says otherwise.
const (
	peekDefault    = 20
	previewDefault = 1024
)

// seekAheadMax is how far in the future a seek may be, for a client whose clock is ahead.
const seekAheadMax = time.Minute

// backlogQuery reads the parameter partition, and those of names.
func backlogQuery(c *call, names ...string) (partition int, p []param, err error) {
	p = make([]param, len(names)+1)
	if err = onceEach(c.query, append(names, "partition"), p); err == nil {
		partition, err = partitionParam(p[len(names)])
	}
	return partition, p, err
}

// peek serves GET /v1/topics/{topic}/messages.
func (a *API) peek(c *call, be *Backends) error {
	names := [...]string{"state", "after", "limit", "preview_bytes"}
	partition, p, err := backlogQuery(c, names[:]...)
	from, badAfter := placeParam(p[1])
	limit, badLimit := intParam("limit", p[2], peekDefault, 1, model.PeekMessagesMax)
	preview, badPreview := intParam("preview_bytes", p[3], previewDefault, 0, model.PayloadBytesMax)
	q := model.PeekRequest{Leased: p[0].value == "leased", Limit: limit, Preview: preview}
	if p[0].set && !q.Leased && p[0].value != "ready" {
		err = request.Invalid("state must be ready or leased")
	}
	view, missing := readableHere(c, be)
	if err := cmp.Or(c.caller.MayPeek(c.topic), missing, err, badAfter, badLimit, badPreview); err != nil {
		return err
	}
	share, refused := a.consumeCap.take(c.identity, 1)
	if refused != nil {
		return refused
	}
	defer share.release()
	page, err := be.Backlog.Peek(c.req.Context(), view, partition, from, q)
	if err == nil {
		_ = c.send(200, typeJSON, encodePage(&page))
	}
	return err
}

// encodePage is written by hand, as every message is: a payload keeps its bytes (ENC-1).
func encodePage(page *router.Page) []byte {
	b := []byte(`{"messages":[`)
	for i := range page.Messages {
		if i > 0 {
			b = append(b, ',')
		}
		m := &page.Messages[i]
		b = fmt.Appendf(appendMessageFields(b, &m.Message, currentForm), `,"payload_truncated":%t,"size":%d,"age_ms":%d,"delivery_count":%d,"lease_ends_in_ms":%d}`,
			len(m.Payload) < m.Size, m.Size, m.AgeMS, m.Deliveries, m.LeaseMS)
	}
	b = append(b, ']')
	if page.Missing != nil {
		missing, _ := json.Marshal(page.Missing) // numbers encode
		b = fmt.Appendf(b, `,"missing_partitions":%s`, missing)
	}
	if b = append(b, `,"next":"`...); page.Next != nil {
		b = fmt.Appendf(b, "%d:%d", page.Next.Partition, page.Next.Offset)
	}
	return append(b, "\"}\n"...)
}

// placeParam reads the next of a page.
func placeParam(p param) (router.Place, error) {
	before, after, _ := strings.Cut(cmp.Or(p.value, "0:0"), ":")
	partition, badPartition := strconv.ParseUint(before, 10, 31)
	offset, badOffset := strconv.ParseUint(after, 10, 63)
	if badPartition != nil || badOffset != nil {
		return router.Place{}, request.Invalid("after must be the next of an earlier answer")
	}
	return router.Place{Partition: int(partition), Offset: int64(offset)}, nil
}

// parseTime reads a time as a place in a log.
func parseTime(name, s string) (int64, error) {
	switch s {
	case "oldest":
		return model.TimeOldest, nil
	case "newest":
		return model.TimeNewest, nil
	}
	t, err := model.ParseTime(s)
	if err != nil {
		return 0, request.Invalid(fmt.Sprintf("%s %v; oldest and newest name the ends of the log", name, err))
	}
	return t.UnixMilli(), nil
}

// timeField is a time in a body: a string, or a number such as the timestamp of a message. Any
// other JSON is kept as it is written, and parseTime rejects it.
type timeField string

// UnmarshalJSON implements json.Unmarshaler.
func (f *timeField) UnmarshalJSON(text []byte) error {
	if text[0] == '"' {
		return json.Unmarshal(text, (*string)(f))
	}
	*f = timeField(text)
	return nil
}

// offsets serves GET /v1/topics/{topic}/offsets.
func (a *API) offsets(c *call, be *Backends) error {
	names := [...]string{"at"}
	partition, p, err := backlogQuery(c, names[:]...)
	at, badTime := parseTime("at", p[0].value)
	view, missing := readableHere(c, be)
	if err := cmp.Or(c.caller.MayPeek(c.topic), missing, err, badTime); err != nil {
		return err
	}
	found, err := be.Backlog.Offsets(c.req.Context(), view, partition, at)
	if err != nil {
		return err
	}
	return a.sendJSON(c, 200, found)
}

// purge serves POST /v1/topics/{topic}/purge.
func (a *API) purge(c *call, be *Backends) error {
	names := [...]string{"storage", "acked_only"}
	partition, p, err := backlogQuery(c, names[:]...)
	storage, badStorage := boolParam("storage", p[0])
	ackedOnly, badAckedOnly := boolParam("acked_only", p[1])
	if err := cmp.Or(err, badStorage, badAckedOnly); err != nil {
		return err
	}
	q := model.PurgeRequest{Settle: !ackedOnly, Storage: storage || ackedOnly}
	done, err := managing(a, c, be, func(ctx context.Context, view *model.TopicView) (model.Purged, error) {
		return be.Backlog.Purge(ctx, view, partition, q)
	})
	if err := a.audited(c, "topic.purge", c.topic, 200, err, slog.Int("partition", partition), slog.Bool("storage", q.Storage),
		slog.Int64("purged", done.Messages), slog.Int64("freed_bytes", done.FreedBytes)); err != nil {
		return err
	}
	return a.sendJSON(c, 200, done)
}

// seek serves POST /v1/topics/{topic}/seek.
func (a *API) seek(c *call, be *Backends) error {
	var b struct {
		To timeField `json:"to"`
	}
	partition, _, err := backlogQuery(c)
	badBody := a.readJSON(c, errBodyTooLarge, &b)
	at, badTime := parseTime("to", string(b.To))
	if now := a.clock.Now(); at != model.TimeNewest && at > now.Add(seekAheadMax).UnixMilli() {
		badTime = request.Invalid(fmt.Sprintf("to %.40s is in the future (it is %s) and would skip every message: if that is meant, say newest",
			b.To, now.UTC().Format(time.RFC3339)))
	}
	if err := cmp.Or(err, badBody, badTime); err != nil {
		return err
	}
	found, err := managing(a, c, be, func(ctx context.Context, view *model.TopicView) (router.Offsets, error) {
		return be.Backlog.Seek(ctx, view, partition, at)
	})
	if err := a.audited(c, "topic.seek", c.topic, 200, err, slog.Int("partition", partition), slog.String("to", string(b.To))); err != nil {
		return err
	}
	return a.sendJSON(c, 200, found)
}

// managing does something to the topic of the path that only its owner or an admin may (AZ-2).
func managing[T any](a *API, c *call, be *Backends, do func(context.Context, *model.TopicView) (T, error)) (none T, err error) {
	view, ok := be.Directory.Topic(c.topic)
	if !ok {
		return none, model.ErrTopicNotFound
	}
	caller, err := c.Reauthenticate() // the body may have been held back
	if err := cmp.Or(err, caller.MayManage(&view.Topic), view.CheckLocal()); err != nil {
		return none, err
	}
	ctx, cancel := a.changeContext(c.req)
	defer cancel()
	return do(ctx, view)
}

// readableHere is readable for a topic that has its messages in this cluster (RC-7).
func readableHere(c *call, be *Backends) (*model.TopicView, error) {
	view, err := readable(c, be)
	if err != nil {
		return nil, err
	}
	return view, view.CheckLocal()
}
