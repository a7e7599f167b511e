package httpapi

import (
	"context"
	"errors"
	"slices"
	"strconv"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/queue/ingress"
	"github.com/narad-mq/narad/internal/service/request"
)

// Producer takes messages into this node's write-ahead log: they are durable
// when it returns nil. Commit and CommitMany wait until consumers can get them.
type Producer interface {
	Accept(ctx context.Context, topic string, m ingress.Message) error
	AcceptMany(ctx context.Context, topic string, ms []ingress.Message) error
	Commit(ctx context.Context, topic string, m ingress.Message) (ingress.Place, error)
	CommitMany(ctx context.Context, topic string, ms []ingress.Message) ([]ingress.Place, error)
	CommitStream(ctx context.Context, topic string, s ingress.Stream, ms []ingress.Message) error
}

// produceParams are the documented query parameters of a produce.
var produceParams = [...]string{"key", "partition", "committed", "idempotency_key"}

// produce serves POST /v1/topics/{topic}/produce (P-1 to P-24). The payload buffer is
// handed down and never touched again.
func (a *API) produce(c *call, be *Backends) error {
	if err := c.caller.MayProduce(c.topic); err != nil {
		return err
	}
	share, err := a.produceCap.take(c.identity, 1)
	if err != nil {
		return err
	}
	defer share.release()
	m, committed := ingress.Message{Partition: anyPartition}, false
	keys := c.req.Header["Idempotency-Key"]
	if c.query != "" {
		var q [len(produceParams)]param
		if err := onceEach(c.query, produceParams[:], q[:]); err != nil {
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
		if q[3].set && !slices.Equal(keys, []string{q[3].value}) {
			keys = append(slices.Clip(keys), q[3].value) // beside a different header it is one too many
		}
	}
	if m.IdempotencyKey, err = idempotencyKey(keys); err != nil {
		return err
	}
	held := bodyMemory{pool: a.bodies}
	defer held.release()
	if m.Payload, err = a.readProduce(c, &held, bodyMax, errMessageTooBig); err != nil {
		return err
	}
	if len(m.Payload) == 0 {
		return errMessage
	}
	if err := a.stillOpen(c, be); err != nil {
		return err
	}
	if committed {
		place, err := be.Produce.Commit(c.req.Context(), c.topic, m)
		if err != nil {
			return err
		}
		_ = c.send(200, typeJSON, append(appendPlace(make([]byte, 0, placeBytes), place), '\n'))
		return nil
	}
	if err := be.Produce.Accept(c.req.Context(), c.topic, m); err != nil {
		return err
	}
	c.empty(202)
	return nil
}

// idempotencyKeyMax is how long an idempotency key may be.
const idempotencyKeyMax = 256

func idempotencyKey(header []string) (string, error) {
	switch {
	case header == nil:
		return "", nil
	case len(header) > 1 || len(header[0]) == 0 || len(header[0]) > idempotencyKeyMax:
		return "", errIdempotencyKey
	}
	return header[0], nil
}

// placeBytes is what a place takes in an answer, mostly.
const placeBytes = 40

func appendPlace(dst []byte, p ingress.Place) []byte {
	dst = strconv.AppendInt(append(dst, `{"partition":`...), int64(p.Partition), 10)
	dst = strconv.AppendInt(append(dst, `,"offset":`...), p.Offset, 10)
	return append(dst, '}')
}

// produceBatch serves POST /v1/topics/{topic}/produce/batch (PB-1 to PB-20). It holds its memory
// and its share of the identity's cap until the response.
func (a *API) produceBatch(c *call, be *Backends) error {
	if err := c.caller.MayProduce(c.topic); err != nil {
		return err
	}
	share, err := a.produceCap.take(c.identity, 1)
	if err != nil {
		return err
	}
	defer share.release()
	committed, err := batchCommitted(c.query)
	if err != nil {
		return err
	}
	if c.req.Header["Idempotency-Key"] != nil {
		return errBatchIdempotencyKey
	}
	held := bodyMemory{pool: a.bodies, batch: true}
	defer held.release()
	body, err := a.readProduce(c, &held, batchBodyMax, errBodyTooLarge)
	if err != nil {
		return err
	}
	messages, stream, err := decodeBatch(withoutBOM(body))
	if err != nil {
		return err
	}
	if err := a.stillOpen(c, be); err != nil {
		return err
	}
	if err := share.raise(len(messages)); err != nil {
		return err
	}
	switch {
	case stream != nil && committed:
		return request.Invalid("a batch with an origin is always answered after its commit, without positions: leave committed out")
	case stream != nil:
		err = be.Produce.CommitStream(c.req.Context(), c.topic, *stream, messages)
	case committed:
		places, err := be.Produce.CommitMany(c.req.Context(), c.topic, messages)
		if err != nil {
			return err
		}
		_ = c.send(200, typeJSON, batchPlaces(places))
		return nil
	default:
		err = be.Produce.AcceptMany(c.req.Context(), c.topic, messages)
	}
	if err != nil {
		return err
	}
	_ = c.send(202, typeJSON, append(appendAccepted(make([]byte, 0, 24), len(messages)), '}', '\n'))
	return nil
}

// appendAccepted begins the answer to a batch.
func appendAccepted(dst []byte, n int) []byte {
	return strconv.AppendInt(append(dst, `{"accepted":`...), int64(n), 10)
}

// batchPlaces is the answer to a batch that was committed.
func batchPlaces(places []ingress.Place) []byte {
	body := append(appendAccepted(make([]byte, 0, (len(places)+1)*placeBytes), len(places)), `,"positions":[`...)
	for i, p := range places {
		if i > 0 {
			body = append(body, ',')
		}
		body = appendPlace(body, p)
	}
	return append(body, "]}\n"...)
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

var errBatchIdempotencyKey = &refusal{Status: 400, Code: errIdempotencyKey.Code,
	Text: `a batch as a whole takes no idempotency key: give each message an "idempotency_key" field`}

// readProduce waits for memory, then reads and decompresses a body of at most limit bytes. A larger
// one is rejected with over.
func (a *API) readProduce(c *call, held *bodyMemory, limit int, over *refusal) (body []byte, err error) {
	header := c.req.Header.Get("Content-Encoding")
	enc, err := parseCoding(header)
	// Some clients put a character set there, which a single produce has always accepted.
	if err != nil && (held.batch || rejectCompression(header) != nil) {
		return nil, err
	}
	if err := a.reserveBody(c, held, enc, int64(limit)); err != nil {
		return nil, err
	}
	share := budgetShare{budget: &a.batchBudget, memory: held}
	defer share.release()
	if enc == codingNone {
		body, err = readBody(c.req, limit, over, &share)
	} else {
		body, err = a.decoders.readCompressed(c.req, enc, limit, over, &share)
	}
	if errors.Is(err, model.ErrOverloaded) {
		held.release()
		discardBody(c.req, int64(limit))
	}
	return body, err
}
