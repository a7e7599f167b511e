package sqsapi

import (
	"crypto/sha256"
	"encoding/hex"
	"maps"
	"net/http"
	"slices"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/queue/ingress"
	"github.com/narad-mq/narad/internal/service/sqsqueue"
)

const (
	// sendDelaySecondsMax is the longest delay of one message (SQS-56).
	sendDelaySecondsMax = 900
	// traceHeaderBytesMax bounds AWSTraceHeader. It leaves room in model.ServerAttributeBytesMax for all that a
	// message gains later, such as the data of a dead letter.
	traceHeaderBytesMax = 8 << 10
)

// What a send to a FIFO queue must have (SQS-70).
const (
	groupRequired           = "a message for a FIFO queue needs a MessageGroupId"
	deduplicationIDRequired = "a message for a FIFO queue needs a MessageDeduplicationId, unless the queue has ContentBasedDeduplication"
)

// sendMembers is one message as its sender gives it.
type sendMembers struct {
	MessageBody             text
	DelaySeconds            *int64
	MessageAttributes       map[string]attributeValue
	MessageSystemAttributes map[string]attributeValue
	GroupID                 *string `sqs:"MessageGroupId"`
	DeduplicationID         *string `sqs:"MessageDeduplicationId"`
}

// size returns the size of the message, in which system attributes do not count (SQS-51).
func (s *sendMembers) size() int {
	n := len(s.MessageBody)
	for name, v := range s.MessageAttributes {
		n += len(name) + v.size()
	}
	return n
}

// outgoing is the state of one message during its send.
type outgoing struct {
	sendResult
	id  model.MessageID // set by the produce
	err error           // why its entry of a batch failed
}

// sendTarget is the queue of a send, and what all messages of the request share.
type sendTarget struct {
	queue  sqsqueue.Queue
	sender string        // "" with security off
	trace  model.Headers // from the request's header; nil = none
}

func newSendTarget(topic *model.Topic, sender string, h http.Header) sendTarget {
	t := sendTarget{queue: sqsqueue.Of(topic), sender: sender}
	// Load balancers add this header unasked, so one that cannot be kept is left out and is no error.
	if v := h["X-Amzn-Trace-Id"]; len(v) > 0 && v[0] != "" && len(v[0]) <= traceHeaderBytesMax && isText(v[0]) {
		t.trace = storedHeaders(model.Header{Name: []byte(model.AWSTraceHeader), Value: []byte(v[0])})
	}
	return t
}

func (t *sendTarget) lacksGroup(s *sendMembers) bool { return t.queue.FIFO() && s.GroupID == nil }

func (t *sendTarget) lacksDeduplicationID(s *sendMembers) bool {
	return t.queue.FIFO() && s.DeduplicationID == nil && !t.queue.ContentBasedDeduplication()
}

// prepare checks a message and returns it as a produce, which reports its id to out. It also puts the digests
// there, which are those of this request even if the message turns out to be a duplicate (SQS-71).
func (t *sendTarget) prepare(s *sendMembers, out *outgoing) (ingress.Message, error) {
	m := ingress.Message{Partition: model.AnyPartition, Trace: t.trace, ID: &out.id}
	if err := t.checkBody(s); err != nil {
		return m, err
	}
	attributes, err := decodeAttributes(s.MessageAttributes)
	if err != nil {
		return m, err
	}
	system, err := decodeSystemAttributes(s.MessageSystemAttributes)
	if err != nil {
		return m, err
	}
	if m.Delay, err = t.delay(s.DelaySeconds); err != nil {
		return m, err
	}
	group, deduplicationID, err := t.identifiers(s)
	if err != nil {
		return m, err
	}
	m.Payload = s.MessageBody
	if group != "" {
		m.Key = []byte(group)
	}
	if deduplicationID != "" {
		m.IdempotencyKey, m.AsFirst = t.idempotencyKey(group, deduplicationID), true
	}
	m.Attrs = t.storedAttributes(attributes, system, deduplicationID)
	out.MD5OfMessageBody = bodyDigest(s.MessageBody)
	out.MD5OfMessageAttributes, out.MD5OfMessageSystemAttributes = attributesDigest(attributes), attributesDigest(system)
	return m, nil
}

// complete adds to a result what is known once its message is stored.
func (t *sendTarget) complete(out *outgoing, place ingress.Position) {
	out.MessageID = out.id.String()
	if t.queue.FIFO() {
		out.SequenceNumber = sequenceNumber(place.Offset)
	}
}

// checkBody checks the body, and the size of the whole message (SQS-50, SQS-51).
func (t *sendTarget) checkBody(s *sendMembers) error {
	if len(s.MessageBody) == 0 {
		return missingParameter.errorf("MessageBody is required, and must not be empty")
	}
	if size, most := s.size(), t.queue.MaxMessageSize(); size > most {
		return invalidParameterValue.errorf("the body and attributes of the message have %d bytes, and the queue's MaximumMessageSize is %d", size, most)
	}
	if at := firstNonText(s.MessageBody); at >= 0 {
		return invalidMessageContents.errorf("MessageBody has bad UTF-8 or a character that is not allowed at byte %d: "+
			"want U+9, U+A, U+D, U+20 to U+D7FF, U+E000 to U+FFFD, or U+10000 and above; send other data in base64", at)
	}
	return nil
}

// decodeSystemAttributes checks the system attributes of a send, of which there is one at most (SQS-54).
func decodeSystemAttributes(values map[string]attributeValue) ([]model.Header, error) {
	if len(values) == 0 {
		return nil, nil
	}
	for _, name := range slices.Sorted(maps.Keys(values)) {
		if name != model.AWSTraceHeader {
			return nil, invalidParameterValue.errorf("system attribute %.60q cannot be sent: the only one is %s", name, model.AWSTraceHeader)
		}
	}
	v := values[model.AWSTraceHeader]
	if v.DataType != typeString {
		return nil, invalidParameterValue.errorf("system attribute %s has the DataType %.60q: want String", model.AWSTraceHeader, v.DataType)
	}
	dataType, value, err := decodeAttributeValue(model.AWSTraceHeader, v)
	if err != nil {
		return nil, err
	}
	if len(value) > traceHeaderBytesMax {
		return nil, invalidParameterValue.errorf("system attribute %s has %d bytes, at most %d", model.AWSTraceHeader, len(value), traceHeaderBytesMax)
	}
	return []model.Header{{Name: []byte(model.AWSTraceHeader), Type: dataType, Value: value}}, nil
}

// delay returns the delay of a message (SQS-56). On a FIFO queue the queue's own always holds (SQS-70).
func (t *sendTarget) delay(seconds *int64) (model.Delay, error) {
	switch {
	case seconds == nil, t.queue.FIFO() && *seconds == 0:
		return model.Delay{}, nil
	case t.queue.FIFO():
		return model.Delay{}, invalidParameterValue.errorf("DelaySeconds is %d, but a message for a FIFO queue cannot have a delay of its own: set the queue's DelaySeconds", *seconds)
	case *seconds < 0 || *seconds > sendDelaySecondsMax:
		return model.Delay{}, invalidParameterValue.errorf("DelaySeconds is %d: want 0 to %d", *seconds, sendDelaySecondsMax)
	}
	return model.Delay{For: true, MS: *seconds * 1000}, nil
}

// identifiers returns the group and the deduplication id of a message, or "" for those it has not (SQS-57, SQS-70).
func (t *sendTarget) identifiers(s *sendMembers) (group, deduplicationID string, err error) {
	const want = "want 1 to 128 ASCII letters, digits and punctuation marks"
	switch {
	case t.lacksGroup(s):
		return "", "", missingParameter.errorf("%s", groupRequired)
	case s.GroupID != nil && !isToken(*s.GroupID):
		return "", "", invalidParameterValue.errorf("MessageGroupId is %.140q: %s", *s.GroupID, want)
	case t.lacksDeduplicationID(s):
		return "", "", invalidParameterValue.errorf("%s", deduplicationIDRequired)
	case s.DeduplicationID != nil && !t.queue.FIFO():
		return "", "", invalidParameterValue.errorf("MessageDeduplicationId is only for FIFO queues, and this is a standard queue")
	case s.DeduplicationID != nil && !isToken(*s.DeduplicationID):
		return "", "", invalidParameterValue.errorf("MessageDeduplicationId is %.140q: %s", *s.DeduplicationID, want)
	case s.DeduplicationID != nil:
		deduplicationID = *s.DeduplicationID
	case t.queue.FIFO():
		sum := sha256.Sum256(s.MessageBody)
		deduplicationID = hex.EncodeToString(sum[:])
	}
	if s.GroupID != nil {
		group = *s.GroupID
	}
	return group, deduplicationID, nil
}

// idempotencyKey returns the key under which a FIFO message is deduplicated (SQS-115). With the scope messageGroup,
// a space separates the group from the id, as neither has one. If both have the greatest length, the key has no room
// for the space, and needs none.
func (t *sendTarget) idempotencyKey(group, deduplicationID string) string {
	switch {
	case !t.queue.DeduplicatesByGroup():
		return deduplicationID
	case len(group) == tokenMax && len(deduplicationID) == tokenMax:
		return group + deduplicationID
	}
	return group + " " + deduplicationID
}

// storedAttributes returns the attributes of a message's record. They are nil for a plain send with security off,
// which therefore needs no newer data format.
func (t *sendTarget) storedAttributes(attributes, system []model.Header, deduplicationID string) (a model.Attributes) {
	notes := make([]model.Header, 0, 2)
	if deduplicationID != "" {
		notes = append(notes, model.Header{Name: []byte(storedDeduplicationID), Value: []byte(deduplicationID)})
	}
	if t.sender != "" {
		notes = append(notes, model.Header{Name: []byte(storedSender), Value: []byte(t.sender)})
	}
	// With copies what is there already, so the largest value comes last.
	if len(notes) > 0 {
		a = a.With(model.TagSystem, storedHeaders(notes...))
	}
	if len(system) > 0 {
		a = a.With(model.TagTrace, storedHeaders(system...))
	}
	if len(attributes) > 0 {
		a = a.With(model.TagHeaders, storedHeaders(attributes...))
	}
	return a
}
