package sqsapi

import (
	"cmp"
	"net/http"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/service/queue"
	"github.com/narad-mq/narad/internal/service/sqsqueue"
)

var _ = register("ReceiveMessage", receiveMessage)

// Bounds of a receive (SQS-60).
const (
	receiveMessagesMax   = 10
	waitSecondsMax       = 20
	visibilitySecondsMax = 43_200
)

type receiveMessageInput struct {
	QueueURL                    string `sqs:"QueueUrl"`
	MaxNumberOfMessages         *int64
	WaitTimeSeconds             *int64
	VisibilityTimeout           *int64
	AttributeNames              []string
	MessageSystemAttributeNames []string
	MessageAttributeNames       []string
	AttemptID                   *string `sqs:"ReceiveRequestAttemptId"`
}

type receiveMessageOutput struct {
	Messages []receivedMessage
}

func receiveMessage(c *call, in *receiveMessageInput) (*receiveMessageOutput, error) {
	name, err := c.queueName(in.QueueURL)
	if err != nil {
		return nil, err
	}
	r := &receive{call: c}
	if r.consumer, err = c.be.Queue.AdmitConsume(c.by(), name, false); err != nil {
		return nil, err
	}
	c.afterResponse = r.finish
	if r.view, err = c.topic(name); err != nil {
		return nil, err
	}
	if r.request, err = in.consumeRequest(r.view); err != nil {
		return nil, err
	}
	if in.AttemptID != nil && r.view.Ordered() {
		if !isToken(*in.AttemptID) {
			return nil, invalidParameterValue.errorf("ReceiveRequestAttemptId must have 1 to 128 of the ASCII characters ! to ~")
		}
		r.attempt = attemptKey{topic: name, incarnation: r.view.ID, user: c.caller.Username(), id: *in.AttemptID}
		if got, receivedAt, err := r.repeat(); err != nil || len(got) > 0 {
			return c.showDeliveries(in, r.view, got, receivedAt), err
		}
	}
	if err := r.take(); err != nil || len(r.taken) == 0 {
		return &receiveMessageOutput{}, err
	}
	now := c.api.clock.Now()
	if r.attempt.id != "" {
		c.api.attempts.remember(r.attempt, r.taken, now)
	}
	return c.showDeliveries(in, r.view, r.taken, now), nil
}

// consumeRequest checks the numbers of a receive, and fills in the queue's defaults (SQS-60).
func (in *receiveMessageInput) consumeRequest(view *model.TopicView) (model.ConsumeRequest, error) {
	req := model.ConsumeRequest{
		Partition: model.AnyPartition, Max: 1, Wait: sqsqueue.Of(&view.Topic).Wait(), Patient: true,
		Terms: model.LeaseTerms{Chosen: true, Marks: model.DiesLate | model.Independent},
	}
	if ms := view.VisibilityTimeoutMS; ms > 1 { // a topic stores a timeout of 0 as 1 ms, because its 0 selects the default
		req.Terms.Length = min(time.Duration(ms)*time.Millisecond, model.LeaseMax)
	}
	if n := in.MaxNumberOfMessages; n != nil {
		req.Max = int(*n)
	}
	if n := in.WaitTimeSeconds; n != nil {
		req.Wait = time.Duration(*n) * time.Second
	}
	if n := in.VisibilityTimeout; n != nil {
		req.Terms.Length = time.Duration(*n) * time.Second
	}
	return req, cmp.Or(
		checkReceiveNumber("MaxNumberOfMessages", in.MaxNumberOfMessages, 1, receiveMessagesMax),
		checkReceiveNumber("WaitTimeSeconds", in.WaitTimeSeconds, 0, waitSecondsMax),
		checkReceiveNumber("VisibilityTimeout", in.VisibilityTimeout, 0, visibilitySecondsMax),
	)
}

// checkReceiveNumber checks a member, if it is given.
func checkReceiveNumber(member string, n *int64, least, most int64) error {
	if n != nil && (*n < least || *n > most) {
		return invalidParameterValue.errorf("%s is %d: it must be from %d to %d", member, *n, least, most)
	}
	return nil
}

// receive is a ReceiveMessage from its admission until its response is written.
type receive struct {
	call     *call
	consumer queue.Consumer
	view     *model.TopicView
	request  model.ConsumeRequest
	attempt  attemptKey       // zero if there is none to remember
	taken    []model.Delivery // leased by this request
}

// take leases messages. The handles will name r.view, so it fails if the queue has been replaced meanwhile.
func (r *receive) take() (err error) {
	c := r.call
	if r.request.Wait > 0 {
		c.extendWriteTimeout(r.request.Wait)
	}
	if r.taken, err = r.consumer.Poll(c.ctx(), r.request); len(r.taken) == 0 {
		return err
	}
	if now, err := c.topic(r.view.Name); err != nil || now.ID.Differs(r.view.ID) {
		return errNoSuchQueue
	}
	return nil
}

// extendWriteTimeout keeps http.write_timeout from cutting a poll (SQS-111).
func (c *call) extendWriteTimeout(wait time.Duration) {
	if server, ok := c.ctx().Value(http.ServerContextKey).(*http.Server); ok && server.WriteTimeout > 0 {
		// It fails only on a closed connection, whose poll ends at once.
		_ = http.NewResponseController(c.resp).SetWriteDeadline(c.api.clock.Now().Add(wait + server.WriteTimeout))
	}
}

// finish gives back the messages of a response that did not reach the client, as if nobody had taken them.
func (r *receive) finish(sent bool) {
	if !sent && len(r.taken) > 0 {
		r.call.api.attempts.forget(r.taken[0].Handle)
		r.consumer.Release(r.call.ctx(), r.taken)
	}
	r.consumer.Close()
}

// repeat returns the messages of an earlier receive with the same attempt id, and restarts their leases. It
// returns none if there was no such receive, or if one of its messages has been deleted or received since (SQS-75).
func (r *receive) repeat() (got []model.Delivery, receivedAt time.Time, err error) {
	c, now := r.call, r.call.api.clock.Now()
	got, receivedAt = c.api.attempts.lookup(r.attempt, now)
	if len(got) == 0 || r.view.Paused {
		return nil, receivedAt, nil
	}
	settler, err := c.be.Queue.AdmitSettle(c.by(), r.view.Name)
	// One by one, because a message must not be hidden again if an earlier one of its group is not.
	for i := 0; i < len(got) && err == nil; i++ {
		d, found := &got[i], false
		d.Message, found, err = r.consumer.Read(c.ctx(), queue.ReadRequest{Partition: d.Handle.Partition, Offset: d.Handle.Offset})
		if err == nil && (!found || (&receipt{sentAt: d.SentAt()}).expired(r.view, now.UnixMilli())) {
			err = model.ErrNoLease
		}
		if err == nil {
			err = settler.One(c.ctx(), model.Settlement{
				Handle: d.Handle, Op: model.Extend, Timed: true, After: r.request.Terms.Length,
				ByOffset: true, Renews: int32(d.Count), TopicID: r.view.ID,
			})
		}
	}
	if err == nil {
		return got, receivedAt, nil
	}
	if !translate(err).kind.senderFault() {
		return nil, receivedAt, err // the client's next retry may get the messages
	}
	c.api.attempts.forget(got[0].Handle)
	return nil, receivedAt, nil
}
