package httpapi

import (
	"strconv"
	"sync"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/service/request"
)

// batchAnswerMax bounds the encoded records of a batch answer in bytes; the first
// record always goes (CB-4).
const batchAnswerMax = 8 << 20

var consumeParams = [...]string{"wait", "partition", "offset", "max", "since"}

// Places in them.
const paramOffset, paramMax, paramSince = 2, 3, 4

// consumeQuery is a consume as asked for.
type consumeQuery struct {
	wait      time.Duration
	clamped   bool
	partition int
	offset    int64  // replay when >= 0
	since     *int64 // the time at which offset is to be found
	max       int    // 0 = single shape
}

// consume serves GET /v1/topics/{topic}/consume (C-1 to C-27).
func (a *API) consume(c *call, be *Backends) error {
	var p [len(consumeParams)]param
	paramsErr := onceEach(c.query, consumeParams[:], p[:])
	if err := a.mayConsume(c, p[paramMax].set, p[paramOffset].set || p[paramSince].set); err != nil {
		return err
	}
	q, err := a.parseConsume(&p)
	if paramsErr != nil {
		err = paramsErr
	}
	share, refused := a.consumeCap.take(c.identity, 1)
	if refused != nil {
		return refused // before what is wrong with the query: PIPE-7, PIPE-9
	}
	defer share.release()
	if err != nil {
		return err
	}
	if q.clamped {
		c.resp.Header().Set("X-Narad-Wait-Clamped", q.wait.String())
	}
	if q.offset >= 0 {
		return a.replay(c, be, q)
	}
	got, err := be.Router.Consume(c.req.Context(), model.ConsumeRequest{
		Topic: c.topic, Partition: q.partition, Max: max(q.max, 1), Wait: q.wait,
	})
	if err != nil {
		return err
	}
	if len(got) == 0 {
		c.empty(204)
		return nil
	}
	if err = c.req.Context().Err(); err == nil && q.wait > 0 {
		err = a.stillMayConsume(c, be)
	}
	if err != nil {
		be.Router.Release(c.req.Context(), c.topic, got)
		return err
	}
	if n := share.extend(len(got)); n < len(got) {
		be.Router.Release(c.req.Context(), c.topic, got[n:])
		got = got[:n]
	}
	a.sendDeliveries(c, be.Router, got, q.max > 0)
	return nil
}

// mayConsume is what comes before the grant, and the grant. A HEAD is refused after
// the batch-header check (CSRF-6, C-7a): it would lease records and throw them away.
func (a *API) mayConsume(c *call, batch, replay bool) error {
	if batch && c.req.Header.Get(clientHeader) == "" {
		return errBatchHeader
	}
	if c.req.Method == "HEAD" {
		return errMethod
	}
	if replay && c.caller.MayPeek(c.topic) == nil {
		return nil
	}
	return c.caller.MayConsume(c.topic)
}

// parseConsume checks the query. max is set whenever that one is right.
func (a *API) parseConsume(p *[len(consumeParams)]param) (consumeQuery, error) {
	q := consumeQuery{partition: anyPartition, offset: -1}
	wait, partition, offset, most := p[0], p[1], p[paramOffset], p[paramMax]
	var err error
	if q.max, err = intParam("max", most, 0, 1, model.ScanMessagesMax); err != nil {
		return q, err
	}
	if wait.set {
		if q.wait, err = time.ParseDuration(wait.value); err != nil || q.wait < 0 {
			return q, request.Invalid("wait must be a duration of at least 0, like 500ms or 10s")
		}
		if q.wait > a.maxWait {
			q.wait, q.clamped = a.maxWait, true
		}
	}
	if q.partition, err = partitionParam(partition); err != nil {
		return q, err
	}
	if since := p[paramSince]; since.set {
		if !partition.set || offset.set || most.set {
			return q, request.Invalid("since needs partition, and excludes offset and max")
		}
		at, err := parseTime("since", since.value)
		q.offset, q.since = 0, &at
		return q, err
	}
	if offset.set {
		err = q.parseOffset(offset, partition.set)
	}
	return q, err
}

func (q *consumeQuery) parseOffset(offset param, pinned bool) (err error) {
	if q.offset, err = strconv.ParseInt(offset.value, 10, 64); err != nil || q.offset < 0 {
		return request.Invalid("offset must be an integer of at least 0")
	}
	if !pinned {
		return errReplayPart
	}
	if q.max > 0 {
		return request.Invalid("max and offset exclude each other; GET /v1/topics/{topic}/replay reads a batch")
	}
	return nil
}

// replay serves a read at an offset: no lease, no wait, nothing counted.
func (a *API) replay(c *call, be *Backends, q consumeQuery) error {
	if q.since != nil {
		view, err := readable(c, be)
		if err != nil {
			return err
		}
		found, err := be.Backlog.Offsets(c.req.Context(), view, q.partition, *q.since)
		if err != nil {
			return err
		}
		q.offset = found.Offsets[0].Offset
	}
	m, ok, err := be.Router.Read(c.req.Context(), c.topic, q.partition, q.offset)
	if err != nil {
		return err
	}
	if !ok {
		c.empty(204)
		return nil
	}
	buf := a.buffers.get(messageSizeHint(&m))
	defer a.buffers.put(buf)
	*buf = append(appendReplayed(*buf, &m, a.formFor(c.req)), '\n')
	_ = c.send(200, typeJSON, *buf)
	return nil
}

// sendDeliveries writes deliveries, which the caller holds leases of: those cut
// from the answer are released before it is written, and all of them are when it
// cannot be written whole, because nobody can act on a part of it.
func (a *API) sendDeliveries(c *call, rt Router, got []model.Delivery, batch bool) {
	size := 0
	for i := range got {
		size += messageSizeHint(&got[i].Message)
	}
	buf := a.buffers.get(min(size, batchAnswerMax))
	defer a.buffers.put(buf)
	kept := got
	if batch {
		n := 0
		*buf, n = appendBatch(*buf, got, a.formFor(c.req))
		kept = got[:n]
		rt.Release(c.req.Context(), c.topic, got[n:])
	} else {
		*buf = appendDelivery(*buf, &got[0], a.formFor(c.req))
	}
	*buf = append(*buf, '\n')
	if err := c.send(200, typeJSON, *buf); err != nil {
		rt.Release(c.req.Context(), c.topic, kept)
		c.status = request.ErrClientGone.Status
	}
}

// appendBatch appends the batch shape with as many deliveries as fit the bound,
// and says how many: at least the first.
func appendBatch(dst []byte, got []model.Delivery, form messageForm) ([]byte, int) {
	dst = append(dst, `{"messages":[`...)
	records := 0
	for i := range got {
		from := len(dst)
		if i > 0 {
			dst = append(dst, ',')
		}
		dst = appendDelivery(dst, &got[i], form)
		if records += len(dst) - from; records > batchAnswerMax && i > 0 {
			return append(dst[:from], "]}"...), i
		}
	}
	return append(dst, "]}"...), len(got)
}

// bufferKeepMax is the capacity up to which an answer's buffer is kept for the
// next one.
const bufferKeepMax = 256 << 10

// buffers pools the memory of encoded answers.
type buffers struct{ pool sync.Pool }

func (b *buffers) get(size int) *[]byte {
	buf, _ := b.pool.Get().(*[]byte)
	if buf == nil {
		buf = new([]byte)
	}
	if cap(*buf) < size {
		*buf = make([]byte, 0, size)
	}
	return buf
}

func (b *buffers) put(buf *[]byte) {
	if cap(*buf) > bufferKeepMax {
		return
	}
	*buf = (*buf)[:0]
	b.pool.Put(buf)
}
