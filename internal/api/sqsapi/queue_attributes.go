package sqsapi

import (
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/service/sqsqueue"
)

var (
	_ = register("GetQueueAttributes", getQueueAttributes)
	_ = register("SetQueueAttributes", setQueueAttributes)
	_ = register("ListQueueTags", listQueueTags)
	_ = register("TagQueue", tagQueue)
	_ = register("UntagQueue", untagQueue)
	_ = register("AddPermission", addPermission)
	_ = register("RemovePermission", removePermission)
)

type getQueueAttributesInput struct {
	QueueURL       string `sqs:"QueueUrl"`
	AttributeNames []string
}

type getQueueAttributesOutput struct {
	Attributes map[string]string
}

// getQueueAttributes implements SQS-23. Other nodes are asked only for counts of messages.
func getQueueAttributes(c *call, in *getQueueAttributesInput) (*getQueueAttributesOutput, error) {
	view, err := c.readableQueue(in.QueueURL)
	if err != nil {
		return nil, err
	}
	values, err := sqsqueue.Of(&view.Topic).Attributes(in.AttributeNames, c.queueARN(view.Name), func() (model.Depth, error) {
		return c.be.Admin.Depth(c.ctx(), view)
	})
	return &getQueueAttributesOutput{values}, queueError(err)
}

// changeQueue changes the attributes, tags or permissions of a queue.
func (c *call) changeQueue(queueURL string, change sqsqueue.Request) (*noResult, error) {
	name, err := c.queueName(queueURL)
	if err != nil {
		return nil, err
	}
	if change.AddPermission != nil {
		change.AddPermission.Resource = c.queueARN(name)
	}
	return nil, queueError(c.be.Admin.ChangeQueue(c.ctx(), c.by(), name, change))
}

// An empty list or map counts as missing in the actions below, because the Query protocol has no form for
// an empty map.

type setQueueAttributesInput struct {
	QueueURL   string `sqs:"QueueUrl"`
	Attributes map[string]string
}

// setQueueAttributes implements SQS-23.
func setQueueAttributes(c *call, in *setQueueAttributesInput) (*noResult, error) {
	if len(in.Attributes) == 0 {
		return nil, missingMember("Attributes")
	}
	return c.changeQueue(in.QueueURL, sqsqueue.Request{Attributes: in.Attributes})
}

type listQueueTagsOutput struct {
	Tags map[string]string
}

// listQueueTags implements SQS-29.
func listQueueTags(c *call, in *queueInput) (*listQueueTagsOutput, error) {
	view, err := c.readableQueue(in.QueueURL)
	if err != nil {
		return nil, err
	}
	return &listQueueTagsOutput{sqsqueue.Of(&view.Topic).Tags()}, nil
}

type tagQueueInput struct {
	QueueURL string `sqs:"QueueUrl"`
	Tags     map[string]string
}

// tagQueue implements SQS-29.
func tagQueue(c *call, in *tagQueueInput) (*noResult, error) {
	if len(in.Tags) == 0 {
		return nil, missingMember("Tags")
	}
	return c.changeQueue(in.QueueURL, sqsqueue.Request{Tags: in.Tags})
}

type untagQueueInput struct {
	QueueURL string `sqs:"QueueUrl"`
	TagKeys  []string
}

// untagQueue implements SQS-29.
func untagQueue(c *call, in *untagQueueInput) (*noResult, error) {
	if len(in.TagKeys) == 0 {
		return nil, missingMember("TagKeys")
	}
	return c.changeQueue(in.QueueURL, sqsqueue.Request{Untag: in.TagKeys})
}

type addPermissionInput struct {
	QueueURL string   `sqs:"QueueUrl"`
	Label    string   `sqs:",required"`
	Accounts []string `sqs:"AWSAccountIds"`
	Actions  []string
}

// addPermission implements SQS-32.
func addPermission(c *call, in *addPermissionInput) (*noResult, error) {
	switch {
	case len(in.Accounts) == 0:
		return nil, missingMember("AWSAccountIds")
	case len(in.Actions) == 0:
		return nil, missingMember("Actions")
	}
	return c.changeQueue(in.QueueURL, sqsqueue.Request{AddPermission: &sqsqueue.Permission{Label: in.Label, Accounts: in.Accounts, Actions: in.Actions}})
}

type removePermissionInput struct {
	QueueURL string `sqs:"QueueUrl"`
	Label    string `sqs:",required"`
}

// removePermission implements SQS-32.
func removePermission(c *call, in *removePermissionInput) (*noResult, error) {
	return c.changeQueue(in.QueueURL, sqsqueue.Request{RemovePermission: in.Label})
}
