package sqsapi

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
)

// receivedMessage is a message in the response to a receive.
type receivedMessage struct {
	MessageID              string `sqs:"MessageId"`
	ReceiptHandle          string
	MD5OfBody              string
	Body                   text
	Attributes             map[string]string
	MD5OfMessageAttributes string
	MessageAttributes      map[string]attributeValue
}

// showDeliveries returns the response to a receive.
func (c *call) showDeliveries(in *receiveMessageInput, view *model.TopicView, got []model.Delivery, receivedAt time.Time) *receiveMessageOutput {
	out := &receiveMessageOutput{Messages: make([]receivedMessage, len(got))}
	handles := c.api.receiptKeys.forTopic(&view.Topic)
	for i := range got {
		d := &got[i]
		body, attributes := shownMessage(&d.Message)
		attributes = slices.DeleteFunc(attributes, func(h model.Header) bool { return !selectsAttribute(in.MessageAttributeNames, h.Name) })
		out.Messages[i] = receivedMessage{
			MessageID:              d.ID.String(),
			ReceiptHandle:          handles.encode(receipt{Handle: d.Handle, receivedAt: receivedAt.UnixMilli(), sentAt: d.SentAt()}),
			MD5OfBody:              bodyDigest(body),
			Body:                   body,
			Attributes:             c.systemAttributesOf(in, view, d),
			MD5OfMessageAttributes: attributesDigest(attributes),
			MessageAttributes:      encodeAttributes(attributes),
		}
	}
	return out
}

// selectsAttribute reports whether MessageAttributeNames asks for an attribute (SQS-62).
func selectsAttribute(patterns []string, name []byte) bool {
	return slices.ContainsFunc(patterns, func(p string) bool {
		if prefix, ok := strings.CutSuffix(p, ".*"); ok {
			return len(name) >= len(prefix) && string(name[:len(prefix)]) == prefix
		}
		return p == "All" || p == "*" || p == string(name)
	})
}

// systemAttributesOf returns the system attributes that a receive asks for and the message has (SQS-61).
func (c *call) systemAttributesOf(in *receiveMessageInput, view *model.TopicView, d *model.Delivery) map[string]string {
	if len(in.AttributeNames)+len(in.MessageSystemAttributeNames) == 0 {
		return nil
	}
	named := func(name string) bool {
		return slices.Contains(in.AttributeNames, name) || slices.Contains(in.MessageSystemAttributeNames, name)
	}
	all, attributes := named("All"), map[string]string{}
	show := func(name, value string) {
		if value != "" && (all || named(name)) {
			attributes[name] = value
		}
	}
	letter, isLetter := d.Attrs.DeadLetter()
	show("SenderId", cmp.Or(senderOf(&d.Message), c.api.config.AccountID))
	show("SentTimestamp", strconv.FormatInt(d.SentAt(), 10))
	// The clocks of the node that accepted the message and of its leader may differ.
	show("ApproximateFirstReceiveTimestamp", strconv.FormatInt(max(d.FirstAt, d.SentAt()), 10))
	show("ApproximateReceiveCount", strconv.Itoa(letter.Deliveries+d.Count))
	show("MessageGroupId", groupOf(&d.Message))
	show("AWSTraceHeader", traceHeaderOf(&d.Message))
	if isLetter {
		show("DeadLetterQueueSourceArn", c.queueARN(letter.Topic))
	}
	if view.Ordered() {
		show("SequenceNumber", sequenceNumber(d.FirstOffset()))
		if isLetter {
			show("MessageDeduplicationId", d.ID.String())
		} else {
			show("MessageDeduplicationId", deduplicationIDOf(&d.Message))
		}
	}
	return attributes
}
