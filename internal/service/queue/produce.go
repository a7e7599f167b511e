package queue

import (
	"cmp"
	"context"
	"strconv"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/queue/ingress"
	"github.com/narad-mq/narad/internal/service/request"
)

const (
	// BatchBytesMax bounds the body of a batch produce, as sent and once decompressed (LIM-2).
	BatchBytesMax     = 16 << 20
	idempotencyKeyMax = 256 // bytes
)

// Errors for a produce that is out of bounds. A front end may return them early, while it decodes.
var (
	ErrNoPayload       = &model.Refusal{Status: 400, Code: "message_required", Text: "message required"}
	ErrPayloadTooLarge = &model.Refusal{Status: 413, Code: "message_too_large", Text: "message too large"}
	ErrNoMessages      = &model.Refusal{Status: 400, Code: "messages_required", Text: "messages required"}
	ErrTooManyMessages = &model.Refusal{Status: 400, Code: "too_many_messages", Text: "too many messages: more than " + strconv.Itoa(model.BatchMessagesMax)}
	ErrIdempotencyKey  = &model.Refusal{Status: 400, Code: "invalid_idempotency_key", Text: "an idempotency key has 1 to 256 bytes, and a message has one at most"}
)

// CheckPayload rejects a payload that is empty or too large (LIM-3).
func CheckPayload(payload []byte) error {
	switch {
	case len(payload) == 0:
		return ErrNoPayload
	case len(payload) > model.PayloadBytesMax:
		return ErrPayloadTooLarge
	}
	return nil
}

// CheckIdempotencyKey rejects a key that was given, but is empty or too long.
func CheckIdempotencyKey(key string) error {
	if key == "" || len(key) > idempotencyKeyMax {
		return ErrIdempotencyKey
	}
	return nil
}

func checkMessage(m *ingress.Message) error {
	if m.IdempotencyKey == "" {
		return cmp.Or(CheckPayload(m.Payload), checkHeadersSize(&m.Content))
	}
	return cmp.Or(CheckPayload(m.Payload), checkHeadersSize(&m.Content), CheckIdempotencyKey(m.IdempotencyKey))
}

// Producer is an admitted produce.
type Producer struct {
	Body BodyMemory // the front end reserves it before it reads the messages

	s     *Service
	by    request.Caller
	topic string
	share capShare
}

// AdmitProduce checks the caller's grant and in-flight cap. batch says whether Many will follow.
func (s *Service) AdmitProduce(by request.Caller, topic string, batch bool) (Producer, error) {
	p := Producer{BodyMemory{s: s, topic: topic, batch: batch}, s, by, topic, capShare{cap: &s.produceCap, id: by.LimitKey}}
	if err := by.MayProduce(topic); err != nil {
		return Producer{}, err
	}
	err := p.share.raise(1)
	return p, err
}

// Close returns the request's memory and its share of the cap.
func (p *Producer) Close() {
	p.Body.Release()
	p.share.release()
}

// One stores a message durably. With committed it also waits until consumers can get the message, and
// returns its position. The caller must not write to the message's content again.
func (p *Producer) One(ctx context.Context, m ingress.Message, committed bool) (ingress.Position, error) {
	if err := cmp.Or(checkMessage(&m), p.applyDelay(&m), p.recheck()); err != nil {
		return ingress.Position{}, err
	}
	if committed {
		return p.s.opts.Ingress.Commit(ctx, p.topic, m)
	}
	return ingress.Position{}, p.s.opts.Ingress.Accept(ctx, p.topic, m)
}

// Batch is a produce of several messages.
type Batch struct {
	Messages  []ingress.Message
	Stream    *ingress.Stream // set if the messages are copies from an ordered source
	Committed bool            // wait until consumers can get the messages, and return their positions
}

// Many is One for a batch, which counts against the cap with its number of messages (LIM-9).
func (p *Producer) Many(ctx context.Context, b Batch) ([]ingress.Position, error) {
	switch n := len(b.Messages); {
	case n == 0:
		return nil, ErrNoMessages
	case n > model.BatchMessagesMax:
		return nil, ErrTooManyMessages
	}
	for i := range b.Messages {
		if err := cmp.Or(checkMessage(&b.Messages[i]), p.applyDelay(&b.Messages[i])); err != nil {
			return nil, &ingress.MessageError{Index: i, Err: err}
		}
	}
	switch err := cmp.Or(p.recheck(), p.share.raise(len(b.Messages))); {
	case err != nil:
		return nil, err
	case b.Stream != nil && b.Committed:
		return nil, request.Invalid("a batch with an origin always waits for its commit and returns no positions: leave committed out")
	case b.Stream != nil:
		return nil, p.s.opts.Ingress.CommitStream(ctx, p.topic, *b.Stream, b.Messages)
	case b.Committed:
		return p.s.opts.Ingress.CommitMany(ctx, p.topic, b.Messages)
	}
	return nil, p.s.opts.Ingress.AcceptMany(ctx, p.topic, b.Messages)
}

// recheck follows the body, which a client may hold back: a node with security off may have learnt
// meanwhile that its cluster is secured (AUTH-15).
func (p *Producer) recheck() (err error) {
	if !p.by.Secured() {
		_, err = p.by.Reauthenticate()
	}
	return err
}
