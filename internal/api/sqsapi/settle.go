package sqsapi

import (
	"errors"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/service/queue"
)

var (
	_ = register("DeleteMessage", deleteMessage)
	_ = register("ChangeMessageVisibility", changeMessageVisibility)
	_ = register("DeleteMessageBatch", deleteMessageBatch)
	_ = register("ChangeMessageVisibilityBatch", changeMessageVisibilityBatch)
)

type deleteMessageInput struct {
	QueueURL      string `sqs:"QueueUrl"`
	ReceiptHandle string `sqs:",required"`
}

type changeMessageVisibilityInput struct {
	QueueURL          string `sqs:"QueueUrl"`
	ReceiptHandle     string `sqs:",required"`
	VisibilityTimeout *int64 `sqs:",required"`
}

type deleteMessageBatchInput struct {
	QueueURL string `sqs:"QueueUrl"`
	Entries  []deleteEntry
}

type deleteEntry struct {
	ID            string `sqs:"Id"`
	ReceiptHandle string
}

type changeMessageVisibilityBatchInput struct {
	QueueURL string `sqs:"QueueUrl"`
	Entries  []settleEntry
}

// settleEntry is an entry of either batch. A delete has no VisibilityTimeout.
type settleEntry struct {
	ID                string `sqs:"Id"`
	ReceiptHandle     string
	VisibilityTimeout *int64
}

type settleBatchOutput struct {
	Successful []settledEntry `sqs:",always"`
	Failed     []failedEntry  `sqs:",always"`
}

type settledEntry struct {
	ID string `sqs:"Id"`
}

func deleteMessage(c *call, in *deleteMessageInput) (*noResult, error) {
	return nil, c.settleOne(in.QueueURL, model.Ack, settleEntry{ReceiptHandle: in.ReceiptHandle})
}

func changeMessageVisibility(c *call, in *changeMessageVisibilityInput) (*noResult, error) {
	return nil, c.settleOne(in.QueueURL, model.Extend, settleEntry{ReceiptHandle: in.ReceiptHandle, VisibilityTimeout: in.VisibilityTimeout})
}

func deleteMessageBatch(c *call, in *deleteMessageBatchInput) (*settleBatchOutput, error) {
	entries := make([]settleEntry, len(in.Entries))
	for i, e := range in.Entries {
		entries[i] = settleEntry{ID: e.ID, ReceiptHandle: e.ReceiptHandle}
	}
	return c.settleBatch(in.QueueURL, model.Ack, entries)
}

func changeMessageVisibilityBatch(c *call, in *changeMessageVisibilityBatchInput) (*settleBatchOutput, error) {
	return c.settleBatch(in.QueueURL, model.Extend, in.Entries)
}

func (c *call) settleOne(queueURL string, op model.SettleOp, e settleEntry) error {
	s, err := c.admitSettle(queueURL, op)
	if err != nil {
		return err
	}
	settlement, r, err := s.prepare(&e)
	if err != nil {
		return err
	}
	return s.result(&r, s.settler.One(c.ctx(), settlement))
}

// settleBatch checks each entry, and then applies the good ones together.
func (c *call) settleBatch(queueURL string, op model.SettleOp, entries []settleEntry) (*settleBatchOutput, error) {
	s, err := c.admitSettle(queueURL, op)
	if err != nil {
		return nil, err
	}
	if err := checkBatch(entries, func(e *settleEntry) string { return e.ID }); err != nil {
		return nil, err
	}
	var receipts [batchEntriesMax]receipt
	var errs [batchEntriesMax]error
	good := make([]model.Settlement, 0, len(entries))
	for i := range entries {
		var settlement model.Settlement
		if settlement, receipts[i], errs[i] = s.prepare(&entries[i]); errs[i] == nil {
			good = append(good, settlement)
		}
	}
	var results []error
	if len(good) > 0 {
		if results, err = s.settler.Many(c.ctx(), good); err != nil {
			return nil, err
		}
	}
	out := &settleBatchOutput{Successful: make([]settledEntry, 0, len(good))}
	for i, e := range entries {
		if errs[i] == nil {
			errs[i], results = s.result(&receipts[i], results[0]), results[1:]
		}
		if errs[i] == nil {
			out.Successful = append(out.Successful, settledEntry{e.ID})
		} else {
			out.Failed = append(out.Failed, failEntry(e.ID, errs[i]))
		}
	}
	return out, nil
}

// settling is an admitted delete (model.Ack) or change of visibility (model.Extend), single or batch.
type settling struct {
	op       model.SettleOp
	settler  queue.Settler
	view     *model.TopicView
	handles  receiptCodec
	attempts *attempts
	now      int64 // Unix ms
}

func (c *call) admitSettle(queueURL string, op model.SettleOp) (s settling, err error) {
	name, err := c.queueName(queueURL)
	if err != nil {
		return s, err
	}
	if s.settler, err = c.be.Queue.AdmitSettle(c.by(), name); err != nil {
		return s, err
	}
	if s.view, err = c.topic(name); err != nil {
		return s, err
	}
	s.op, s.handles, s.attempts, s.now = op, c.api.receiptKeys.forTopic(&s.view.Topic), &c.api.attempts, c.api.clock.Now().UnixMilli()
	return s, nil
}

// prepare checks an entry and returns its settlement: by offset on a standard queue, where a handle outlives
// its lease (SQS-65), and by nonce on a FIFO queue (SQS-74).
func (s *settling) prepare(e *settleEntry) (model.Settlement, receipt, error) {
	r, ok := s.handles.decode(e.ReceiptHandle)
	out := model.Settlement{Handle: r.Handle, Op: s.op, ByOffset: !s.view.Ordered(), Idempotent: s.op == model.Ack, TopicID: s.view.ID}
	if out.ByOffset {
		out.SentAt = r.sentAt
	}
	var err error
	switch {
	case e.ReceiptHandle == "":
		err = missingMember("ReceiptHandle")
	case !ok:
		err = receiptHandleIsInvalid.errorf("%.100q is not a receipt handle of queue %s: pass the ReceiptHandle of a ReceiveMessage on this queue, unchanged", e.ReceiptHandle, s.view.Name)
	case s.op == model.Extend:
		out.Timed = true
		out.After, err = s.newTimeout(&r, e.VisibilityTimeout)
	}
	if err == nil && s.view.Ordered() {
		s.attempts.forget(r.Handle)
	}
	return out, r, err
}

// newTimeout checks the VisibilityTimeout of a change (SQS-64).
func (s *settling) newTimeout(r *receipt, seconds *int64) (time.Duration, error) {
	if seconds == nil {
		return 0, missingMember("VisibilityTimeout")
	}
	if err := checkReceiveNumber("VisibilityTimeout", seconds, 0, visibilitySecondsMax); err != nil {
		return 0, err
	}
	if elapsed := (s.now - r.receivedAt) / 1000; *seconds > 0 && elapsed+*seconds > visibilitySecondsMax {
		return 0, invalidParameterValue.errorf("VisibilityTimeout is %d, and the message was received %d s ago: it can be hidden for at most %d s from its receive",
			*seconds, elapsed, visibilitySecondsMax)
	}
	if r.expired(s.view, s.now) {
		return 0, messageGone()
	}
	return time.Duration(*seconds) * time.Second, nil
}

func messageGone() error {
	return invalidParameterValue.errorf("the message is no longer in the queue: it was deleted, purged, expired or moved to the dead-letter queue")
}

// result turns the outcome of a settlement into that of its action (SQS-66, SQS-74).
func (s *settling) result(r *receipt, err error) error {
	switch {
	case !errors.Is(err, model.ErrNoLease):
		return err
	case s.op == model.Ack && (!s.view.Ordered() || r.expired(s.view, s.now)):
		return nil
	case !s.view.Ordered():
		return messageGone()
	case s.op == model.Ack:
		return invalidParameterValue.errorf("the receipt handle has expired, and the message stays in the queue: on a FIFO queue, delete it within its visibility timeout")
	}
	return invalidParameterValue.errorf("the receipt handle has expired, or the message is no longer in the queue: on a FIFO queue, change its visibility within its visibility timeout")
}
