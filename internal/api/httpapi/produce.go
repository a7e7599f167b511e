package httpapi

import (
	"errors"
	"io"
	"slices"
	"strconv"

	"github.com/narad-mq/narad/internal/api/httpserver"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/queue/ingress"
	"github.com/narad-mq/narad/internal/service/queue"
)

// produceParams are the documented query parameters of a produce.
var produceParams = [...]string{"key", "partition", "committed", "idempotency_key"}

// produce serves POST /v1/topics/{topic}/produce (P-1 to P-24). The service gets the payload
// buffer, which is not touched again.
func (a *API) produce(c *call, be *Backends) error {
	p, err := be.Queue.AdmitProduce(c.by(), c.topic, false)
	if err != nil {
		return err
	}
	defer p.Close()
	m, committed := ingress.Message{Partition: model.AnyPartition, Trace: traceContext(c.req.Header), ID: &c.messageID}, false
	keys := c.req.Header["Idempotency-Key"]
	if c.query != "" {
		var q [len(produceParams)]param
		if err := onceEach(c.query, produceParams[:], q[:]); err != nil {
			return err
		}
		if m.Attrs, err = withQueryTTL(m.Attrs, c.query); err != nil {
			return err
		}
		if q[0].value != "" {
			m.Key = []byte(q[0].value)
		}
		if m.Partition, err = partitionParam(q[1]); err != nil {
			return err
		}
		if committed, err = boolParam(produceParams[2], q[2]); err != nil {
			return err
		}
		if m.Delay, err = delayQuery(c.query); err != nil {
			return err
		}
		if q[3].set && !slices.Equal(keys, []string{q[3].value}) {
			keys = append(slices.Clip(keys), q[3].value) // two different keys are rejected
		}
	}
	if m.IdempotencyKey, err = idempotencyKey(keys); err != nil {
		return err
	}
	headers, err := requestHeaders(c.req.Header)
	if err == nil {
		m.Attrs, err = queue.WithHeaders(m.Attrs, headers)
	}
	if err != nil {
		return err
	}
	if m.Payload, err = a.readProduce(c, &p.Body, bodyMax, queue.ErrPayloadTooLarge); err != nil {
		return err
	}
	place, err := p.One(c.req.Context(), m, committed)
	if err != nil {
		return err
	}
	if !c.messageID.IsZero() {
		c.resp.Header()[messageIDHeader] = []string{c.messageID.String()}
	}
	if committed {
		_ = c.send(200, typeJSON, append(appendPlace(make([]byte, 0, placeBytes), place), '\n'))
	} else {
		c.empty(202)
	}
	return nil
}

func idempotencyKey(values []string) (string, error) {
	switch len(values) {
	case 0:
		return "", nil
	case 1:
		return values[0], queue.CheckIdempotencyKey(values[0])
	}
	return "", queue.ErrIdempotencyKey
}

// placeBytes is the usual encoded size of a position.
const placeBytes = 40

func appendPlace(dst []byte, p ingress.Position) []byte {
	dst = strconv.AppendInt(append(dst, `{"partition":`...), int64(p.Partition), 10)
	dst = strconv.AppendInt(append(dst, `,"offset":`...), p.Offset, 10)
	return append(dst, '}')
}

// produceBatch serves POST /v1/topics/{topic}/produce/batch (PB-1 to PB-20).
func (a *API) produceBatch(c *call, be *Backends) error {
	p, err := be.Queue.AdmitProduce(c.by(), c.topic, true)
	if err != nil {
		return err
	}
	defer p.Close()
	var b queue.Batch
	if b.Committed, err = batchCommitted(c.query); err != nil {
		return err
	}
	if c.req.Header["Idempotency-Key"] != nil {
		return errBatchIdempotencyKey
	}
	if err := rejectRequestHeaders(c.req.Header); err != nil {
		return err
	}
	body, err := a.readProduce(c, &p.Body, batchBodyMax, errBodyTooLarge)
	if err != nil {
		return err
	}
	if b.Messages, b.Stream, err = decodeBatch(withoutBOM(body)); err != nil {
		return err
	}
	var ids []model.MessageID
	if b.Stream == nil {
		ids = make([]model.MessageID, len(b.Messages))
	}
	trace := traceContext(c.req.Header)
	for i := range ids {
		b.Messages[i].Trace, b.Messages[i].ID = trace, &ids[i]
	}
	places, err := p.Many(c.req.Context(), b)
	if err != nil {
		return err
	}
	status := 202
	if b.Committed {
		status = 200
	}
	_ = c.send(status, typeJSON, encodeAccepted(len(b.Messages), places, ids))
	return nil
}

// encodeAccepted is the response to a batch of n messages. places and ids may be empty.
func encodeAccepted(n int, places []ingress.Position, ids []model.MessageID) []byte {
	out := make([]byte, 0, (len(places)+1)*placeBytes+len(ids)*(model.MessageIDTextSize+len(`"",`)))
	out = strconv.AppendInt(append(out, `{"accepted":`...), int64(n), 10)
	if len(places) > 0 {
		out = append(out, `,"positions":[`...)
		for _, place := range places {
			out = append(appendPlace(out, place), ',')
		}
		out[len(out)-1] = ']'
	}
	if len(ids) > 0 {
		out = append(out, `,"ids":[`...)
		for _, id := range ids {
			out = append(id.AppendTo(append(out, '"')), `",`...)
		}
		out[len(out)-1] = ']'
	}
	return append(out, "}\n"...)
}

// batchCommitted reads the query of a batch.
func batchCommitted(query string) (committed bool, err error) {
	if query == "" {
		return false, nil
	}
	var q [len(produceParams)]param
	if err := onceEach(query, produceParams[:], q[:]); err != nil {
		return false, err
	}
	if q[0].set || q[1].set {
		return false, errBatchQuery
	}
	if q[3].set {
		return false, errBatchIdempotencyKey
	}
	return boolParam(produceParams[2], q[2])
}

var errBatchIdempotencyKey = &apiError{Status: 400, Code: queue.ErrIdempotencyKey.Code,
	Text: `a batch as a whole takes no idempotency key: give each message an "idempotency_key" field`}

// readProduce waits for memory, then reads and decompresses a body of at most limit bytes. A larger
// one is rejected with over.
func (a *API) readProduce(c *call, held *queue.BodyMemory, limit int, over *apiError) (body []byte, err error) {
	header := c.req.Header.Get("Content-Encoding")
	enc, err := parseCoding(header)
	// Some clients put a character set there, which a single produce has always accepted.
	if err != nil && (limit == batchBodyMax || rejectCompression(header) != nil) {
		return nil, err
	}
	defer held.Done()
	waited, err := held.Reserve(c.req.Context(), expectedSize(c.req.ContentLength, enc, int64(limit)))
	if waited {
		httpserver.RestartReadTimeout(c.resp, c.req, a.clock.Now())
	}
	switch {
	case err != nil:
	case enc == codingNone:
		body, err = readBody(c.req, limit, over, held)
	default:
		body, err = a.decoders.readCompressed(c.req, enc, limit, over, held)
	}
	if errors.Is(err, model.ErrOverloaded) {
		// A client that is still sending would see a broken connection instead of the response, and
		// not know that nothing was stored.
		_, _ = io.CopyN(io.Discard, c.req.Body, int64(limit))
	}
	return body, err
}

// expectedSize guesses the decoded size of a body from its Content-Length.
func expectedSize(declared int64, enc coding, limit int64) int64 {
	const compressionRate = 4
	switch {
	case declared > limit:
		return 0 // it is rejected unread
	case declared < 0:
		return queue.FirstReadBytes
	case enc != codingNone:
		return min(declared*compressionRate, limit)
	}
	return declared
}
