package httpapi

import (
	"cmp"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/queue/router"
	"github.com/narad-mq/narad/internal/service/queue"
	"github.com/narad-mq/narad/internal/service/request"
)

// Defaults of query parameters.
const (
	peekDefault    = 20
	previewDefault = 1024
	replayDefault  = 100
)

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
	browser, err := be.Queue.AdmitBrowse(c.by(), c.topic)
	if err != nil {
		return err
	}
	defer browser.Close()
	partition, p, err := backlogQuery(c, "state", "after", "limit", "preview_bytes")
	from, badAfter := cursorParam(p[1])
	limit, badLimit := intParam("limit", p[2], peekDefault, 1, model.PeekMessagesMax)
	preview, badPreview := intParam("preview_bytes", p[3], previewDefault, 0, model.PayloadBytesMax)
	q := model.PeekRequest{Leased: p[0].value == "leased", Delayed: p[0].value == "delayed", Limit: limit, Preview: preview}
	if p[0].set && !q.Leased && !q.Delayed && p[0].value != "ready" {
		err = request.Invalid("state must be ready, leased or delayed")
	}
	if err := cmp.Or(err, badAfter, badLimit, badPreview); err != nil {
		return err
	}
	page, err := browser.Peek(c.req.Context(), partition, from, q)
	if err == nil {
		_ = c.send(200, typeJSON, encodePage(&page))
	}
	return err
}

// encodePage does not use encoding/json, so that a payload keeps its bytes (ENC-1).
func encodePage(page *router.Page) []byte {
	b := []byte(`{"messages":[`)
	for i := range page.Messages {
		if i > 0 {
			b = append(b, ',')
		}
		m := &page.Messages[i]
		b = fmt.Appendf(appendMessageFields(b, &m.Message, currentForm), `,"payload_truncated":%t,"size":%d,"age_ms":%d,"delivery_count":%d,"lease_ends_in_ms":%d,"due_in_ms":%d`,
			len(m.Payload) < m.Size, m.Size, m.AgeMS, m.Deliveries, m.LeaseMS, m.DueInMS)
		if m.LastReason != "" {
			reason, _ := json.Marshal(m.LastReason) // a string cannot fail
			b = fmt.Appendf(b, `,"last_reason":%s`, reason)
		}
		b = append(b, '}')
	}
	b = append(b, ']')
	if page.Missing != nil {
		missing, _ := json.Marshal(page.Missing) // a list of numbers cannot fail
		b = fmt.Appendf(b, `,"missing_partitions":%s`, missing)
	}
	if b = append(b, `,"next":"`...); page.Next != nil {
		b = fmt.Appendf(b, "%d:%d", page.Next.Partition, page.Next.Offset)
	}
	return append(b, "\"}\n"...)
}

// cursorParam reads a page cursor, which is the field next of an earlier page.
func cursorParam(p param) (router.PageCursor, error) {
	before, after, _ := strings.Cut(cmp.Or(p.value, "0:0"), ":")
	partition, badPartition := strconv.ParseUint(before, 10, 31)
	offset, badOffset := strconv.ParseUint(after, 10, 63)
	if badPartition != nil || badOffset != nil {
		return router.PageCursor{}, request.Invalid("after must be the next of an earlier response")
	}
	return router.PageCursor{Partition: int(partition), Offset: int64(offset)}, nil
}

// parseTime reads a time that names a position in a log.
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
	browser, err := be.Queue.AdmitBrowse(c.by(), c.topic)
	if err != nil {
		return err
	}
	defer browser.Close()
	partition, p, err := backlogQuery(c, "at")
	at, badTime := parseTime("at", p[0].value)
	if err := cmp.Or(err, badTime); err != nil {
		return err
	}
	return c.ok(browser.Offsets(c.req.Context(), partition, at))
}

// replayBatch serves GET /v1/topics/{topic}/replay. The service bounds the messages' size, so
// their JSON stays below batchResponseMax even if every byte is escaped.
func (a *API) replayBatch(c *call, be *Backends) error {
	browser, err := be.Queue.AdmitBrowse(c.by(), c.topic)
	if err != nil {
		return err
	}
	defer browser.Close()
	partition, p, err := backlogQuery(c, "offset", "max")
	offset, badOffset := parseOffset(p[0], partition != model.AnyPartition)
	if !p[0].set {
		badOffset = request.Invalid("offset is required, with partition; GET /v1/topics/{topic}/offsets?at=oldest lists the first of each partition")
	}
	limit, badLimit := intParam("max", p[1], replayDefault, 1, model.PeekMessagesMax)
	if err := cmp.Or(err, badOffset, badLimit); err != nil {
		return err
	}
	messages, err := browser.Replay(c.req.Context(), router.PageCursor{Partition: partition, Offset: offset}, limit)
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

// purge serves POST /v1/topics/{topic}/purge.
func (a *API) purge(c *call, be *Backends) error {
	partition, p, err := backlogQuery(c, "storage", "acked_only", "leased")
	storage, badStorage := boolParam("storage", p[0])
	ackedOnly, badAckedOnly := boolParam("acked_only", p[1])
	leased, badLeased := boolParam("leased", p[2])
	if leased && ackedOnly {
		badLeased = request.Invalid("leased=true discards messages and acked_only=true keeps them: give one of the two")
	}
	if err := cmp.Or(err, badStorage, badAckedOnly, badLeased); err != nil {
		return err
	}
	return c.ok(be.Queue.Purge(c.req.Context(), c.by(), c.topic, partition, model.PurgeRequest{Settle: !ackedOnly, Leased: leased, Storage: storage || ackedOnly}))
}

// seek serves POST /v1/topics/{topic}/seek.
func (a *API) seek(c *call, be *Backends) error {
	var b struct {
		To timeField `json:"to"`
	}
	partition, _, err := backlogQuery(c)
	badBody := a.readJSON(c, errBodyTooLarge, &b)
	at, badTime := parseTime("to", string(b.To))
	if err := cmp.Or(err, badBody, badTime); err != nil {
		return err
	}
	return c.ok(be.Queue.Seek(c.req.Context(), c.by(), c.topic, queue.SeekRequest{Partition: partition, At: at, To: string(b.To)}))
}
