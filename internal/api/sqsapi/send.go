package sqsapi

import (
	"errors"
	"slices"
	"strings"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/base/schema"
	"github.com/narad-mq/narad/internal/queue/ingress"
	"github.com/narad-mq/narad/internal/service/queue"
)

var (
	_ = register("SendMessage", sendMessage)
	_ = register("SendMessageBatch", sendMessageBatch)
)

// batchBytesMax bounds the sum of the sizes of a batch's messages (SQS-58).
const batchBytesMax = 1 << 20

type sendMessageInput struct {
	QueueURL string `sqs:"QueueUrl"`
	sendMembers
}

// sendResult is the result of SendMessage, and of an entry of its batch.
type sendResult struct {
	MessageID                    string `sqs:"MessageId"`
	MD5OfMessageBody             string
	MD5OfMessageAttributes       string
	MD5OfMessageSystemAttributes string
	SequenceNumber               string
}

// sendMessage answers SendMessage (SQS-25). It waits until a receive can get the message (SQS-107).
func sendMessage(c *call, in *sendMessageInput) (*sendResult, error) {
	p, to, err := c.admitSend(in.QueueURL, false)
	if err != nil {
		return nil, err
	}
	defer p.Close()
	out := new(outgoing)
	m, err := to.prepare(&in.sendMembers, out)
	if err != nil {
		return nil, err
	}
	place, err := p.One(c.ctx(), m, true)
	if err != nil && !errors.Is(err, ingress.ErrAccepted) {
		return nil, sendError(err)
	}
	to.complete(out, place)
	return &out.sendResult, nil
}

// admitSend checks the caller's grant and cap, and looks up the queue. Unless it fails, the caller closes the producer.
func (c *call) admitSend(queueURL string, batch bool) (queue.Producer, sendTarget, error) {
	name, err := c.queueName(queueURL)
	if err != nil {
		return queue.Producer{}, sendTarget{}, err
	}
	p, err := c.be.Queue.AdmitProduce(c.by(), name, batch)
	if err != nil {
		return queue.Producer{}, sendTarget{}, err
	}
	view, err := c.topic(name)
	if err != nil {
		p.Close()
		return queue.Producer{}, sendTarget{}, err
	}
	return p, newSendTarget(&view.Topic, c.by().Username(), c.req.Header), nil
}

// sendError gives the errors of a produce the codes and words that a send has for them.
func sendError(err error) error {
	switch {
	case errors.Is(err, schema.ErrPayload):
		return invalidMessageContents.errorf("the queue's schema rejects the message body: %s", strings.TrimPrefix(err.Error(), model.ErrInvalid.Error()+": schema: "))
	case errors.Is(err, model.ErrCancelled):
		return invalidParameterValue.errorf("the message with this MessageDeduplicationId was cancelled through the native API: use another id")
	}
	return err
}

type sendMessageBatchInput struct {
	QueueURL string `sqs:"QueueUrl"`
	Entries  []sendEntry
}

type sendEntry struct {
	ID string `sqs:"Id"`
	sendMembers
}

type sendMessageBatchOutput struct {
	Successful []sentEntry
	Failed     []failedEntry
}

type sentEntry struct {
	ID string `sqs:"Id"`
	sendResult
}

// sendMessageBatch answers SendMessageBatch (SQS-28). It checks each entry, and produces the good ones together, in
// their order. An error that is no entry's own, such as an unavailable leader, fails the request, so that SDKs retry.
func sendMessageBatch(c *call, in *sendMessageBatchInput) (*sendMessageBatchOutput, error) {
	p, to, err := c.admitSend(in.QueueURL, true)
	if err != nil {
		return nil, err
	}
	defer p.Close()
	if err := to.checkEntries(in.Entries); err != nil {
		return nil, err
	}
	results := make([]outgoing, len(in.Entries))
	messages, pending := make([]ingress.Message, 0, len(results)), make([]*outgoing, 0, len(results))
	for i := range results {
		var m ingress.Message
		if m, results[i].err = to.prepare(&in.Entries[i].sendMembers, &results[i]); results[i].err == nil {
			messages, pending = append(messages, m), append(pending, &results[i])
		}
	}
	if err := c.produceEntries(&p, &to, messages, pending); err != nil {
		return nil, err
	}
	out := &sendMessageBatchOutput{Successful: make([]sentEntry, 0, len(pending))}
	for i := range results {
		if id, r := in.Entries[i].ID, &results[i]; r.err != nil {
			out.Failed = append(out.Failed, failEntry(id, r.err))
		} else {
			out.Successful = append(out.Successful, sentEntry{id, r.sendResult})
		}
	}
	return out, nil
}

// checkEntries applies the checks by which a batch of sends is rejected as a whole (SQS-58).
func (t *sendTarget) checkEntries(entries []sendEntry) error {
	if err := checkBatch(entries, func(e *sendEntry) string { return e.ID }); err != nil {
		return err
	}
	size := 0
	for i := range entries {
		size += entries[i].size()
	}
	if size > batchBytesMax {
		return batchRequestTooLong.errorf("the bodies and attributes of the batch have %d bytes, at most %d", size, batchBytesMax)
	}
	for i := range entries {
		switch e := &entries[i]; {
		case t.lacksGroup(&e.sendMembers):
			return invalidParameterValue.errorf("entry %q: %s", e.ID, groupRequired)
		case t.lacksDeduplicationID(&e.sendMembers):
			return invalidParameterValue.errorf("entry %q: %s", e.ID, deduplicationIDRequired)
		}
	}
	return nil
}

// produceEntries stores messages and fills in their results. A produce is rejected at its first bad message, so that
// one is taken out and the rest are produced again. This stores nothing twice: a message without a deduplication id
// is rejected before any of its batch is stored.
func (c *call) produceEntries(p *queue.Producer, to *sendTarget, messages []ingress.Message, results []*outgoing) error {
	for len(messages) > 0 {
		places, err := p.Many(c.ctx(), queue.Batch{Messages: messages, Committed: true})
		if errors.Is(err, ingress.ErrAccepted) {
			places, err = make([]ingress.Position, len(messages)), nil
		}
		if err == nil {
			for i, r := range results {
				to.complete(r, places[i])
			}
			return nil
		}
		rejected, ok := errors.AsType[*ingress.MessageError](err)
		if !ok || !translate(rejected.Err).kind.senderFault() {
			return err
		}
		i := rejected.Index
		results[i].err = sendError(rejected.Err)
		messages, results = slices.Delete(messages, i, i+1), slices.Delete(results, i, i+1)
	}
	return nil
}
