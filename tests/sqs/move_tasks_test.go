package sqs

import (
	"encoding/base64"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"
)

func moveStart(source *queue, extra ...obj) *response {
	source.c.Helper()
	return source.c.call("StartMessageMoveTask", objMerged(obj{"SourceArn": source.arn}, extra...))
}

func moveList(source *queue, extra ...obj) *response {
	source.c.Helper()
	return source.c.call("ListMessageMoveTasks", objMerged(obj{"SourceArn": source.arn}, extra...))
}

func moveCancel(c *conn, handle string) *response {
	c.Helper()
	return c.call("CancelMessageMoveTask", obj{"TaskHandle": handle})
}

func moveHandle(taskID, sourceARN string) string {
	return base64.StdEncoding.EncodeToString(fmt.Appendf(nil, `{"taskId":%q,"sourceArn":%q}`, taskID, sourceARN))
}

// moveEnd waits until the latest task has ended, checks its status, and returns it.
func moveEnd(source *queue, status string) (task obj) {
	source.c.Helper()
	source.c.eventually("the move task to end", func() bool {
		task = moveList(source).ok().list("Results")[0]
		return task.str("Status") != "RUNNING" && task.str("Status") != "CANCELLING"
	})
	if task.str("Status") != status {
		source.c.Fatalf("the task is %v, want it %s", task, status)
	}
	return task
}

// moveBlocked returns a dead-letter queue whose one message is in flight. A task waits for that message,
// so it runs until the check calls release.
func moveBlocked(c *conn) (source, dead *queue, release func()) {
	c.Helper()
	dead = c.newQueue()
	source = deadSource(dead, 1)
	deadFill(source, dead, "held")
	handle := dead.receiveOne(obj{"VisibilityTimeout": 3600}).str("ReceiptHandle")
	return source, dead, func() {
		dead.call("ChangeMessageVisibility", obj{"ReceiptHandle": handle, "VisibilityTimeout": 0}).ok()
	}
}

func TestSQS31ChecksTheMembersOfMoveTasks(t *testing.T) {
	each(t, func(c *conn) {
		dead := c.newQueue()
		deadSource(dead, 1)
		for _, action := range []string{"StartMessageMoveTask", "ListMessageMoveTasks", "CancelMessageMoveTask"} {
			c.call(action, nil).fails("MissingParameter")
		}
		for _, rate := range []int{-1, 0, 501} {
			moveStart(dead, obj{"MaxNumberOfMessagesPerSecond": rate}).fails("InvalidParameterValue").mentions("MaxNumberOfMessagesPerSecond")
		}
		for _, limit := range []int{0, 11} {
			moveList(dead, obj{"MaxResults": limit}).fails("InvalidParameterValue").mentions("MaxResults")
		}
		c.equal(moveList(dead).ok(), obj{})
		for _, rate := range []int64{1, 500} {
			moveStart(dead, obj{"MaxNumberOfMessagesPerSecond": rate}).ok()
			c.equal(moveEnd(dead, "COMPLETED").num("MaxNumberOfMessagesPerSecond"), rate)
		}
	})
}

func TestSQS31MoveTasksNeedTheGrantsOfARedrive(t *testing.T) {
	eachSecured(t, func(c *conn) {
		source, dead, _ := moveBlocked(c)
		other := c.newQueue()
		producer := c.newUser("produce:*")
		consumer := c.newUser("consume:"+dead.name, "produce:"+other.name)
		moveStart(dead.via(producer)).fails("AccessDenied")
		moveStart(dead.via(consumer)).fails("AccessDenied")
		moveStart(dead.via(consumer), obj{"DestinationArn": source.arn}).fails("AccessDenied")
		handle := moveStart(dead.via(consumer), obj{"DestinationArn": other.arn}).ok().str("TaskHandle")

		moveList(dead.via(producer)).fails("AccessDenied")
		moveCancel(producer, handle).fails("AccessDenied")
		c.equal(moveList(dead.via(consumer)).ok().list("Results")[0].str("TaskHandle"), handle)
		moveCancel(consumer, handle).ok()
		for _, event := range []string{`"topic.redrive"`, `"topic.redrive_cancel"`} {
			c.eventually("the audit line "+event, func() bool { return c.server.node.Logged(event, consumer.user, dead.name) })
		}
	})
}

func TestSQS79LettersReturnToTheirSourcesAsNewMessages(t *testing.T) {
	each(t, func(c *conn) {
		dead := c.newQueue()
		sources := []*queue{deadSource(dead, 1), deadSource(dead, 2)}
		attributes := obj{"k": obj{"DataType": "String", "StringValue": "v"}}
		var ids []string
		for i, source := range sources {
			ids = append(ids, source.send(source.name, obj{"MessageAttributes": attributes}).str("MessageId"))
			c.eventually("the message to die", func() bool { return len(source.receive(deadPeek)) == 0 && deadDepth(dead) == int64(i+1) })
		}
		before := time.Now().UnixMilli()
		deadTick(c, before)
		moveStart(dead, obj{"DestinationArn": ""}).ok()
		c.equal(moveEnd(dead, "COMPLETED").num("ApproximateNumberOfMessagesMoved"), int64(2))
		c.equal(deadDepth(dead), int64(0))
		for _, source := range sources {
			c.equal(deadDepth(source), int64(1))
			m := source.receiveOne(deadPeek)
			c.equal(obj{"body": m.str("Body"), "attributes": m.obj("MessageAttributes")}, obj{"body": source.name, "attributes": attributes})
			c.equal(slices.Contains(ids, m.str("MessageId")), false)
			c.equal(m.num("Attributes", "ApproximateReceiveCount"), int64(1))
			c.equal(m.num("Attributes", "SentTimestamp") > before, true)
			c.equal(m.has("Attributes", "DeadLetterQueueSourceArn"), false)
		}
	})
}

func TestSQS79MovesOnlyWhatIsThereAtTheStart(t *testing.T) {
	each(t, func(c *conn) {
		source, dead, release := moveBlocked(c)
		other := c.newQueue()
		moveStart(dead, obj{"DestinationArn": other.arn}).ok()
		deadSend(dead, "later")
		release()
		moveEnd(dead, "COMPLETED")
		c.equal([]int64{deadDepth(source), deadDepth(dead), deadDepth(other)}, []int64{0, 1, 1})
		c.equal([]string{dead.receiveOne().str("Body"), other.receiveOne().str("Body")}, []string{"later", "held"})
	})
}

func TestSQS79ErrorsAndHandles(t *testing.T) {
	each(t, func(c *conn) {
		source, dead, _ := moveBlocked(c)
		moveStart(source).fails("InvalidParameterValue").mentions("dead-letter queue")
		moveStart(dead, obj{"DestinationArn": dead.arn}).fails("InvalidParameterValue")
		moveStart(dead, obj{"DestinationArn": c.newFIFO().arn}).fails("InvalidParameterValue").mentions("FIFO")
		for _, name := range []string{c.name(), "", strings.ToUpper(dead.name), strings.Repeat("q", 256)} {
			unknown := c.queueNamed(name)
			moveStart(unknown).fails("ResourceNotFoundException")
			moveStart(dead, obj{"DestinationArn": unknown.arn}).fails("ResourceNotFoundException")
			moveList(unknown).fails("ResourceNotFoundException")
			moveCancel(c, moveHandle("11111111-1111-4111-8111-111111111111", unknown.arn)).fails("ResourceNotFoundException")
		}

		handle := moveStart(dead, obj{"SourceArn": "arn:aws:sqs:eu-west-1:123456789012:" + dead.name}).ok().str("TaskHandle")
		text, _ := base64.StdEncoding.DecodeString(handle)
		if form := `^\{"taskId":"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}","sourceArn":"` + dead.arn + `"\}$`; !regexp.MustCompile(form).Match(text) {
			c.Fatalf("the handle holds %s", text)
		}
		moveStart(dead).fails("InvalidParameterValue").mentions("already running")
		for _, malformed := range []string{"no handle", "e30=", moveHandle("1", dead.arn)} {
			moveCancel(c, malformed).fails("InvalidParameterValue")
		}
		for _, id := range []string{"11111111-1111-4111-8111-111111111111", "00000000-0000-0000-0000-000000000000"} {
			moveCancel(c, moveHandle(id, dead.arn)).fails("ResourceNotFoundException")
		}
		c.equal(moveCancel(c, handle).ok(), obj{"ApproximateNumberOfMessagesMoved": 0.0})
		moveEnd(dead, "CANCELLED")
		moveCancel(c, handle).fails("ResourceNotFoundException")
		c.equal([]int64{deadDepth(source), deadDepth(dead)}, []int64{0, 1})
	})
}

func TestSQS80DescribesARunningAndAnEndedTask(t *testing.T) {
	each(t, func(c *conn) {
		source, dead, release := moveBlocked(c)
		before := time.Now().UnixMilli()
		handle := moveStart(dead, obj{"DestinationArn": source.arn, "MaxNumberOfMessagesPerSecond": 7}).ok().str("TaskHandle")
		running := moveList(dead).ok().list("Results")[0]
		started := running.num("StartedTimestamp")
		c.equal(before <= started && started <= time.Now().UnixMilli(), true)
		want := obj{
			"Status": "RUNNING", "TaskHandle": handle, "SourceArn": dead.arn, "DestinationArn": source.arn, "MaxNumberOfMessagesPerSecond": 7.0,
			"ApproximateNumberOfMessagesMoved": 0.0, "ApproximateNumberOfMessagesToMove": 1.0, "StartedTimestamp": float64(started),
		}
		c.equal(running, want)

		release()
		delete(want, "TaskHandle")
		want["Status"], want["ApproximateNumberOfMessagesMoved"] = "COMPLETED", 1.0
		c.equal(moveEnd(dead, "COMPLETED"), want)

		moveStart(dead).ok()
		second := moveEnd(dead, "COMPLETED")
		c.equal(second, obj{
			"Status": "COMPLETED", "SourceArn": dead.arn, "StartedTimestamp": second["StartedTimestamp"],
			"ApproximateNumberOfMessagesMoved": 0.0, "ApproximateNumberOfMessagesToMove": 0.0,
		})
		c.equal(moveList(dead).ok().list("Results"), []obj{second})
		c.equal(moveList(dead, obj{"MaxResults": 10}).ok().list("Results"), []obj{second, want})
	})
}

func TestSQS80_SQS119ATaskFailsWhenItsDestinationIsDeleted(t *testing.T) {
	each(t, func(c *conn) {
		for _, named := range []bool{true, false} {
			source, dead, release := moveBlocked(c)
			if named {
				moveStart(dead, obj{"DestinationArn": source.arn}).ok()
			} else {
				moveStart(dead).ok()
			}
			source.call("DeleteQueue", nil).ok()
			release()
			task := moveEnd(dead, "FAILED")
			c.equal(task.str("FailureReason"), "AWS.SimpleQueueService.NonExistentQueue")
			c.equal(task.has("TaskHandle"), false)
			c.equal(dead.receiveOne().str("Body"), "held")
		}
	})
}

func TestSQS80ATaskFailsForAMessageWithoutASource(t *testing.T) {
	each(t, func(c *conn) {
		dead := c.newQueue()
		deadSend(dead, "stray")
		deadFill(deadSource(dead, 1), dead, "letter")
		moveStart(dead).ok()
		task := moveEnd(dead, "FAILED")
		c.equal(strings.Contains(task.str("FailureReason"), "not a dead letter"), true)
		c.equal(task.num("ApproximateNumberOfMessagesMoved"), int64(1))
		c.equal(dead.receiveOne().str("Body"), "stray")
	})
}

func TestSQS119TheLastTenTasksAreKeptAndAreRedrives(t *testing.T) {
	each(t, func(c *conn) {
		dead := c.newQueue()
		deadSource(dead, 1)
		for rate := 1; rate <= 11; rate++ {
			moveStart(dead, obj{"MaxNumberOfMessagesPerSecond": rate}).ok()
			moveEnd(dead, "COMPLETED")
		}
		var rates []int64
		for _, task := range moveList(dead, obj{"MaxResults": 10}).ok().list("Results") {
			rates = append(rates, task.num("MaxNumberOfMessagesPerSecond"))
		}
		c.equal(rates, []int64{11, 10, 9, 8, 7, 6, 5, 4, 3, 2})
		redrive := c.native("GET /v1/topics/"+dead.name+"/redrive", "").is(200).json()
		c.equal([]int64{redrive.num("max_per_second"), int64(len(redrive.list("earlier")))}, []int64{11, 9})
	})
}

// The source still remembers the deduplication ids, and the second round uses them again.
func TestSQS119MovedFIFOMessagesAreNoDuplicatesAndKeepTheirOrder(t *testing.T) {
	each(t, func(c *conn) {
		dead := c.newFIFO()
		source := deadSource(dead, 1)
		bodies := []string{"a", "b", "c"}
		ids := deadFill(source, dead, bodies...)
		for range 2 {
			moveStart(dead).ok()
			moveEnd(dead, "COMPLETED")
			moved := source.receiveN(len(bodies), deadPeek)
			c.equal(deadMembers(moved, "Body"), bodies)
			c.equal(deadMembers(moved, "Attributes", "MessageGroupId"), []string{"g", "g", "g"})
			for _, id := range deadMembers(moved, "MessageId") {
				c.equal(slices.Contains(ids, id), false)
				ids = append(ids, id)
			}
			c.eventually("the messages to die again", func() bool { return len(source.receive(deadPeek)) == 0 && deadDepth(dead) == 3 })
		}
	})
}
