package sqsapi

import (
	"cmp"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/service/admin"
	"github.com/narad-mq/narad/internal/service/request"
)

// A move task is a redrive (SQS-119).
var (
	_ = register("StartMessageMoveTask", startMessageMoveTask)
	_ = register("ListMessageMoveTasks", listMessageMoveTasks)
	_ = register("CancelMessageMoveTask", cancelMessageMoveTask)
)

// Bounds of move tasks (SQS-31).
const (
	movePerSecondMax   = 500
	moveTasksListedMax = 10
	taskHandleBytesMax = 1024
)

type startMoveTaskInput struct {
	SourceARN                    string `sqs:"SourceArn,required"`
	DestinationARN               string `sqs:"DestinationArn"`
	MaxNumberOfMessagesPerSecond *int
}

type startMoveTaskOutput struct {
	TaskHandle string
}

func startMessageMoveTask(c *call, in *startMoveTaskInput) (*startMoveTaskOutput, error) {
	source, err := c.moveSource(in.SourceARN)
	if err != nil {
		return nil, err
	}
	task, err := c.be.Admin.StartRedrive(c.ctx(), c.by(), source, func(r *admin.RedriveRequest) error {
		r.AsNew, r.DeadLettersOnly, r.To = true, true, nameInARN(in.DestinationARN)
		if in.DestinationARN != "" && !mayBeQueueName(r.To) {
			return model.ErrTopicNotFound
		}
		if rate := in.MaxNumberOfMessagesPerSecond; rate != nil {
			if r.MaxPerSecond = *rate; *rate < 1 || *rate > movePerSecondMax {
				return request.Invalid(fmt.Sprintf("MaxNumberOfMessagesPerSecond is %d, want 1 to %d", *rate, movePerSecondMax))
			}
		}
		return nil
	})
	if err != nil {
		return nil, moveTaskError(err)
	}
	return &startMoveTaskOutput{encodeTaskHandle(task.ID, c.queueARN(source))}, nil
}

type listMoveTasksInput struct {
	SourceARN  string `sqs:"SourceArn,required"`
	MaxResults *int
}

type listMoveTasksOutput struct {
	Results []moveTask
}

type moveTask struct {
	TaskHandle                        string
	Status                            string
	SourceARN                         string `sqs:"SourceArn"`
	DestinationARN                    string `sqs:"DestinationArn"`
	MaxNumberOfMessagesPerSecond      *int
	ApproximateNumberOfMessagesMoved  int64
	ApproximateNumberOfMessagesToMove int64
	FailureReason                     string
	StartedTimestamp                  int64
}

func listMessageMoveTasks(c *call, in *listMoveTasksInput) (*listMoveTasksOutput, error) {
	source, err := c.moveSource(in.SourceARN)
	if err != nil {
		return nil, err
	}
	tasks, err := c.be.Admin.RedriveTasks(c.by(), source)
	if err != nil {
		return nil, moveTaskError(err)
	}
	limit := *cmp.Or(in.MaxResults, new(1))
	if limit < 1 || limit > moveTasksListedMax {
		return nil, invalidParameterValue.errorf("MaxResults is %d, want 1 to %d", limit, moveTasksListedMax)
	}
	out := new(listMoveTasksOutput)
	for i := range min(limit, len(tasks)) {
		out.Results = append(out.Results, c.describeMoveTask(source, &tasks[i]))
	}
	return out, nil
}

// describeMoveTask shows a redrive as SQS-80 says. SQS has no count of failed messages, so a redrive
// that completed without moving all of them has failed.
func (c *call) describeMoveTask(source string, r *model.Redrive) moveTask {
	task := moveTask{
		Status: strings.ToUpper(string(r.State)), SourceARN: c.queueARN(source), StartedTimestamp: r.StartedAt,
		ApproximateNumberOfMessagesMoved: r.Moved, ApproximateNumberOfMessagesToMove: r.Total,
	}
	if r.To != "" {
		task.DestinationARN = c.queueARN(r.To)
	}
	if r.MaxPerSecond != 0 {
		task.MaxNumberOfMessagesPerSecond = &r.MaxPerSecond
	}
	switch {
	case r.State == model.RedriveRunning:
		task.TaskHandle = encodeTaskHandle(r.ID, task.SourceARN)
	case r.State == model.RedriveFailed, r.State == model.RedriveCompleted && r.Failed > 0:
		task.Status, task.FailureReason = "FAILED", cmp.Or(r.Error, r.LastFailure)
		if r.DestinationGone {
			task.FailureReason = nonExistentQueue.code()
		}
	}
	return task
}

type cancelMoveTaskInput struct {
	TaskHandle string `sqs:",required"`
}

type cancelMoveTaskOutput struct {
	ApproximateNumberOfMessagesMoved int64
}

func cancelMessageMoveTask(c *call, in *cancelMoveTaskInput) (*cancelMoveTaskOutput, error) {
	id, sourceARN, ok := decodeTaskHandle(in.TaskHandle)
	if !ok {
		return nil, invalidParameterValue.errorf("TaskHandle is malformed; use the one that StartMessageMoveTask or ListMessageMoveTasks returned")
	}
	source, err := c.moveSource(sourceARN)
	if err != nil {
		return nil, err
	}
	if id.IsZero() { // CancelRedrive would take it for any task
		return nil, errNoRunningTask
	}
	task, err := c.be.Admin.CancelRedrive(c.ctx(), c.by(), source, id)
	if err != nil {
		return nil, moveTaskError(err)
	}
	return &cancelMoveTaskOutput{task.Moved}, nil
}

var (
	errNoQueueOfARN  = &apiError{kind: resourceNotFound, message: "the source or destination queue does not exist; check the last part of each ARN, in which case counts"}
	errNoRunningTask = &apiError{kind: resourceNotFound, message: "no running task has this handle; ListMessageMoveTasks shows whether it has ended"}
)

// moveSource returns the name of the queue in a task's source ARN.
func (c *call) moveSource(arn string) (string, error) {
	name := nameInARN(arn)
	if !mayBeQueueName(name) {
		return "", errNoQueueOfARN
	}
	c.name = name
	return name, nil
}

func mayBeQueueName(name string) bool { return name != "" && len(name) <= model.TopicNameStoredMax }

// moveTaskError translates an error of a service. These actions report a missing queue differently (SQS-79).
func moveTaskError(err error) error {
	switch e := translate(err); e.kind {
	case nonExistentQueue:
		return errNoQueueOfARN
	case resourceNotFound:
		return errNoRunningTask
	default:
		return e
	}
}

// taskHandle is the JSON that a TaskHandle holds in base64 (SQS-79).
type taskHandle struct {
	TaskID    string `json:"taskId"`
	SourceARN string `json:"sourceArn"`
}

func encodeTaskHandle(id model.ID, sourceARN string) string {
	text, _ := json.Marshal(taskHandle{model.MessageID(id).String(), sourceARN}) // two strings always encode
	return base64.StdEncoding.EncodeToString(text)
}

func decodeTaskHandle(handle string) (id model.ID, sourceARN string, ok bool) {
	if len(handle) > taskHandleBytesMax {
		return id, "", false
	}
	var h taskHandle
	text, err := base64.StdEncoding.DecodeString(handle)
	if err != nil || json.Unmarshal(text, &h) != nil || h.SourceARN == "" {
		return id, "", false
	}
	raw, _ := hex.DecodeString(strings.ReplaceAll(h.TaskID, "-", "")) // a bad UUID fails the comparison below
	copy(id[:], raw)
	return id, h.SourceARN, strings.EqualFold(model.MessageID(id).String(), h.TaskID)
}
