package sqs

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/cluster/peer"
)

// sendToGroups sends bodies to a FIFO queue, each to the group that is named by its first letter.
func sendToGroups(q *queue, bodies ...string) {
	q.c.Helper()
	for _, body := range bodies {
		q.send(body, obj{"MessageGroupId": body[:1], "MessageDeduplicationId": body})
	}
}

// receiveRun returns the messages of one receive, which must have these bodies.
func (q *queue) receiveRun(bodies string, extra ...obj) []obj {
	q.c.Helper()
	got := q.receive(objMerged(objMerged(obj{"WaitTimeSeconds": 20}, receiveTen, receiveHidden, receiveAll), extra...))
	q.c.equal(receiveBodies(got), bodies)
	return got
}

func TestSQS73AReceiveTakesARunFromEachGroup(t *testing.T) {
	each(t, func(c *conn) {
		q := c.newFIFO()
		sendToGroups(q, "a1", "b1", "a2", "c1", "b2", "a3")
		got := q.receiveRun("a1 a2 a3 b1", obj{"MaxNumberOfMessages": 4})
		q.receiveRun("c1")
		sendToGroups(q, "a4")
		q.delete(got[1])
		q.delete(got[2])
		q.receiveNothing()
		q.delete(got[0])
		q.receiveRun("a4")
		q.delete(got[3])
		q.receiveRun("b2")
	})
}

func TestSQS73LeasesOfOneBatchEndEachOnItsOwn(t *testing.T) {
	each(t, func(c *conn) {
		q := c.newFIFO()
		sendToGroups(q, "a1", "a2", "a3")
		got := q.receiveRun("a1 a2 a3")
		q.changeVisibility(got[0], 0).ok()
		again := q.receiveRun("a1")
		q.changeVisibility(got[2], 0).ok()
		q.changeVisibility(again[0], 0).ok()
		q.delete(q.receiveRun("a1")[0])
		q.receiveNothing()
		q.delete(got[1])
		c.equal(receiveCount(q.receiveRun("a3")[0]), 2)
	})
}

func TestSQS74AFIFOHandleEndsWithItsTimeout(t *testing.T) {
	each(t, func(c *conn) {
		q := c.newFIFO()
		sendToGroups(q, "a1")
		late := q.receiveOne(receiveVisible)
		deletion := obj{"ReceiptHandle": late.str("ReceiptHandle")}
		q.call("DeleteMessage", deletion).fails("InvalidParameterValue").mentions("expired")
		q.changeVisibility(late, 60).fails("InvalidParameterValue")
		current := q.receiveOne(receiveHidden)
		c.equal(settleResults(q.call("DeleteMessageBatch", obj{"Entries": []obj{objMerged(obj{"Id": "a"}, deletion)}}).ok()), "a:InvalidParameterValue")
		q.changeVisibility(current, 600).ok()
		q.delete(current)
		q.delete(late)
	})
}

func TestSQS75ARepeatedAttemptGetsTheSameMessages(t *testing.T) {
	each(t, func(c *conn) {
		q, attempt := c.newFIFO(), obj{"ReceiveRequestAttemptId": "try-1"}
		for _, id := range []string{"", "a b", strings.Repeat("x", 129)} {
			q.call("ReceiveMessage", obj{"ReceiveRequestAttemptId": id}).fails("InvalidParameterValue")
		}
		c.equal(len(q.receive(attempt)), 0)
		sendToGroups(q, "a1", "a2", "b1")
		first := q.receiveRun("a1 a2 b1", attempt)
		c.equal(q.receiveRun("a1 a2 b1", attempt, receiveVisible), first)
		c.equal(q.receiveRun("a1 a2 b1", attempt), first) // after their timeout
		c.equal(len(q.receive(obj{"ReceiveRequestAttemptId": "try-2"})), 0)
		for _, m := range first {
			q.delete(m)
		}

		standard := c.newQueue()
		standard.send("x")
		standard.receiveOne(attempt, receiveHidden)
		c.equal(len(standard.receive(attempt))+len(standard.receive(obj{"ReceiveRequestAttemptId": "a b"})), 0)
	})
}

func TestSQS75AnAttemptEndsWhenAMessageIsTouched(t *testing.T) {
	each(t, func(c *conn) {
		attempt, elsewhere := obj{"ReceiveRequestAttemptId": "try"}, c.on(c.server.nodes[0])
		for _, touch := range []func(q *queue, m obj){
			func(q *queue, m obj) { q.delete(m) },
			func(q *queue, m obj) { q.via(elsewhere).delete(m) },
			func(q *queue, m obj) { q.changeVisibility(m, 600).ok() },
			func(q *queue, _ obj) { q.call("PurgeQueue", nil).ok() },
			func(q *queue, _ obj) {
				q.receiveRun("a1 a2", attempt, receiveVisible)
				q.receiveRun("a1", obj{"MaxNumberOfMessages": 1})
			},
		} {
			q := c.newFIFO()
			sendToGroups(q, "a1", "a2")
			touch(q, q.receiveRun("a1 a2", attempt)[0])
			sendToGroups(q, "b1")
			q.receiveRun("b1", attempt)
		}
	})
}

func TestSQS116ALongRunHidesNoOtherGroup(t *testing.T) {
	each(t, func(c *conn) {
		q := c.newFIFO()
		batch := strings.Repeat(`{"key":"a","payload":1},`, 1000)
		for range 3 {
			c.native("POST /v1/topics/"+q.name+"/produce/batch", fmt.Sprintf(`{"messages":[%s]}`, strings.TrimSuffix(batch, ","))).is(202)
		}
		sendToGroups(q, "b1")
		c.equal(len(q.receiveN(10, receiveHidden)), 10)
		c.equal(receiveBodies(q.receive(receiveTen)), "b1")
	})
}

func TestSQS116ANativeConsumeGivesBackTheRestOfItsRun(t *testing.T) {
	each(t, func(c *conn) {
		q := c.newFIFO("VisibilityTimeout", "3600")
		sendToGroups(q, "a1", "a2")
		got := c.native("GET /v1/topics/"+q.name+"/consume?max=2&wait=20s", "", "X-Narad-Client", "test").is(200).json().list("messages")
		c.native("POST /v1/topics/"+q.name+"/nack?receipt_handle="+got[0].str("receipt_handle"), "").is(204)
		q.receiveRun("a1 a2")
	})
}

func TestSQS77TheReceiveThatMovesAFIFOMessageGetsItsSuccessor(t *testing.T) {
	each(t, func(c *conn) {
		dead := c.newFIFO()
		q := c.newFIFO("RedrivePolicy", `{"deadLetterTargetArn":"`+dead.arn+`","maxReceiveCount":1}`)
		sendToGroups(q, "a1", "a2")
		q.receiveOne(receiveVisible)
		began := time.Now()
		got := []string{receiveBodies(q.receive(receiveTen)), receiveBodies(dead.receive())}
		if time.Since(began) < peer.PatientProbeBudget { // else the machine is so busy that a receive may have given up
			c.equal(got, []string{"a2", "a1"})
		}
	})
}
