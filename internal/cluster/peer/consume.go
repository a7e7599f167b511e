package peer

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"net/http"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/noderpc"
)

// AnyPartition consumes from whichever of the node's partitions of the topic has records.
const AnyPartition = -1

// ConsumeRequest asks a partition leader to lease records.
type ConsumeRequest struct {
	model.ConsumeRequest // Wait travels as whole milliseconds, at most MaxWait

	Claim   bool   // follows a token notification, and ends the hold that the notification placed
	Claimer string // member id of the claiming node, set by Client; "" from an older release

	awaitDead bool // leases nothing; see Client.AwaitDeadLetters
}

// MaxWait is the longest wait a request can carry.
const MaxWait = math.MaxUint32 * time.Millisecond

// Queue is this node's part of the queues; it never calls another node. Consume returns no records
// and no error if none arrived within the wait. Release returns records that reached no consumer to
// the queue. Backlogged returns how many of this node's partitions of a topic have a backlog.
// Deaths changes whenever a message starts dying, and AwaitDeadLetters waits until such messages are moved.
type Queue interface {
	Backlogged(topic string) int
	Deaths(topic string) uint64
	AwaitDeadLetters(ctx context.Context, topic string)
	Consume(ctx context.Context, req ConsumeRequest) ([]model.Delivery, error)
	Read(ctx context.Context, topic string, partition int, offset int64) (model.Message, bool, error)
	Settle(ctx context.Context, topic string, s model.Settlement) error
	Release(topic string, hs []model.Handle)
}

// queueOffset is the offset of a consume that does not replay.
const queueOffset = -1

// consumeMessage is op 2: a consume, or a replay read when offset is not queueOffset.
type consumeMessage struct {
	ConsumeRequest
	offset int64
}

// encode appends the message and returns its shapes.
func (m *consumeMessage) encode(e *noderpc.Encoder) ([]shape, error) {
	e.AppendStr(m.Topic)
	if err := e.AppendPartition(m.Partition); err != nil {
		return nil, err
	}
	e.AppendI64(m.offset)
	e.AppendU32(uint32((m.Wait + time.Millisecond - 1) / time.Millisecond))
	plain := shape{0, len(*e)}
	if m.hasTerms() {
		e.AppendBool(m.Claim)
		e.AppendI32(int32(m.Max))
		e.AppendStr(m.Claimer)
		appendTerms(e, m.Terms)
		appendIfSet(e, m.awaitDead)
		return []shape{{featureTerms, len(*e)}}, nil
	}
	if !m.Claim && m.Max <= 1 {
		return []shape{plain}, nil
	}
	e.AppendBool(m.Claim)
	claim := shape{featureClaim, len(*e)}
	e.AppendI32(int32(m.Max))
	most := shape{featureMax, len(*e)}
	if !m.Claim {
		return []shape{most, plain}, nil
	}
	e.AppendStr(m.Claimer)
	return []shape{{featureClaimer, len(*e)}, most, claim, plain}, nil
}

func decodeConsume(d *noderpc.Decoder, level model.ReleaseLevel) (m consumeMessage, err error) {
	m.Topic, m.Partition, m.offset = d.Str(), int(d.I32()), d.I64()
	m.Wait, m.Max = time.Duration(d.U32())*time.Millisecond, 1
	if supports(level, featureClaim) && d.More() {
		m.Claim = d.Bool()
	}
	if supports(level, featureMax) && d.More() {
		m.Max = int(d.I32())
	}
	if supports(level, featureClaimer) && d.More() {
		m.Claimer = d.Str()
	}
	if supports(level, featureTerms) && d.More() {
		m.Terms = decodeTerms(d)
		m.awaitDead = m.diesLate() && d.More() && d.Bool()
	}
	if !m.Claim {
		m.Claimer = ""
	}
	if err := d.Done(); err != nil {
		return m, err
	}
	return m, m.check()
}

func (m *consumeMessage) check() error {
	switch {
	case m.Partition < AnyPartition, m.Max < 1, m.Max > repliesMax, m.Wait < 0, m.Wait > MaxWait:
		return fmt.Errorf("%w: consume of %d messages from partition %d, waiting %s", model.ErrInvalid, m.Max, m.Partition, m.Wait)
	case m.offset < queueOffset, m.offset != queueOffset && m.Partition < 0:
		return fmt.Errorf("%w: replay of offset %d of partition %d", model.ErrInvalid, m.offset, m.Partition)
	}
	if err := bounded("claimer", m.Claimer, nameBytesMax); err != nil {
		return err
	}
	return cmp.Or(m.Terms.Check(), topicName(m.Topic))
}

// consumeGate picks the gate for a consume. A request that may wait holds no slot (NET-5).
func consumeGate(body []byte) noderpc.Gate {
	d := noderpc.NewDecoder(body)
	d.Bytes()
	d.I32()
	d.I64()
	if d.U32() > 0 {
		return noderpc.GateNone
	}
	return noderpc.GateConsume
}

// Consume leases at most r.Max records from a partition leader. It returns no records and no error
// if none arrived within the wait. A failed call may still have leased records. They become
// available again when their visibility timeout expires, or immediately if the leader noticed the
// failure. The caller owns the returned records.
func (c *Client) Consume(ctx context.Context, addr string, r ConsumeRequest) ([]model.Delivery, error) {
	taken, err := c.Take(ctx, addr, r)
	return taken.Deliveries, err
}

// PatientProbeBudget is the timeout of a patient consume that does not wait.
const PatientProbeBudget = 3 * time.Second

// BacklogUnknown is returned if a response has no backlog count: the response has no records, is
// for a single partition, or comes from an older release.
const BacklogUnknown = -1

// Taken is a leader's response to a consume.
type Taken struct {
	Deliveries []model.Delivery
	Backlogged int  // how many of the leader's partitions of the topic have a backlog, or BacklogUnknown
	Deaths     bool // messages started dying during a consume with the mark model.DiesLate
}

// Take is Consume with the whole response.
func (c *Client) Take(ctx context.Context, addr string, r ConsumeRequest) (Taken, error) {
	budget := probeBudget
	if r.Wait > 0 {
		budget = r.Wait + pollMargin
	} else if r.Patient {
		budget = PatientProbeBudget
	}
	if r.Claim {
		r.Claimer = c.self
	}
	taken, err := c.consume(ctx, addr, budget, consumeMessage{r, queueOffset})
	if n := len(taken.Deliveries); n > r.Max {
		return Taken{Backlogged: BacklogUnknown}, fmt.Errorf("%s at %s: %d messages returned, %d requested", noderpc.OpConsume, addr, n, r.Max)
	}
	return taken, err
}

// Read replays the message at an offset, or the next one if that record is hidden. It returns false at the log end.
func (c *Client) Read(ctx context.Context, addr, topic string, partition int, offset int64) (model.Message, bool, error) {
	if offset < 0 {
		return model.Message{}, false, fmt.Errorf("%w: offset %d", model.ErrInvalid, offset)
	}
	m := consumeMessage{ConsumeRequest{ConsumeRequest: model.ConsumeRequest{Topic: topic, Partition: partition, Max: 1}}, offset}
	taken, err := c.consume(ctx, addr, replayBudget, m)
	out := taken.Deliveries
	if err != nil || len(out) == 0 {
		return model.Message{}, false, err
	}
	got := out[0].Message
	if len(out) > 1 || got.Partition != partition || got.Offset < offset {
		return model.Message{}, false, fmt.Errorf("%s at %s: %d messages, first %d/%d, for a replay of %d/%d",
			noderpc.OpConsume, addr, len(out), got.Partition, got.Offset, partition, offset)
	}
	return got, true, nil
}

func (c *Client) consume(ctx context.Context, addr string, budget time.Duration, m consumeMessage) (Taken, error) {
	if err := m.check(); err != nil {
		return Taken{Backlogged: BacklogUnknown}, err
	}
	e := c.encoder()
	defer c.recycle(e)
	shapes, err := m.encode(e)
	if err != nil {
		return Taken{Backlogged: BacklogUnknown}, err
	}
	ctx, cancel := context.WithTimeout(ctx, budget)
	defer cancel()
	res, err := accepted(c.sendCompatible(ctx, addr, noderpc.OpConsume, *e, shapes))
	if err != nil || res.Status == http.StatusNoContent {
		return Taken{Backlogged: BacklogUnknown}, err
	}
	d := noderpc.NewDecoder(res.Body)
	out, err := decodeDeliveries(d, m.Topic)
	if err != nil {
		return Taken{Backlogged: BacklogUnknown}, fmt.Errorf("%s at %s: response: %w", noderpc.OpConsume, addr, err)
	}
	taken := Taken{Deliveries: out, Backlogged: decodeBacklogged(d)}
	decodeMessageIDs(d, len(out), func(i int) *model.MessageID { return &out[i].ID })
	if m.hasTerms() {
		decodeFirstDeliveries(d, out)
		taken.Deaths = d.More() && d.Bool()
	}
	return taken, nil
}

// deliveryBytesMin is the encoded size of a delivery without key and payload: partition, offset,
// time, nonce, count, the key's presence byte and the payload length.
const deliveryBytesMin = 4 + 8 + 8 + 8 + 4 + 1 + 4

// withAttributes is set in the count of a delivery whose attributes follow its payload. It is the sign bit,
// so a release without attributes rejects the response instead of dropping them.
const withAttributes = 1 << 31

// deliverySize returns the most bytes that d takes in a response.
func deliverySize(d *model.Delivery) int {
	if len(d.Attrs) > 0 {
		return deliveryBytesMin + 2*lengthBytes + d.Size()
	}
	return deliveryBytesMin + lengthBytes + d.Size()
}

// appendDeliveries appends as many of ds as fit in replyBytesMax, but at least one, and returns how
// many it appended.
func appendDeliveries(e *noderpc.Encoder, ds []model.Delivery) int {
	n, size := 0, 0
	for n < min(len(ds), repliesMax) {
		size += deliverySize(&ds[n])
		if n > 0 && size > replyBytesMax {
			break
		}
		n++
	}
	e.AppendU32(uint32(n))
	for i := range ds[:n] {
		d := &ds[i]
		e.AppendI32(int32(d.Partition))
		e.AppendI64(d.Offset)
		e.AppendI64(d.CommittedAt)
		e.AppendI64(d.Handle.Nonce)
		count := uint32(d.Count)
		if len(d.Attrs) > 0 {
			count |= withAttributes
		}
		e.AppendU32(count)
		e.AppendOptBytes(d.Key)
		e.AppendBytes(d.Payload)
		if len(d.Attrs) > 0 {
			e.AppendBytes(d.Attrs)
		}
	}
	return n
}

// decodeDeliveries reads a response to op 2. A replayed record has nonce and count 0.
func decodeDeliveries(d *noderpc.Decoder, topic string) (out []model.Delivery, err error) {
	n := d.Count(deliveryBytesMin)
	if n > repliesMax {
		return nil, fmt.Errorf("%d messages, at most %d", n, repliesMax)
	}
	out = make([]model.Delivery, n)
	for i := range out {
		m := &out[i]
		m.Topic, m.Partition, m.Offset, m.CommittedAt = topic, int(d.I32()), d.I64(), d.I64()
		m.Handle = model.Handle{Partition: m.Partition, Offset: m.Offset, Nonce: d.I64()}
		count := d.U32()
		m.Count, m.Key, m.Payload = int(count&^withAttributes), d.OptBytes(), d.Bytes()
		if count&withAttributes != 0 {
			if m.Attrs, err = model.ParseAttributes(d.Bytes()); m.Attrs == nil {
				return nil, fmt.Errorf("message %d: %w", i, cmp.Or(err, d.Err(), model.ErrCorrupt))
			}
		}
		if d.Err() == nil && (m.Partition < 0 || m.Offset < 0 || m.Handle.Nonce < 0) {
			return nil, fmt.Errorf("message %d: partition %d, offset %d, nonce %d", i, m.Partition, m.Offset, m.Handle.Nonce)
		}
	}
	return out, d.Err()
}

// backloggedBytes is the size of the optional field after the deliveries. Older releases ignore it.
const backloggedBytes = 4

// decodeBacklogged reads the optional backlog count after the deliveries.
func decodeBacklogged(d *noderpc.Decoder) int {
	if !d.More() {
		return BacklogUnknown
	}
	if n := int(d.I32()); d.Err() == nil && n >= 0 {
		return n
	}
	return BacklogUnknown // it is only a hint, and the records are leased already
}

// ServeQueue serves ops 2, 3, 18, 19, 32 and 37. A leased record is released immediately if its
// caller has gone or it does not fit in the response (SET-3).
func (s Server) ServeQueue(q Queue) {
	handle(s, noderpc.OpConsume, consumeGate, atLevel(s.Level, decodeConsume), func(ctx context.Context, m consumeMessage) (any, error) {
		if m.offset != queueOffset {
			return serveRead(ctx, q, m)
		}
		if m.awaitDead {
			q.AwaitDeadLetters(ctx, m.Topic)
			return empty(), nil
		}
		return serveConsume(ctx, q, m.ConsumeRequest)
	})
	s.serveSettles(q)
}

func serveRead(ctx context.Context, q Queue, m consumeMessage) (noderpc.Response, error) {
	got, ok, err := q.Read(ctx, m.Topic, m.Partition, m.offset)
	if err != nil || !ok {
		return empty(), err
	}
	ds := []model.Delivery{{Message: got}}
	res, _ := deliver(ds)
	appendAfterDeliveries(&res.Body, BacklogUnknown, ds)
	return res, nil
}

func serveConsume(ctx context.Context, q Queue, r ConsumeRequest) (noderpc.Response, error) {
	deathsBefore := r.deaths(q)
	got, err := q.Consume(ctx, r)
	if err == nil {
		err = ctx.Err()
	}
	if err != nil {
		q.Release(r.Topic, handles(got))
		return noderpc.Response{}, err
	}
	died := r.deaths(q) != deathsBefore
	if len(got) == 0 && !died {
		return empty(), nil
	}
	res, n := deliver(got)
	backlogged := BacklogUnknown
	if r.Partition == AnyPartition {
		backlogged = q.Backlogged(r.Topic)
	}
	if r.hasTerms() {
		appendFirstDeliveries((*noderpc.Encoder)(&res.Body), backlogged, got[:n])
		appendIfSet((*noderpc.Encoder)(&res.Body), died)
	} else {
		appendAfterDeliveries(&res.Body, backlogged, got[:n])
	}
	hs := handles(got)
	if n < len(hs) {
		q.Release(r.Topic, hs[n:])
	}
	res.Undelivered = func() { q.Release(r.Topic, hs[:n]) }
	return res, nil
}

// deliver encodes the response and returns how many of ds it carries.
func deliver(ds []model.Delivery) (noderpc.Response, int) {
	size := 2*lengthBytes + backloggedBytes + len(ds)*messageIDBytes
	for i := range ds {
		size += deliverySize(&ds[i])
	}
	e := make(noderpc.Encoder, 0, min(size, replyBytesMax))
	n := appendDeliveries(&e, ds)
	return noderpc.Response{Status: http.StatusOK, ContentType: typeBinary, Body: e}, n
}

func handles(ds []model.Delivery) []model.Handle {
	hs := make([]model.Handle, len(ds))
	for i := range ds {
		hs[i] = ds[i].Handle
	}
	return hs
}
