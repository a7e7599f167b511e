package httpapi

import (
	"context"
	"strconv"

	"github.com/narad-mq/narad/internal/ingress"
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
var produceParams = [...]string{"key", "partition", "committed"}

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
	}
	if m.IdempotencyKey, err = idempotencyKey(c.req.Header["Idempotency-Key"]); err != nil {
		return err
	}
	if m.Payload, err = readBody(c.req, bodyMax, errMessageTooBig, nil); err != nil {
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

// produceBatch serves POST /v1/topics/{topic}/produce/batch (PB-1 to PB-20). The budget is
// held while the body is read and decoded, the identity's cap until the answer.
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
	messages, stream, err := a.readBatch(c)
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
		return invalid("a batch with an origin is always answered after its commit, without positions: leave committed out")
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
	return boolParam(produceParams[2], q[2])
}

func (a *API) readBatch(c *call) ([]ingress.Message, *ingress.Stream, error) {
	enc, err := parseCoding(c.req.Header.Get("Content-Encoding"))
	if err != nil {
		return nil, nil, err
	}
	share := budgetShare{budget: &a.batchBudget}
	defer share.release()
	var body []byte
	if enc == codingNone {
		body, err = readBody(c.req, batchBodyMax, errBodyTooLarge, &share)
	} else {
		body, err = a.decoders.readCompressed(c.req, enc, &share)
	}
	if err != nil {
		return nil, nil, err
	}
	return decodeBatch(body)
}
