package httpapi

import (
	"cmp"
	"strconv"
	"sync"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/service/queue"
	"github.com/narad-mq/narad/internal/service/request"
)

// batchResponseMax bounds the encoded messages of a batch response, in bytes. The first message is
// always sent (CB-4).
const batchResponseMax = 8 << 20

var consumeParams = [...]string{"wait", "partition", "offset", "max", "since", "lease", "visibility_timeout", "ack", "stream", "window"}

// Indexes in consumeParams.
const (
	paramWait, paramOffset, paramMax, paramSince, paramLength, paramLengthAlias = 0, 2, 3, 4, 5, 6
	paramAck, paramStream, paramWindow                                          = 7, 8, 9
)

// maxAcked is the value of max that asks for one message for each ack that succeeds (C-29a).
const maxAcked = "acked"

// consumeQuery is the query of a consume.
type consumeQuery struct {
	model.ConsumeRequest
	offset int64  // of a replay
	since  *int64 // replay from this time instead of offset
	window int    // of a stream; 0 = none
}

// consume serves GET /v1/topics/{topic}/consume (C-1 to C-36).
func (a *API) consume(c *call, be *Backends) error {
	var p [len(consumeParams)]param
	paramsErr := onceEach(c.query, consumeParams[:], p[:])
	batch, replay := p[paramMax].set, p[paramOffset].set || p[paramSince].set
	if batch && c.req.Header.Get(clientHeader) == "" {
		return errBatchHeader
	}
	if c.req.Method == "HEAD" {
		return errMethod // it would lease messages and throw them away (CSRF-6, C-7a)
	}
	consumer, err := be.Queue.AdmitConsume(c.by(), c.topic, replay)
	if err != nil {
		return err
	}
	defer consumer.Close()
	q, err := parseConsume(&p)
	var one [1]model.Settlement
	acks, acksErr := parseAcks(one[:0], p[paramAck])
	switch err := cmp.Or(paramsErr, err, acksErr); {
	case err != nil:
		return err
	case (len(acks) > 0 || q.window > 0) && c.req.Header.Get(clientHeader) == "" && fromBrowser(c.req):
		return errBrowserHeader
	case len(acks) > 0 && replay:
		return request.Invalid("ack excludes offset and since: use POST /v1/topics/{topic}/ack")
	case p[paramMax].value == maxAcked && len(acks) == 0:
		return request.Invalid("max=acked needs ack with at least one receipt handle")
	case p[paramMax].value == maxAcked:
		if q.Max = c.ackFirst(&consumer, acks); q.Max == 0 {
			c.empty(204)
			return nil
		}
	case len(acks) > 0:
		c.ackFirst(&consumer, acks)
	}
	if q.window > 0 {
		return a.stream(c, be, &consumer, q)
	}
	if most := be.Queue.MaxWait(); q.Wait > most {
		c.resp.Header().Set("X-Narad-Wait-Clamped", most.String())
	}
	if len(acks) > 0 { // the write timeout leaves room for the longest wait, but not for slow acks before it
		q.Wait = min(q.Wait, max(be.Queue.MaxWait()-a.clock.Now().Sub(c.start), 0))
	}
	if replay {
		return a.replay(c, &consumer, q)
	}
	got, err := consumer.Take(c.req.Context(), q.ConsumeRequest)
	switch {
	case err != nil:
		return err
	case len(got) == 0:
		if consumer.Paused() {
			c.resp.Header().Set("X-Narad-Paused", "true")
		}
		c.empty(204)
	default:
		a.sendDeliveries(c, &consumer, got, batch)
	}
	return nil
}

// parseConsume checks the values of the query.
func parseConsume(p *[len(consumeParams)]param) (q consumeQuery, err error) {
	wait, partition, offset, most := p[paramWait], p[1], p[paramOffset], p[paramMax]
	if q.window, err = parseStream(p); err != nil {
		return q, err
	}
	if most.value != maxAcked {
		if q.Max, err = intParam("max", most, 1, 1, model.ScanMessagesMax); err != nil {
			return q, err
		}
	}
	if wait.set {
		if q.Wait, err = time.ParseDuration(wait.value); err != nil || q.Wait < 0 {
			return q, request.Invalid("wait must be a duration of at least 0, like 500ms or 10s")
		}
	}
	if q.Partition, err = partitionParam(partition); err != nil {
		return q, err
	}
	if q.Terms.Length, q.Terms.Chosen, err = leaseParam(p[paramLength], p[paramLengthAlias]); err != nil {
		return q, err
	}
	if q.Terms.Chosen && (offset.set || p[paramSince].set) {
		return q, request.Invalid("lease excludes offset and since: a replay leases nothing")
	}
	if since := p[paramSince]; since.set {
		if !partition.set || offset.set || most.set {
			return q, request.Invalid("since needs partition, and excludes offset and max")
		}
		at, err := parseTime("since", since.value)
		q.since = &at
		return q, err
	}
	if offset.set {
		if q.offset, err = parseOffset(offset, partition.set); err == nil && most.set {
			err = request.Invalid("max and offset exclude each other; GET /v1/topics/{topic}/replay reads a batch")
		}
	}
	return q, err
}

func parseOffset(p param, pinned bool) (int64, error) {
	offset, err := strconv.ParseInt(p.value, 10, 64)
	switch {
	case err != nil || offset < 0:
		return 0, request.Invalid("offset must be an integer of at least 0")
	case !pinned:
		return 0, errReplayPart
	}
	return offset, nil
}

// replay serves a consume with an offset or a time.
func (a *API) replay(c *call, consumer *queue.Consumer, q consumeQuery) error {
	m, ok, err := consumer.Read(c.req.Context(), queue.ReadRequest{Partition: q.Partition, Offset: q.offset, Since: q.since})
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

// sendDeliveries writes leased messages. Those that do not fit in the response are released first. If
// the write fails all are released, because a client cannot use part of a response.
func (a *API) sendDeliveries(c *call, consumer *queue.Consumer, got []model.Delivery, batch bool) {
	size := 0
	for i := range got {
		size += messageSizeHint(&got[i].Message)
	}
	buf := a.buffers.get(min(size, batchResponseMax))
	defer a.buffers.put(buf)
	kept := got
	if batch {
		n := 0
		*buf, n = appendBatch(*buf, got, a.formFor(c.req))
		kept = got[:n]
		consumer.Release(c.req.Context(), got[n:])
	} else {
		*buf = appendDelivery(*buf, &got[0], a.formFor(c.req))
	}
	*buf = append(*buf, '\n')
	if err := c.send(200, typeJSON, *buf); err != nil {
		consumer.Release(c.req.Context(), kept)
		c.status = request.ErrClientGone.Status
	}
}

// appendBatch appends a batch response with as many deliveries as fit, but at least one, and
// returns how many it appended.
func appendBatch(dst []byte, got []model.Delivery, form messageForm) ([]byte, int) {
	dst = append(dst, `{"messages":[`...)
	records := 0
	for i := range got {
		from := len(dst)
		if i > 0 {
			dst = append(dst, ',')
		}
		dst = appendDelivery(dst, &got[i], form)
		if records += len(dst) - from; records > batchResponseMax && i > 0 {
			return append(dst[:from], "]}"...), i
		}
	}
	return append(dst, "]}"...), len(got)
}

// bufferKeepMax is the capacity up to which a response buffer is reused.
const bufferKeepMax = 256 << 10

// buffers pools the memory of encoded responses.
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
