package sqs

import (
	"fmt"
	"strings"
	"testing"

	"github.com/narad-mq/narad/internal/testing/testutil"
)

func (q *queue) changeVisibility(message obj, seconds int) *response {
	q.c.Helper()
	return q.call("ChangeMessageVisibility", obj{"ReceiptHandle": message.str("ReceiptHandle"), "VisibilityTimeout": seconds})
}

// settleResults returns the results of a batch as text: "id" for each success, then "id:code" for each failure.
func settleResults(out obj) string {
	var results []string
	for _, e := range out.list("Successful") {
		results = append(results, e.str("Id"))
	}
	for _, e := range out.list("Failed") {
		results = append(results, e.str("Id")+":"+e.str("Code"))
	}
	return strings.Join(results, " ")
}

func TestSQS27DeleteAndChangeTakeAHandle(t *testing.T) {
	each(t, func(c *conn) {
		q := c.newQueue()
		q.send("x")
		m := q.receiveOne(receiveHidden)
		handle := obj{"ReceiptHandle": m.str("ReceiptHandle")}
		q.call("DeleteMessage", nil).fails("MissingParameter")
		q.call("ChangeMessageVisibility", obj{"VisibilityTimeout": 1}).fails("MissingParameter")
		q.call("ChangeMessageVisibility", handle).fails("MissingParameter")
		c.queueNamed(c.name()).call("DeleteMessage", handle).fails("~NonExistentQueue")
		c.queueNamed(c.name()).changeVisibility(m, 1).fails("~NonExistentQueue")
		c.equal(len(q.changeVisibility(m, 0).ok()), 0)
		c.equal(len(q.call("DeleteMessage", handle).ok()), 0)
		q.receiveNothing()
	})
}

func TestSQS28EntriesOfADeleteOrChangeFailAlone(t *testing.T) {
	each(t, func(c *conn) {
		q := c.newQueue()
		for _, body := range []string{"a", "b", "c"} {
			q.send(body)
		}
		got := q.receiveN(3, receiveHidden)
		entry := func(id string, i int, extra ...obj) obj {
			return objMerged(obj{"Id": id, "ReceiptHandle": got[i].str("ReceiptHandle")}, extra...)
		}
		batch := func(action string, entries ...obj) *response {
			return q.call(action, obj{"Entries": append([]obj{}, entries...)})
		}
		bad := obj{"Id": "bad", "ReceiptHandle": "x", "VisibilityTimeout": 0}
		for _, action := range []string{"DeleteMessageBatch", "ChangeMessageVisibilityBatch"} {
			var eleven []obj
			for i := range 11 {
				eleven = append(eleven, entry(fmt.Sprint(i), 0))
			}
			batch(action).fails("~EmptyBatchRequest")
			batch(action, eleven...).fails("~TooManyEntriesInBatchRequest")
			batch(action, entry("a.b", 0)).fails("~InvalidBatchEntryId")
			batch(action, entry("a", 0), entry("a", 1)).fails("~BatchEntryIdsNotDistinct")
			out := batch(action, bad).ok()
			c.equal(settleResults(out), "bad:ReceiptHandleIsInvalid")
			c.equal(out.list("Failed")[0]["SenderFault"], true)
			c.equal(c.protocol == protoQuery || out.has("Successful"), true)
		}
		c.equal(settleResults(batch("DeleteMessageBatch", bad, entry("a", 0), obj{"Id": "none"}, entry("twice", 0)).ok()),
			"a twice bad:ReceiptHandleIsInvalid none:MissingParameter")
		c.equal(settleResults(batch("ChangeMessageVisibilityBatch",
			entry("gone", 0, receiveVisible), bad, entry("b", 1, receiveVisible), entry("long", 2, obj{"VisibilityTimeout": 43_201}), entry("none", 2)).ok()),
			"b gone:InvalidParameterValue bad:ReceiptHandleIsInvalid long:InvalidParameterValue none:MissingParameter")
		c.equal(q.receiveOne(receiveVisible).str("Body"), got[1].str("Body"))
		out := batch("DeleteMessageBatch", entry("b", 1), entry("c", 2)).ok()
		c.equal(settleResults(out), "b c")
		c.equal(c.protocol == protoQuery || out.has("Failed"), true)
		q.receiveNothing()
	})
}

func TestSQS64ChangeHidesFromNowForThisReceive(t *testing.T) {
	each(t, func(c *conn) {
		q := c.newQueue("VisibilityTimeout", "0")
		q.send("x")
		m := q.receiveOne(receiveHidden)
		q.changeVisibility(m, -1).fails("InvalidParameterValue")
		q.changeVisibility(m, 43_201).fails("InvalidParameterValue")
		q.changeVisibility(m, 40_000).ok()
		q.receiveNothing()
		q.changeVisibility(m, 1).ok()
		c.equal(receiveCount(q.receiveOne(receiveAll)), 2)
		c.equal(receiveCount(q.receiveOne(receiveAll)), 3) // the queue's timeout applies again
		q.changeVisibility(m, 43_200).fails("InvalidParameterValue").mentions("from its receive")
		q.changeVisibility(m, 3600).ok()
		q.receiveNothing()
		q.changeVisibility(m, 0).ok()
		c.equal(receiveCount(q.receiveOne(receiveAll)), 4)
	})
}

func TestSQS65AStandardHandleOutlivesItsTime(t *testing.T) {
	each(t, func(c *conn) {
		q := c.newQueue()
		q.send("late")
		late := q.receiveOne(receiveVisible)
		q.changeVisibility(late, 3600).ok()
		q.receiveNothing()
		q.changeVisibility(late, 0).ok()
		q.delete(late)
		q.receiveNothing()

		q.send("twice")
		earlier, current := q.receiveOne(receiveVisible), q.receiveOne(receiveHidden)
		q.delete(earlier)
		q.changeVisibility(current, 0).fails("InvalidParameterValue")
		q.receiveNothing()
	})
}

func TestSQS66AMessageThatIsGone(t *testing.T) {
	each(t, func(c *conn) {
		for _, q := range []*queue{c.newQueue(), c.newFIFO("ContentBasedDeduplication", "true")} {
			for body, remove := range map[string]func(obj){"deleted": q.delete, "purged": func(obj) { q.call("PurgeQueue", nil).ok() }} {
				q.send(body, obj{"MessageGroupId": "g"})
				m := q.receiveOne(receiveHidden)
				remove(m)
				q.delete(m)
				q.changeVisibility(m, 0).fails("InvalidParameterValue")
			}
			q.receiveNothing()
		}
	})
}

func TestSQS66WhatIsNoHandleOfTheQueue(t *testing.T) {
	each(t, func(c *conn) {
		q, other := c.newQueue(), c.newQueue()
		q.send("x")
		other.send("x")
		own := q.receiveOne(receiveHidden).str("ReceiptHandle")
		invalid := func(handle string) {
			c.Helper()
			q.call("DeleteMessage", obj{"ReceiptHandle": handle}).fails("ReceiptHandleIsInvalid")
			q.changeVisibility(obj{"ReceiptHandle": handle}, 0).fails("ReceiptHandleIsInvalid")
		}
		for _, handle := range []string{"garbage", "0:0:1", own[1:], own + "A", own[:16] + "z" + own[17:], other.receiveOne().str("ReceiptHandle")} {
			invalid(handle)
		}
		q.call("DeleteQueue", nil).ok()
		c.createQueue(q.name, nil).send("new")
		invalid(own)
		c.equal(q.receiveOne().str("Body"), "new")
	})
}

func TestSQS108AHandleWorksOnEveryNode(t *testing.T) {
	eachSecured(t, func(c *conn) {
		q := c.newTopic() // a native topic stores nothing for SQS
		for _, n := range c.server.nodes {
			q.send("x")
			q.via(c.on(n)).delete(q.receiveOne(receiveVisible))
			q.receiveNothing()
		}
	})
}

func TestSQS108AHandleOutlivesARestartAndAChangeOfTheSecret(t *testing.T) {
	eachOn(t, setup{name: "secured", secured: true, single: true}, func(c *conn) {
		n, c := receiveOwnNode(c, securedEnv()...)
		restart := func(env ...string) {
			c.equal(n.Stop(), 0)
			n.Env = append(securedEnv(), env...)
			n.Start()
			c = c.on(n)
		}
		c.eventually("the root admin to be let in", func() bool { return c.native("GET /v1/topics", "").status == 200 })
		c.key = c.newKey(c.user)
		q := c.newQueue()
		q.send("a")
		q.send("b")
		got := q.receiveN(2, receiveHidden)
		for _, m := range got {
			q.changeVisibility(m, 0).ok() // or the stop would wait for them
		}
		newSecret := "NARAD_CLUSTER_SECRET=" + strings.Repeat("5e", 32)
		restart(newSecret, "NARAD_CLUSTER_SECRET_PREVIOUS="+testutil.ClusterSecret)
		q.via(c).delete(got[0])
		c.equal(receiveBodies(q.via(c).receive(receiveTen, receiveVisible)), got[1].str("Body"))

		c.key = c.newKey(c.user)
		restart(newSecret)
		q.via(c).changeVisibility(got[1], 0).fails("ReceiptHandleIsInvalid")
	})
}

func TestSQS109AChangeIsNoNack(t *testing.T) {
	each(t, func(c *conn) {
		q := c.newTopic(`"retry_backoff_ms":[3600000]`)
		q.send("x")
		q.changeVisibility(q.receiveOne(receiveHidden), 0).ok()
		c.equal(receiveCount(q.receiveOne(receiveAll, receiveVisible)), 2)
	})
}

func TestSQS109AQueueMayHaveATimeoutOfZero(t *testing.T) {
	each(t, func(c *conn) {
		q := c.newFIFO("VisibilityTimeout", "0")
		c.equal(q.attributes().str("VisibilityTimeout"), "0")
		sendToGroups(q, "a1")
		for count := 1; count <= 3; count++ {
			m := q.receiveOne(receiveAll)
			c.equal(receiveCount(m), count)
			q.call("DeleteMessage", obj{"ReceiptHandle": m.str("ReceiptHandle")}).fails("InvalidParameterValue")
		}
	})
}

func TestSQS117ALateDeleteOfTheLastReceiveStillCounts(t *testing.T) {
	each(t, func(c *conn) {
		dead := c.newQueue()
		q := c.newQueue("RedrivePolicy", `{"deadLetterTargetArn":"`+dead.arn+`","maxReceiveCount":1}`)
		q.send("late")
		late := q.receiveOne(receiveVisible)
		c.equal(len(dead.receive(obj{"WaitTimeSeconds": 1})), 0)
		q.delete(late)
		q.send("dies")
		q.receiveOne(receiveVisible)
		q.receiveNothing()
		letter := dead.receiveOne(receiveAll, receiveHidden)
		c.equal([]any{letter.str("Body"), receiveCount(letter)}, []any{"dies", 2})
		dead.receiveNothing()
	})
}

func TestSQS117TheReceiveCountGoesOnThroughSeveralQueues(t *testing.T) {
	each(t, func(c *conn) {
		chain := []*queue{c.newQueue()}
		for range 2 {
			chain = append([]*queue{c.newQueue("RedrivePolicy", `{"deadLetterTargetArn":"`+chain[0].arn+`","maxReceiveCount":1}`)}, chain...)
		}
		chain[0].send("x")
		for i, q := range chain {
			c.equal(receiveCount(q.receiveOne(receiveAll, receiveVisible)), i+1)
			q.receive()
		}
	})
}
