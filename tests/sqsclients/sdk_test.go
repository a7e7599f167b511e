package sqsclients

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/aws/aws-sdk-go-v2/service/sqs/types"
	"github.com/aws/smithy-go"

	"github.com/narad-mq/narad/internal/testing/testutil"
)

// sdk returns a client of the AWS SDK for Go. It reads no configuration and has no metadata lookup.
func (s server) sdk(options ...func(*sqs.Options)) *sqs.Client {
	return sqs.New(sqs.Options{
		Region:       region,
		BaseEndpoint: &s.url,
		HTTPClient:   &http.Client{Transport: &http.Transport{}},
		Credentials: aws.CredentialsProviderFunc(func(context.Context) (aws.Credentials, error) {
			return aws.Credentials{AccessKeyID: s.keyID, SecretAccessKey: s.secret}, nil
		}),
	}, options...)
}

func createQueue(t *testing.T, c *sqs.Client, name string, attributes map[string]string) (url *string) {
	t.Helper()
	out, err := c.CreateQueue(t.Context(), &sqs.CreateQueueInput{QueueName: &name, Attributes: attributes})
	check(t, err)
	return out.QueueUrl
}

// receive polls until it has n messages, with all their attributes.
func receive(t *testing.T, c *sqs.Client, url *string, n int) (messages []types.Message) {
	t.Helper()
	testutil.Eventually(t, stepTimeout, func() bool {
		out, err := c.ReceiveMessage(t.Context(), &sqs.ReceiveMessageInput{
			QueueUrl: url, MaxNumberOfMessages: int32(n - len(messages)), WaitTimeSeconds: 5,
			MessageAttributeNames:       []string{"All"},
			MessageSystemAttributeNames: []types.MessageSystemAttributeName{types.MessageSystemAttributeNameAll},
		})
		check(t, err)
		messages = append(messages, out.Messages...)
		return len(messages) == n
	}, "messages of "+*url)
	return messages
}

func errorCode(err error) string {
	if e, ok := errors.AsType[smithy.APIError](err); ok {
		return e.ErrorCode()
	}
	return ""
}

func TestGoSDKSendsReceivesAndDeletes(t *testing.T) {
	t.Parallel()
	s := startServer(t)
	c, ctx := s.sdk(), t.Context()
	url := createQueue(t, c, "jobs", map[string]string{"VisibilityTimeout": "600"})

	const body = "line\r\n\t<\"ü\" & \U0001F600>"
	sent, err := c.SendMessage(ctx, &sqs.SendMessageInput{QueueUrl: url, MessageBody: new(body),
		MessageAttributes: map[string]types.MessageAttributeValue{"raw": {DataType: new("Binary"), BinaryValue: []byte{0, 255}}}})
	check(t, err)
	first := receive(t, c, url, 1)[0]
	equal(t, "body", *first.Body, body)
	equal(t, "id", *first.MessageId, *sent.MessageId)
	equal(t, "attribute", string(first.MessageAttributes["raw"].BinaryValue), "\x00\xff")
	equal(t, "sender", first.Attributes["SenderId"], username)

	_, err = c.ChangeMessageVisibility(ctx, &sqs.ChangeMessageVisibilityInput{QueueUrl: url, ReceiptHandle: first.ReceiptHandle})
	check(t, err)
	second := receive(t, c, url, 1)[0]
	equal(t, "receive count", second.Attributes["ApproximateReceiveCount"], "2")
	_, err = c.DeleteMessage(ctx, &sqs.DeleteMessageInput{QueueUrl: url, ReceiptHandle: second.ReceiptHandle})
	check(t, err)

	batch, err := c.SendMessageBatch(ctx, &sqs.SendMessageBatchInput{QueueUrl: url, Entries: []types.SendMessageBatchRequestEntry{
		{Id: new("a"), MessageBody: new("a")},
		{Id: new("bad"), MessageBody: new("\x00")},
		{Id: new("b"), MessageBody: new(strings.Repeat("b", 1_000_000))},
	}})
	check(t, err)
	if len(batch.Successful) != 2 || len(batch.Failed) != 1 || *batch.Failed[0].Code != "InvalidMessageContents" {
		t.Fatalf("a batch with one invalid entry: %d succeeded, failed: %+v", len(batch.Successful), batch.Failed)
	}
	deletes := &sqs.DeleteMessageBatchInput{QueueUrl: url}
	for _, m := range receive(t, c, url, 2) {
		deletes.Entries = append(deletes.Entries, types.DeleteMessageBatchRequestEntry{Id: m.MessageId, ReceiptHandle: m.ReceiptHandle})
	}
	deleted, err := c.DeleteMessageBatch(ctx, deletes)
	check(t, err)
	equal(t, "deleted entries", len(deleted.Successful), 2)
	s.awaitEmpty(t, "jobs")
}

func TestGoSDKMovesDeadLettersBack(t *testing.T) {
	t.Parallel()
	c, ctx := startServer(t).sdk(), t.Context()
	const deadARN = "arn:aws:sqs:us-east-1:000000000000:jobs-dead"
	dead := createQueue(t, c, "jobs-dead", nil)
	url := createQueue(t, c, "jobs", map[string]string{
		"VisibilityTimeout": "0", "RedrivePolicy": `{"deadLetterTargetArn":"` + deadARN + `","maxReceiveCount":1}`})
	sources, err := c.ListDeadLetterSourceQueues(ctx, &sqs.ListDeadLetterSourceQueuesInput{QueueUrl: dead})
	check(t, err)
	equal(t, "sources", strings.Join(sources.QueueUrls, " "), *url)

	_, err = c.SendMessage(ctx, &sqs.SendMessageInput{QueueUrl: url, MessageBody: new("poison")})
	check(t, err)
	receive(t, c, url, 1)
	testutil.Eventually(t, stepTimeout, func() bool {
		out, err := c.ReceiveMessage(ctx, &sqs.ReceiveMessageInput{QueueUrl: url})
		check(t, err)
		equal(t, "messages past maxReceiveCount", len(out.Messages), 0)
		depth, err := c.GetQueueAttributes(ctx, &sqs.GetQueueAttributesInput{QueueUrl: dead,
			AttributeNames: []types.QueueAttributeName{types.QueueAttributeNameAll}})
		check(t, err)
		return depth.Attributes["ApproximateNumberOfMessages"] == "1"
	}, "the dead letter")

	_, err = c.StartMessageMoveTask(ctx, &sqs.StartMessageMoveTaskInput{SourceArn: new(deadARN)})
	check(t, err)
	equal(t, "moved body", *receive(t, c, url, 1)[0].Body, "poison")
	testutil.Eventually(t, stepTimeout, func() bool {
		tasks, err := c.ListMessageMoveTasks(ctx, &sqs.ListMessageMoveTasksInput{SourceArn: new(deadARN)})
		check(t, err)
		return len(tasks.Results) == 1 && *tasks.Results[0].Status == "COMPLETED" && tasks.Results[0].ApproximateNumberOfMessagesMoved == 1
	}, "the move task to complete")
}

func TestGoSDKDecodesErrors(t *testing.T) {
	t.Parallel()
	s := startServer(t)
	c, ctx := s.sdk(), t.Context()
	url := createQueue(t, c, "jobs", nil)

	_, err := c.GetQueueUrl(ctx, &sqs.GetQueueUrlInput{QueueName: new("jobs-absent")})
	if _, ok := errors.AsType[*types.QueueDoesNotExist](err); !ok || errorCode(err) != "AWS.SimpleQueueService.NonExistentQueue" {
		t.Errorf("an absent queue: %v", err)
	}
	_, err = c.DeleteMessage(ctx, &sqs.DeleteMessageInput{QueueUrl: url, ReceiptHandle: new("nonsense")})
	if _, ok := errors.AsType[*types.ReceiptHandleIsInvalid](err); !ok {
		t.Errorf("an invalid handle: %v", err)
	}
	_, err = c.CreateQueue(ctx, &sqs.CreateQueueInput{QueueName: new("payroll")})
	equal(t, "code without a grant", errorCode(err), "AccessDenied")

	wrong := s
	wrong.secret = "notTheSecretOfThisKey"
	_, err = wrong.sdk().ListQueues(ctx, nil)
	equal(t, "code for a wrong secret", errorCode(err), "SignatureDoesNotMatch")

	check(t, s.admin.DeleteAccessKey(ctx, username, s.keyID))
	_, err = c.ListQueues(ctx, nil)
	equal(t, "code for a deleted key", errorCode(err), "InvalidClientTokenId")
}
