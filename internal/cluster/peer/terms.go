package peer

import (
	"context"
	"fmt"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/noderpc"
)

// This file has the fields that data format 3 appends to consumes and settlements. They are sent only
// when they are used. An older release rejects them as trailing data, and applies nothing.

func (r *ConsumeRequest) hasTerms() bool { return r.Terms != model.LeaseTerms{} }

func (r *ConsumeRequest) diesLate() bool { return r.Terms.Marks&model.DiesLate != 0 }

// deaths returns Queue.Deaths if the response to r reports them.
func (r *ConsumeRequest) deaths(q Queue) uint64 {
	if !r.diesLate() {
		return 0
	}
	return q.Deaths(r.Topic)
}

// AwaitDeadLetters waits until a leader that reported Taken.Deaths has moved those messages, or has given up
// on them after wait. It is a request of its own, because a consume that does not wait has a short timeout.
func (c *Client) AwaitDeadLetters(ctx context.Context, addr, topic string, wait time.Duration) error {
	r := model.ConsumeRequest{Topic: topic, Partition: AnyPartition, Max: 1, Wait: wait, Terms: model.LeaseTerms{Marks: model.DiesLate}}
	_, err := c.Take(ctx, addr, ConsumeRequest{ConsumeRequest: r, awaitDead: true})
	return err
}

// appendIfSet appends a last field that is false when it is missing.
func appendIfSet(e *noderpc.Encoder, set bool) {
	if set {
		e.AppendBool(true)
	}
}

// appendMillis rounds up, so that nothing ends early. d is at most model.LeaseMax.
func appendMillis(e *noderpc.Encoder, d time.Duration) {
	e.AppendU32(uint32((d + time.Millisecond - 1) / time.Millisecond))
}

func decodeMillis(d *noderpc.Decoder) time.Duration { return time.Duration(d.U32()) * time.Millisecond }

func appendTerms(e *noderpc.Encoder, t model.LeaseTerms) {
	e.AppendBool(t.Chosen)
	appendMillis(e, t.Length)
	e.AppendU8(uint8(t.Marks))
}

func decodeTerms(d *noderpc.Decoder) model.LeaseTerms {
	return model.LeaseTerms{Chosen: d.Bool(), Length: decodeMillis(d), Marks: model.LeaseMarks(d.U8())}
}

// appendFirstDeliveries appends all optional fields of a response, up to these times.
func appendFirstDeliveries(e *noderpc.Encoder, backlogged int, ds []model.Delivery) {
	e.AppendI32(int32(backlogged))
	appendMessageIDs(e, len(ds), func(i int) *model.MessageID { return &ds[i].ID })
	for i := range ds {
		e.AppendI64(ds[i].FirstAt)
	}
}

// decodeFirstDeliveries leaves missing times at 0, because the records are leased already.
func decodeFirstDeliveries(d *noderpc.Decoder, ds []model.Delivery) {
	for i := range ds {
		ds[i].FirstAt = d.I64()
	}
}

// The flags of a settlement's details.
const (
	detailTimed = 1 << iota
	detailDead
	detailByOffset
	detailIdempotent
	detailTarget // the topic's id and Renews follow the reason
	detailSent   // SentAt comes last
	detailsKnown = detailTimed | detailDead | detailByOffset | detailIdempotent | detailTarget | detailSent
)

func (s settlement) detailed() bool { return !s.Plain() }

func (s *settlement) appendDetails(e *noderpc.Encoder) {
	var flags uint8
	for bit, set := range [...]bool{s.Timed, s.Dead, s.ByOffset, s.Idempotent, s.TopicID != "" || s.Renews != 0, s.SentAt != 0} {
		if set {
			flags |= 1 << bit
		}
	}
	e.AppendU8(flags)
	appendMillis(e, s.After)
	e.AppendStr(s.Reason)
	if flags&detailTarget != 0 {
		e.AppendStr(string(s.TopicID))
		e.AppendI32(s.Renews)
	}
	if flags&detailSent != 0 {
		e.AppendI64(s.SentAt)
	}
}

func (e *entry) decodeDetails(d *noderpc.Decoder) {
	flags := d.U8()
	e.Timed, e.Dead, e.ByOffset = flags&detailTimed != 0, flags&detailDead != 0, flags&detailByOffset != 0
	e.Idempotent, e.After, e.Reason = flags&detailIdempotent != 0, decodeMillis(d), d.Str()
	if flags&detailTarget != 0 {
		e.TopicID, e.Renews = model.Incarnation(d.Str()), d.I32()
	}
	if flags&detailSent != 0 {
		e.SentAt = d.I64()
	}
	switch {
	case e.err != nil:
	case flags&^detailsKnown != 0, flags&detailTarget != 0 && e.TopicID == "" && e.Renews == 0, flags&detailSent != 0 && e.SentAt == 0:
		e.err = fmt.Errorf("%w: settlement with flags %#x", model.ErrInvalid, flags)
	default:
		e.err = e.Check()
	}
}

// errNoDetails is the result of a settlement with details that its leader does not know.
func errNoDetails() error {
	return toStatusError(noderpc.OpAckBatch,
		fmt.Errorf("%w: the partition's leader runs a release that cannot delay a nack, keep its reason or choose the length of a lease", model.ErrHeldBack))
}
