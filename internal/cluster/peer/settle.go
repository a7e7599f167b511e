package peer

import (
	"context"
	"fmt"
	"net/http"
	"slices"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/noderpc"
)

// settleOps maps a model.SettleOp to its single-settlement operation. In an AckBatch, the kind is
// the SettleOp plus one.
var settleOps = [...]noderpc.Op{model.Ack: noderpc.OpAck, model.Extend: noderpc.OpExtendAck, model.Nack: noderpc.OpNack}

// settlement is an ack, extend or nack, sent alone or as an entry of an AckBatch.
type settlement struct {
	model.Settlement
	topic string
}

// settlementBytesMin is the minimum size of an entry: the kind and two string lengths.
const settlementBytesMin = 1 + 4 + 4

// appendTarget appends the fields of a single settlement: topic and handle.
func (s *settlement) appendTarget(e *noderpc.Encoder) {
	e.AppendStr(s.topic)
	var text [model.HandleTextMax]byte
	e.AppendBytes(s.Handle.AppendTo(text[:0]))
}

func appendSettlements(e *noderpc.Encoder, list []settlement) {
	e.AppendU32(uint32(len(list)))
	for i := range list {
		e.AppendU8(uint8(list[i].Op) + 1)
		list[i].appendTarget(e)
	}
	if slices.ContainsFunc(list, settlement.detailed) {
		for i := range list {
			list[i].appendDetails(e)
		}
	}
}

// decodeSettle reads ops 3, 18 and 19.
func decodeSettle(d *noderpc.Decoder, op model.SettleOp) (s settlement, err error) {
	s.Op, s.topic = op, d.Str()
	handle := d.Bytes()
	if err := d.Done(); err != nil {
		return s, err
	}
	if err := topicName(s.topic); err != nil {
		return s, err
	}
	s.Handle, err = model.ParseHandle(string(handle))
	return s, err
}

// entry is a decoded entry of an AckBatch: a settlement, or the reason why it is invalid.
type entry struct {
	settlement
	err error
}

// decodeSettlements reads op 32. An invalid entry fails without affecting the others.
func decodeSettlements(d *noderpc.Decoder, level model.ReleaseLevel) ([]entry, error) {
	n := d.Count(settlementBytesMin)
	list := make([]entry, 0, min(n, repliesMax))
	for range n {
		kind, topic, handle := d.U8(), d.Bytes(), d.Bytes()
		if len(list) == repliesMax || d.Err() != nil {
			continue // read to the end: trailing data is reported before any other error
		}
		list = append(list, newEntry(kind, string(topic), string(handle)))
	}
	if n <= repliesMax && supports(level, featureDetails) && d.More() {
		for i := range list {
			list[i].decodeDetails(d)
		}
	}
	if err := d.Done(); err != nil {
		return nil, err
	}
	if n > repliesMax {
		return nil, fmt.Errorf("%w: %d settlements, at most %d", model.ErrInvalid, n, repliesMax)
	}
	return list, nil
}

func newEntry(kind uint8, topic, handle string) (e entry) {
	if kind < 1 || int(kind) > len(settleOps) {
		return entry{err: fmt.Errorf("%w: settlement of kind %d", model.ErrInvalid, kind)}
	}
	e.Op, e.topic, e.err = model.SettleOp(kind-1), topic, topicName(topic)
	if e.err == nil {
		e.Handle, e.err = model.ParseHandle(handle)
	}
	return e
}

// resultBytesMin is the minimum size of a result: the status and the message length.
const resultBytesMin = 2 + 4

func appendResults(e *noderpc.Encoder, errs []error) {
	e.AppendU32(uint32(len(errs)))
	for _, err := range errs {
		if err == nil {
			e.AppendU16(http.StatusNoContent)
			e.AppendStr("")
			continue
		}
		r := toStatusError(noderpc.OpAckBatch, err)
		e.AppendU16(uint16(r.Status))
		e.AppendStr(r.Text[:min(len(r.Text), errorTextMax)])
	}
}

// decodeResults reads the response to op 32 into an error or nil for each settlement.
func decodeResults(d *noderpc.Decoder, want int) ([]error, error) {
	n := d.Count(resultBytesMin)
	if d.Err() == nil && n != want {
		return nil, fmt.Errorf("%d results for %d settlements", n, want)
	}
	errs := make([]error, n)
	for i := range errs {
		status, text := int(d.U16()), d.Bytes()
		if status < 200 || status > 299 {
			e := &StatusError{Status: status, Text: string(text[:min(len(text), errorTextMax)]), received: true}
			r, _ := model.RefuseNode(e)
			e.Code = r.Code // derived from the text
			errs[i] = e
		}
	}
	return errs, d.Err()
}

// releaseMessage is op 37: leases of one topic whose messages reached no consumer.
type releaseMessage struct {
	topic   string
	handles []model.Handle
}

// handleBytesMin is the minimum size of a handle: the length of its text.
const handleBytesMin = 4

func (m *releaseMessage) encode(e *noderpc.Encoder) {
	e.AppendStr(m.topic)
	e.AppendU32(uint32(len(m.handles)))
	for _, h := range m.handles {
		var text [model.HandleTextMax]byte
		e.AppendBytes(h.AppendTo(text[:0]))
	}
}

func decodeRelease(d *noderpc.Decoder) (m releaseMessage, err error) {
	m.topic = d.Str()
	n := d.Count(handleBytesMin)
	for range n {
		text := d.Bytes()
		if err != nil || d.Err() != nil || len(m.handles) == repliesMax {
			continue // read to the end: trailing data is reported before any other error
		}
		var h model.Handle
		h, err = model.ParseHandle(string(text))
		m.handles = append(m.handles, h)
	}
	if end := d.Done(); end != nil {
		return m, end
	}
	if err == nil && n > repliesMax {
		err = fmt.Errorf("%w: %d handles, at most %d", model.ErrInvalid, n, repliesMax)
	}
	if err == nil {
		err = topicName(m.topic)
	}
	return m, err
}

// Release returns up to 100 deliveries that reached no consumer to the partition leader, which
// delivers them again as if they had never been leased. A leader that runs an older release gets
// nacks instead.
func (c *Client) Release(ctx context.Context, addr, topic string, hs []model.Handle) error {
	ctx, cancel := context.WithTimeout(ctx, releaseBudget)
	defer cancel()
	if c.canUse(addr, featureRelease) {
		e := c.encoder()
		defer c.recycle(e)
		(&releaseMessage{topic, hs}).encode(e)
		res, err := c.send(ctx, addr, noderpc.OpRelease, *e)
		if err != nil || !unsupported(res) {
			_, err = accepted(res, err)
			return err
		}
		c.unsupported.remember(addr, featureRelease)
	}
	_, err := c.SettleMany(ctx, addr, topic, model.Settlements(model.Nack, hs))
	return err
}

func (s Server) serveSettles(q Queue) {
	gate := always(noderpc.GateSettle)
	for op, number := range settleOps {
		decode := func(d *noderpc.Decoder) (settlement, error) { return decodeSettle(d, model.SettleOp(op)) }
		handle(s, number, gate, decode, func(ctx context.Context, one settlement) (any, error) {
			return nil, q.Settle(ctx, one.topic, one.Settlement)
		})
	}
	handle(s, noderpc.OpRelease, gate, decodeRelease, func(_ context.Context, m releaseMessage) (any, error) {
		q.Release(m.topic, m.handles)
		return nil, nil
	})
	handle(s, noderpc.OpAckBatch, gate, atLevel(s.Level, decodeSettlements), func(ctx context.Context, list []entry) (any, error) {
		if err := ctx.Err(); err != nil {
			return nil, err // nothing was applied
		}
		errs := make([]error, len(list))
		for i := range list {
			if errs[i] = list[i].err; errs[i] == nil {
				errs[i] = unavailableIfBehind(ctx, q.Settle(ctx, list[i].topic, list[i].Settlement))
			}
		}
		e := make(noderpc.Encoder, 0, lengthBytes+len(errs)*resultBytesMin)
		appendResults(&e, errs)
		return e, nil
	})
}
