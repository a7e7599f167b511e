package sqs

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

// deadMoveWait is the shortest time after which a receive gives up on the messages that it moves (SQS-77): that
// is the timeout of its request to a remote partition leader.
const deadMoveWait = 500 * time.Millisecond

// deadPeek receives all attributes and leaves the message visible.
var deadPeek = obj{"VisibilityTimeout": 0, "AttributeNames": []string{"All"}, "MessageAttributeNames": []string{"All"}}

func deadPolicy(target *queue, count int) string {
	return fmt.Sprintf(`{"deadLetterTargetArn":%q,"maxReceiveCount":%d}`, target.arn, count)
}

// deadSource creates a queue of the target's kind, whose messages go there after count receives.
func deadSource(target *queue, count int) *queue {
	target.c.Helper()
	if strings.HasSuffix(target.name, ".fifo") {
		return target.c.newFIFO("RedrivePolicy", deadPolicy(target, count))
	}
	return target.c.newQueue("RedrivePolicy", deadPolicy(target, count))
}

// deadSend sends bodies. In a FIFO queue they are in one group, and are their own deduplication ids.
func deadSend(q *queue, bodies ...string) (ids []string) {
	q.c.Helper()
	for _, body := range bodies {
		extra := obj{}
		if strings.HasSuffix(q.name, ".fifo") {
			extra = obj{"MessageGroupId": "g", "MessageDeduplicationId": body}
		}
		ids = append(ids, q.send(body, extra).str("MessageId"))
	}
	return ids
}

func deadDepth(q *queue) int64 {
	q.c.Helper()
	a := q.attributes("ApproximateNumberOfMessages", "ApproximateNumberOfMessagesNotVisible")
	return a.num("ApproximateNumberOfMessages") + a.num("ApproximateNumberOfMessagesNotVisible")
}

// deadFill sends bodies to a source, and receives from it until they are in the target.
func deadFill(source, target *queue, bodies ...string) (ids []string) {
	source.c.Helper()
	want := deadDepth(target) + int64(len(bodies))
	ids = deadSend(source, bodies...)
	source.c.eventually("the messages to reach the dead-letter queue", func() bool {
		source.receive(deadPeek, obj{"MaxNumberOfMessages": 10})
		return deadDepth(target) == want && deadDepth(source) == 0
	})
	return ids
}

func deadMembers(messages []obj, path ...string) (values []string) {
	for _, m := range messages {
		values = append(values, m.str(path...))
	}
	return values
}

// deadTick waits until the clock has passed a time in Unix milliseconds.
func deadTick(c *conn, past int64) {
	c.eventually("the next millisecond", func() bool { return time.Now().UnixMilli() > past })
}

func TestSQS30ListsTheSourcesOfADeadLetterQueue(t *testing.T) {
	each(t, func(c *conn) {
		dead := c.newQueue()
		list := func(in obj) *response { return dead.call("ListDeadLetterSourceQueues", in) }
		c.equal(list(nil).ok(), obj{"queueUrls": []any{}})

		sources := []*queue{deadSource(dead, 1), deadSource(dead, 2), deadSource(dead, 3)}
		deadSource(sources[0], 1) // sends its dead letters elsewhere
		slices.SortFunc(sources, func(a, b *queue) int { return strings.Compare(a.name, b.name) })
		all := obj{"queueUrls": []any{sources[0].url, sources[1].url, sources[2].url}}
		c.equal(list(nil).ok(), all)
		c.equal(list(obj{"MaxResults": 3}).ok(), all)
		c.equal(list(obj{"MaxResults": 1000}).ok(), all)

		first := list(obj{"MaxResults": 2}).ok()
		c.equal(first.strs("queueUrls"), []string{sources[0].url, sources[1].url})
		sources[1].set("RedrivePolicy", "").ok() // the token outlives the queue that it names
		c.equal(list(obj{"MaxResults": 2, "NextToken": first.str("NextToken")}).ok(), obj{"queueUrls": []any{sources[2].url}})
		c.equal(list(nil).ok().strs("queueUrls"), []string{sources[0].url, sources[2].url})

		list(obj{"MaxResults": 0}).fails("InvalidParameterValue")
		list(obj{"MaxResults": 1001}).fails("InvalidParameterValue")
		list(obj{"NextToken": "!"}).fails("InvalidParameterValue")
		c.queueNamed(c.name()).call("ListDeadLetterSourceQueues", nil).fails("~NonExistentQueue")
		c.call("ListDeadLetterSourceQueues", nil).fails("MissingParameter")
	})
}

func TestSQS30ShowsOnlySourcesThatTheUserMayDescribe(t *testing.T) {
	eachSecured(t, func(c *conn) {
		dead := c.newQueue()
		shown, hidden := deadSource(dead, 1), deadSource(dead, 1)
		user := c.newUser("produce:"+dead.name, "consume:"+shown.name)
		c.equal(dead.via(user).call("ListDeadLetterSourceQueues", obj{"MaxResults": 1}).ok(), obj{"queueUrls": []any{shown.url}})
		hidden.via(user).call("ListDeadLetterSourceQueues", nil).fails("AccessDenied")
	})
}

func TestSQS77AMessageMovesAtTheReceiveAfterItsLast(t *testing.T) {
	each(t, func(c *conn) {
		dead := c.newQueue()
		source := deadSource(dead, 2)
		sent := source.send("poison", obj{
			"MessageGroupId":          "tenant",
			"MessageAttributes":       obj{"k": obj{"DataType": "Binary.x", "BinaryValue": []byte{0, 1}}},
			"MessageSystemAttributes": obj{"AWSTraceHeader": obj{"DataType": "String", "StringValue": "Root=1-5759e988-bd862e3fe1be46a994272793"}},
		})
		source.receiveOne(deadPeek)
		last := source.receiveOne(deadPeek)
		c.equal(last.num("Attributes", "ApproximateReceiveCount"), int64(2))
		c.equal([]int64{deadDepth(source), deadDepth(dead)}, []int64{1, 0})

		began := time.Now()
		c.equal(len(source.receive()), 0)
		if time.Since(began) < deadMoveWait { // else the machine is so busy that the receive may have given up
			c.equal(deadDepth(dead), int64(1))
		}
		c.eventually("the message to leave", func() bool { return len(source.receive()) == 0 && deadDepth(dead) == 1 })

		letter := dead.receiveOne(deadPeek)
		c.equal(letter.str("MessageId"), sent.str("MessageId"))
		for _, member := range []string{"Body", "MD5OfBody", "MessageAttributes", "MD5OfMessageAttributes"} {
			c.equal(letter[member], last[member])
		}
		for _, name := range []string{"MessageGroupId", "AWSTraceHeader", "SentTimestamp", "SenderId"} {
			c.equal(last.has("Attributes", name), true)
			c.equal(letter.str("Attributes", name), last.str("Attributes", name))
		}
		c.equal(last.has("Attributes", "DeadLetterQueueSourceArn"), false)
		c.equal(letter.str("Attributes", "DeadLetterQueueSourceArn"), source.arn)
		c.equal(letter.num("Attributes", "ApproximateReceiveCount"), int64(3))
		c.equal(dead.receiveOne(deadPeek).num("Attributes", "ApproximateReceiveCount"), int64(4))
	})
}

func TestSQS77AFIFOLetterGetsANewTimeAndDeduplicationID(t *testing.T) {
	each(t, func(c *conn) {
		dead := c.newFIFO()
		source := deadSource(dead, 1)
		ids := deadSend(source, "a", "b")
		sentAt := source.receiveOne(deadPeek).num("Attributes", "SentTimestamp")
		deadTick(c, sentAt)

		began := time.Now()
		next := source.receive(obj{"VisibilityTimeout": 600})
		if time.Since(began) < deadMoveWait { // the receive that moves "a" goes on to "b"
			c.equal(deadMembers(next, "Body"), []string{"b"})
			c.equal(deadDepth(dead), int64(1))
		} else if len(next) == 0 {
			c.equal(source.receiveOne().str("Body"), "b")
		}
		letter := dead.receiveOne(deadPeek)
		a := letter.obj("Attributes")
		c.equal([]string{letter.str("MessageId"), a.str("MessageDeduplicationId")}, []string{ids[0], ids[0]})
		c.equal([]string{letter.str("Body"), a.str("MessageGroupId"), a.str("ApproximateReceiveCount")}, []string{"a", "g", "2"})
		c.equal(a.str("DeadLetterQueueSourceArn"), source.arn)
		c.equal(a.num("SentTimestamp") > sentAt, true)
	})
}

func TestSQS77ALateDeleteSparesAMessage(t *testing.T) {
	each(t, func(c *conn) {
		dead := c.newQueue()
		source := deadSource(dead, 1)
		deadSend(source, "slow")
		source.delete(source.receiveOne(deadPeek))
		deadFill(source, dead, "poison")
		c.equal(deadMembers(dead.receive(obj{"MaxNumberOfMessages": 10, "WaitTimeSeconds": 20}), "Body"), []string{"poison"})
	})
}

func TestSQS118FIFOSourcesShareADeadLetterQueueAndKeepTheirOrder(t *testing.T) {
	each(t, func(c *conn) {
		dead := c.newFIFO()
		one, other := deadSource(dead, 1), deadSource(dead, 2)
		bodies := []string{"a", "b", "c", "d"}
		// Both sources use the same deduplication ids, and no letter is taken for a duplicate.
		ids := append(deadFill(one, dead, bodies...), deadFill(other, dead, bodies...)...)
		letters := dead.receiveN(len(ids), deadPeek)
		c.equal(deadMembers(letters, "MessageId"), ids)
		c.equal(slices.Compact(deadMembers(letters, "Attributes", "DeadLetterQueueSourceArn")), []string{one.arn, other.arn})
	})
}

func TestSQS118MessagesAreDeliveredWhileTheTargetIsGone(t *testing.T) {
	each(t, func(c *conn) {
		dead := c.newQueue()
		source := deadSource(dead, 1)
		dead.call("DeleteQueue", nil).ok()
		c.equal(source.attributes("RedrivePolicy").str("RedrivePolicy"), deadPolicy(dead, 1))
		deadSend(source, "poison")
		for count := range int64(3) {
			c.equal(source.receiveOne(deadPeek).num("Attributes", "ApproximateReceiveCount"), count+1)
		}
		c.call("CreateQueue", obj{"QueueName": dead.name}).ok()
		c.eventually("the new queue to take the message", func() bool { return len(source.receive(deadPeek)) == 0 && deadDepth(dead) == 1 })
	})
}

func TestSQS118CyclesAreAccepted(t *testing.T) {
	each(t, func(c *conn) {
		self := c.newQueue()
		self.set("RedrivePolicy", deadPolicy(self, 1)).ok()
		c.equal(self.call("ListDeadLetterSourceQueues", nil).ok().strs("queueUrls"), []string{self.url})
		deadSend(self, "poison")
		for range 3 {
			c.equal(self.receiveOne(deadPeek).has("Attributes", "DeadLetterQueueSourceArn"), false)
		}

		second := c.newQueue()
		first := deadSource(second, 1)
		second.set("RedrivePolicy", deadPolicy(first, 1)).ok()
		id := deadFill(first, second, "poison")[0]
		second.receiveOne(deadPeek)
		c.eventually("the message to come back", func() bool { return len(second.receive(deadPeek)) == 0 && deadDepth(first) == 1 })
		back := first.receiveOne(deadPeek)
		c.equal([]string{back.str("MessageId"), back.str("Attributes", "DeadLetterQueueSourceArn")}, []string{id, second.arn})
	})
}
