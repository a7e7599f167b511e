package sqs

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
)

func sendFIFO(group, deduplicationID string) obj {
	return obj{"MessageGroupId": group, "MessageDeduplicationId": deduplicationID}
}

// sendIdentity is what a duplicate shares with the first send.
func sendIdentity(result obj) string {
	return result.str("MessageId") + " " + result.str("SequenceNumber") + result.str("Attributes", "SequenceNumber")
}

func TestSQS70AFIFOSendNeedsGroupAndDeduplicationID(t *testing.T) {
	each(t, func(c *conn) {
		q := c.newFIFO()
		q.call("SendMessage", obj{"MessageBody": "x"}).fails("MissingParameter")
		q.call("SendMessage", obj{"MessageBody": "x", "MessageDeduplicationId": "d"}).fails("MissingParameter")
		q.call("SendMessage", obj{"MessageBody": "x", "MessageGroupId": "g"}).fails("InvalidParameterValue").mentions("ContentBasedDeduplication")
		q.sendFails("InvalidParameterValue", "x", sendFIFO("g", "d"), obj{"DelaySeconds": 1})

		q.set("DelaySeconds", "900").ok()
		q.send("x", sendFIFO("g", "d"), obj{"DelaySeconds": 0})
		c.equal(q.attributes().num("ApproximateNumberOfMessagesDelayed"), int64(1))
	})
}

func TestSQS70ContentBasedDeduplicationHashesTheBodyAlone(t *testing.T) {
	each(t, func(c *conn) {
		q, group, hash := c.newFIFO("ContentBasedDeduplication", "true"), obj{"MessageGroupId": "g"}, fmt.Sprintf("%x", sha256.Sum256([]byte("x")))
		first := sendIdentity(q.send("x", group))
		c.equal(sendIdentity(q.send("x", group, obj{"MessageAttributes": obj{"k": sendString("v")}})), first)
		c.equal(sendIdentity(q.send("y", sendFIFO("g", hash))), first)
		c.equal(sendIdentity(q.sendBatch(sendEntry("a", "x", group)).ok().list("Successful")[0]), first)
		q.send("x", sendFIFO("g", "own"))
		c.equal(sendColumn(q.sendReceiveAll(2), "Attributes", "MessageDeduplicationId"), []string{hash, "own"})
	})
}

func TestSQS71ADuplicateSucceedsAndStoresNothing(t *testing.T) {
	each(t, func(c *conn) {
		q, attributes := c.newFIFO(), obj{"k": sendString("v")}
		first := q.send("one", sendFIFO("g", "d"))
		c.equal(q.send("one", sendFIFO("g", "d")), first)
		c.equal(q.send("two", sendFIFO("other", "d"), obj{"MessageAttributes": attributes}), obj{
			"MessageId": first.str("MessageId"), "SequenceNumber": first.str("SequenceNumber"),
			"MD5OfMessageBody": sendMD5("two"), "MD5OfMessageAttributes": sendDigest(attributes),
		})
		got := q.sendReceiveAll(1)
		c.equal(sendColumn(got, "Body"), []string{"one"})
		q.delete(got[0])
		c.equal(sendIdentity(q.send("three", sendFIFO("g", "d"))), sendIdentity(first))
		c.equal(q.sendStored(), int64(0))
	})
}

func TestSQS71DuplicatesWithinABatch(t *testing.T) {
	each(t, func(c *conn) {
		q := c.newFIFO()
		old := sendIdentity(q.send("old", sendFIFO("g", "old")))
		result := q.sendBatch(
			sendEntry("0", "\x00", sendFIFO("g", "a")), // it fails, so it does not use the id up
			sendEntry("1", "a", sendFIFO("g", "a")), sendEntry("2", "changed", sendFIFO("g", "old")), sendEntry("3", "a", sendFIFO("g", "a")),
			sendEntry("4", "b", sendFIFO("g", "b")), sendEntry("5", "other", sendFIFO("h", "a")), sendEntry("6", "old", sendFIFO("g", "old")),
			sendEntry("7", "c", sendFIFO("g", "c")),
		).ok()
		var sent []string
		for _, s := range result.list("Successful") {
			sent = append(sent, sendIdentity(s))
		}
		got := q.sendReceiveAll(4)
		c.equal(sendColumn(got, "Body"), []string{"old", "a", "b", "c"})
		a, b := sendIdentity(got[1]), sendIdentity(got[2])
		c.equal(sent, []string{a, old, a, b, a, old, sendIdentity(got[3])})
		c.equal(result.list("Successful")[4].str("MD5OfMessageBody"), sendMD5("other"))
	})
}

func TestSQS71ConcurrentDuplicatesStoreOneMessage(t *testing.T) {
	each(t, func(c *conn) {
		q := c.newFIFO()
		responses, errs := make([]*response, 8), make([]error, 8)
		var senders sync.WaitGroup
		for i := range responses {
			r := c.request("SendMessage", objMerged(obj{"QueueUrl": q.url, "MessageBody": fmt.Sprint(i)}, sendFIFO("g", "d")))
			senders.Go(func() { responses[i], errs[i] = c.try(c.Context(), r) })
		}
		senders.Wait()
		c.equal(errs, make([]error, 8))
		got := q.sendReceiveAll(1)
		for _, r := range responses {
			c.equal(sendIdentity(r.ok()), sendIdentity(got[0]))
		}
	})
}

func TestSQS72SequenceNumbersRiseInTheOrderOfABatch(t *testing.T) {
	each(t, func(c *conn) {
		c.equal(c.newFIFO().send("x", sendFIFO("g", "d")).str("SequenceNumber"), "10000000000000000000")
		q := c.newFIFO("DeduplicationScope", "messageGroup")
		sent, received := map[string][]string{}, map[string][]string{}
		for batch := range 3 {
			var entries []obj
			for i := range 10 {
				entries = append(entries, sendEntry(fmt.Sprint(9-i), "x", sendFIFO(fmt.Sprint(i%3), fmt.Sprint(batch, "-", i))))
			}
			for i, s := range q.sendBatch(entries...).ok().list("Successful") {
				group := fmt.Sprint(i % 3)
				sent[group] = append(sent[group], s.str("SequenceNumber")+" "+s.str("MessageId"))
			}
		}
		for range 30 {
			m := q.receiveOne(sendEverything, receiveHidden)
			group := m.str("Attributes", "MessageGroupId")
			received[group] = append(received[group], m.str("Attributes", "SequenceNumber")+" "+m.str("MessageId"))
			q.delete(m)
		}
		c.equal(received, sent)
		for _, numbers := range sent {
			c.equal(slices.IsSorted(numbers), true)
		}
	})
}

func TestSQS113TheDelayOfAFIFOQueueKeepsOrderAndSequenceNumbers(t *testing.T) {
	each(t, func(c *conn) {
		q, began := c.newFIFO("DelaySeconds", "2"), time.Now()
		first := sendIdentity(q.send("a", sendFIFO("g", "a")))
		q.set("DelaySeconds", "0").ok()
		second := sendIdentity(q.send("b", sendFIFO("g", "b")))
		c.equal(sendIdentity(q.send("while it waits", sendFIFO("g", "a"))), first)
		for _, want := range []string{first, second} {
			m := q.receiveOne(sendEverything, receiveHidden)
			c.equal(time.Since(began) >= 2*time.Second-time.Millisecond, true)
			c.equal(sendIdentity(m), want)
			q.delete(m)
		}
		c.equal(sendIdentity(q.send("after it came due", sendFIFO("g", "a"))), first)
		c.equal(q.sendStored(), int64(0))
	})
}

func TestSQS113TheDelayOfAQueueHoldsForCopiesFromAParent(t *testing.T) {
	each(t, func(c *conn) {
		parent, child := c.newQueue(), c.newQueue("DelaySeconds", "900")
		c.native("POST /v1/topics/"+parent.name+"/children", `{"child":"`+child.name+`"}`).is(200)
		parent.send("x", obj{"DelaySeconds": 0})
		c.eventually("the copy to wait", func() bool { return child.attributes().num("ApproximateNumberOfMessagesDelayed") == 1 })
	})
}

func TestSQS114TheDeduplicationIDIsTheIdempotencyKey(t *testing.T) {
	each(t, func(c *conn) {
		q := c.newFIFO()
		topic := "/v1/topics/" + q.name
		c.equal(c.native("GET "+topic, "").is(200).json().num("dedup_window_ms"), int64(300_000))
		native := c.native("POST "+topic+"/produce?key=g&idempotency_key=native", "one").is(202).header.Get("Narad-Message-Id")
		c.equal(q.send("two", sendFIFO("g", "native")).str("MessageId"), native)
		sent := q.send("one", sendFIFO("g", "sqs")).str("MessageId")
		c.equal(c.native("POST "+topic+"/produce?key=g&idempotency_key=sqs", "one").is(202).header.Get("Narad-Message-Id"), sent)
		c.native("POST "+topic+"/produce?key=g&idempotency_key=sqs", "two").is(409)

		c.native("DELETE "+topic+"/messages?key=g&idempotency_key=sqs", "").is(204)
		result := q.sendBatch(sendEntry("a", "a", sendFIFO("g", "a")), sendEntry("b", "other", sendFIFO("g", "sqs")), sendEntry("c", "c", sendFIFO("g", "c"))).ok()
		c.equal(sendColumn(result.list("Failed"), "Id"), []string{"b"})
		c.equal(sendColumn(q.sendReceiveAll(3), "Body"), []string{"one", "a", "c"})

		q.call("PurgeQueue", nil).ok()
		c.equal(q.send("one", sendFIFO("g", "native")).str("MessageId") == native, false)
	})
}

func TestSQS114ADeduplicationIDIsForgottenAfterTheWindow(t *testing.T) {
	each(t, func(c *conn) {
		q := c.newTopic(`"ordering":"key"`, `"partitions":1`, `"dedup_window_ms":1000`)
		first := q.send("x", sendFIFO("g", "d")).str("MessageId")
		c.eventually("the id to be free", func() bool { return q.send("x", sendFIFO("g", "d")).str("MessageId") != first })
		c.equal(q.sendStored(), int64(2))
	})
}

func TestSQS115TheScopeMessageGroupKeepsGroupsApart(t *testing.T) {
	each(t, func(c *conn) {
		partitions := func(q *queue) int64 { return c.native("GET /v1/topics/"+q.name, "").is(200).json().num("partitions") }
		one, many := c.newFIFO(), c.newFIFO("DeduplicationScope", "messageGroup")
		c.equal([]int64{partitions(one), partitions(many)}, []int64{1, partitions(c.newTopic())})
		many.set("DeduplicationScope", "queue").fails("InvalidAttributeValue")
		one.set("DeduplicationScope", "messageGroup").ok()
		long := strings.Repeat("x", 128)
		pairs := [][2]string{{"a", "d"}, {"b", "d"}, {"ab", "c"}, {"a", "bc"}, {long, long}, {long, long[1:]}, {long[1:], long}}
		for _, q := range []*queue{one, many} {
			for _, p := range pairs {
				c.equal(sendIdentity(q.send("first", sendFIFO(p[0], p[1]))), sendIdentity(q.send("second", sendFIFO(p[0], p[1]))))
			}
			c.equal(q.sendStored(), int64(len(pairs)))
		}
	})
}
