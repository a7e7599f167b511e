package sqsapi

import (
	"errors"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/service/sqsqueue"
)

var (
	_ = register("CreateQueue", createQueue)
	_ = register("GetQueueUrl", getQueueURL)
	_ = register("ListQueues", listQueues)
	_ = register("DeleteQueue", deleteQueue)
	_ = register("PurgeQueue", purgeQueue)
)

// queueInput is the input of an action that takes only a queue.
type queueInput struct {
	QueueURL string `sqs:"QueueUrl"`
}

type queueURLOutput struct {
	QueueURL string `sqs:"QueueUrl"`
}

type createQueueInput struct {
	QueueName  *string `sqs:",required"` // an empty name is a bad one, not a missing one (SQS-40)
	Attributes map[string]string
	Tags       map[string]string `sqs:"tags"`
}

// createQueue implements SQS-20.
func createQueue(c *call, in *createQueueInput) (*queueURLOutput, error) {
	err := c.be.Admin.CreateQueue(c.ctx(), c.by(), *in.QueueName, sqsqueue.Request{Attributes: in.Attributes, Tags: in.Tags})
	if err != nil {
		return nil, queueError(err)
	}
	return &queueURLOutput{c.queueURL(*in.QueueName)}, nil
}

// queueErrorKinds has the kind for each code of package sqsqueue.
var queueErrorKinds = map[string]errorKind{
	sqsqueue.CodeAttributeName:  invalidAttributeName,
	sqsqueue.CodeAttributeValue: invalidAttributeValue,
	sqsqueue.CodeParameterValue: invalidParameterValue,
	sqsqueue.CodeExists:         queueAlreadyExists,
}

// queueError translates the errors of package sqsqueue, and returns any other as it is.
func queueError(err error) error {
	if r, ok := errors.AsType[*model.Refusal](err); ok {
		if kind, ok := queueErrorKinds[r.Code]; ok {
			return kind.errorf("%s", r.Text)
		}
	}
	return err
}

type getQueueURLInput struct {
	QueueName string `sqs:",required"`
}

// getQueueURL implements SQS-21.
func getQueueURL(c *call, in *getQueueURLInput) (*queueURLOutput, error) {
	if _, err := c.be.Admin.ReadableTopic(c.by(), in.QueueName); err != nil {
		return nil, err
	}
	return &queueURLOutput{c.queueURL(in.QueueName)}, nil
}

// readableQueue returns the topic of a queue on which the caller has any grant.
func (c *call) readableQueue(queueURL string) (*model.TopicView, error) {
	name, err := c.queueName(queueURL)
	if err != nil {
		return nil, err
	}
	return c.be.Admin.ReadableTopic(c.by(), name)
}

type listQueuesInput struct {
	QueueNamePrefix string
	PageInput
}

type listQueuesOutput struct {
	QueueURLs []string `sqs:"QueueUrls"`
	NextToken string
}

// listQueues implements SQS-22.
func listQueues(c *call, in *listQueuesInput) (*listQueuesOutput, error) {
	after, limit, err := in.page()
	if err != nil {
		return nil, err
	}
	names, more := c.be.Admin.TopicNames(c.by(), in.QueueNamePrefix, after, limit)
	return &listQueuesOutput{c.queueURLs(names), in.nextToken(names, more)}, nil
}

// deleteQueue implements SQS-24. It also deletes a queue that takes another's dead letters (SQS-118).
func deleteQueue(c *call, in *queueInput) (*noResult, error) {
	name, err := c.queueName(in.QueueURL)
	if err != nil {
		return nil, err
	}
	return nil, c.be.Admin.DeleteTopic(c.ctx(), c.by(), name, true)
}

// purgeQueue implements SQS-24 and SQS-48.
func purgeQueue(c *call, in *queueInput) (*noResult, error) {
	name, err := c.queueName(in.QueueURL)
	if err == nil {
		_, err = c.be.Queue.Purge(c.ctx(), c.by(), name, model.AnyPartition, model.PurgeRequest{Settle: true, Leased: true, Keys: true})
	}
	return nil, err
}
