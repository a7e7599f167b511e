package sqs

import (
	"context"
	"crypto/md5"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/testing/testutil"
)

// Members of a receive.
var (
	receiveAll     = obj{"AttributeNames": []string{"All"}}
	receiveTen     = obj{"MaxNumberOfMessages": 10}
	receiveHidden  = obj{"VisibilityTimeout": 3600}
	receiveVisible = obj{"VisibilityTimeout": 0}
)

func receiveCount(m obj) int { return int(m.num("Attributes", "ApproximateReceiveCount")) }

// receiveBodies returns the bodies of messages, with spaces between them.
func receiveBodies(messages []obj) string {
	var bodies []string
	for _, m := range messages {
		bodies = append(bodies, m.str("Body"))
	}
	return strings.Join(bodies, " ")
}

// receiveNames returns the sorted names in a map, with spaces between them.
func receiveNames(o obj) string { return strings.Join(slices.Sorted(maps.Keys(o)), " ") }

// receiveNothing checks that no message is visible.
func (q *queue) receiveNothing() {
	q.c.Helper()
	q.c.equal(receiveBodies(q.receive(receiveTen, obj{"WaitTimeSeconds": 0})), "")
}

// receiveLater starts a receive, and returns a function that waits for its response.
func (q *queue) receiveLater(ctx context.Context, in obj) func() (*response, error) {
	var r *response
	var err error
	done, req := make(chan struct{}), q.c.request("ReceiveMessage", objMerged(obj{"QueueUrl": q.url}, in))
	go func() {
		defer close(done)
		r, err = q.c.try(ctx, req)
	}()
	return func() (*response, error) {
		<-done
		return r, err
	}
}

func TestSQS26ReceiveReturnsTheMessage(t *testing.T) {
	each(t, func(c *conn) {
		q, body := c.newQueue(), "a <b> & \"c\"\r\n\té😀"
		c.equal(q.call("ReceiveMessage", nil).ok().has("Messages"), false)
		id := q.send(body).str("MessageId")
		m := q.receiveOne()
		c.equal(receiveNames(m), "Body MD5OfBody MessageId ReceiptHandle")
		c.equal([]string{m.str("MessageId"), m.str("Body"), m.str("MD5OfBody")}, []string{id, body, fmt.Sprintf("%x", md5.Sum([]byte(body)))})
		c.queueNamed(c.name()).call("ReceiveMessage", nil).fails("~NonExistentQueue")
	})
}

func TestSQS26ReceiveAndSettleNeedTheConsumeGrant(t *testing.T) {
	eachSecured(t, func(c *conn) {
		q := c.newQueue()
		q.send("x")
		allowed, denied := q.via(c.newUser("consume:"+q.name)), q.via(c.newUser("produce:"+q.name))
		denied.call("ReceiveMessage", nil).fails("AccessDenied")
		m := allowed.receiveOne(receiveAll, receiveHidden)
		c.equal(m.str("Attributes", "SenderId"), "admin")
		in := obj{"ReceiptHandle": m.str("ReceiptHandle"), "VisibilityTimeout": 60}
		for _, action := range []string{"ChangeMessageVisibility", "DeleteMessage"} {
			denied.call(action, in).fails("AccessDenied")
			denied.call(action+"Batch", obj{"Entries": []obj{objMerged(obj{"Id": "a"}, in)}}).fails("AccessDenied")
			allowed.call(action, in).ok()
		}
	})
}

func TestSQS60NumbersOfAReceive(t *testing.T) {
	each(t, func(c *conn) {
		q := c.newQueue("VisibilityTimeout", "3600")
		for member, values := range map[string][]int{"MaxNumberOfMessages": {-1, 0, 11}, "WaitTimeSeconds": {-1, 21}, "VisibilityTimeout": {-1, 43_201}} {
			for _, n := range values {
				q.call("ReceiveMessage", obj{member: n}).fails("InvalidParameterValue").mentions(member)
			}
		}
		for range 12 {
			q.send("x", obj{"MessageGroupId": "one-partition"})
		}
		poll := obj{"WaitTimeSeconds": 20}
		c.equal(len(q.receive(poll)), 1)
		c.equal(len(q.receive(poll, receiveTen, obj{"VisibilityTimeout": 43_200})), 10)
		c.equal(len(q.receive(poll, receiveTen)), 1) // it does not wait for ten
		q.receiveNothing()
	})
}

func TestSQS60WaitDefaultsToTheQueues(t *testing.T) {
	each(t, func(c *conn) {
		q, began := c.newQueue("ReceiveMessageWaitTimeSeconds", "1", "VisibilityTimeout", "3600"), time.Now()
		c.equal(len(q.receive()), 0)
		if took := time.Since(began); took < time.Second {
			c.Errorf("an empty poll of 1 s took %v", took)
		}
		q.set("ReceiveMessageWaitTimeSeconds", "20").ok()
		q.send("later", obj{"DelaySeconds": 1})
		c.equal(receiveBodies(q.receive()), "later")
	})
}

func TestSQS61SystemAttributes(t *testing.T) {
	each(t, func(c *conn) {
		const always = "ApproximateFirstReceiveTimestamp ApproximateReceiveCount SenderId SentTimestamp"
		q, before := c.newQueue("VisibilityTimeout", "0"), time.Now().UnixMilli()
		q.send("x")
		first := q.receiveOne(receiveAll).obj("Attributes")
		c.equal(receiveNames(first), always)
		c.equal(first.str("SenderId"), "000000000000")
		times := []int64{before, first.num("SentTimestamp"), first.num("ApproximateFirstReceiveTimestamp"), time.Now().UnixMilli()}
		if !slices.IsSorted(times) {
			c.Errorf("before the send, sent, first received, now: %v", times)
		}
		c.equal(q.receiveOne().has("Attributes"), false)
		c.equal(q.receiveOne(obj{"AttributeNames": []string{"SequenceNumber", "VisibilityTimeout", "nonsense"}}).has("Attributes"), false)
		both := q.receiveOne(obj{"AttributeNames": []string{"SenderId"}, "MessageSystemAttributeNames": []string{"SentTimestamp"}})
		c.equal(receiveNames(both.obj("Attributes")), "SenderId SentTimestamp")
		last := q.receiveOne(obj{"MessageSystemAttributeNames": []string{"All"}}).obj("Attributes")
		c.equal(last, objMerged(first, obj{"ApproximateReceiveCount": "5"}))

		fifo := c.newFIFO()
		sent := fifo.send("x", obj{"MessageGroupId": "g", "MessageDeduplicationId": "d",
			"MessageSystemAttributes": obj{"AWSTraceHeader": obj{"DataType": "String", "StringValue": "Root=1-2-3"}}})
		got := fifo.receiveOne(receiveAll).obj("Attributes")
		c.equal([]string{got.str("MessageGroupId"), got.str("MessageDeduplicationId"), got.str("SequenceNumber"), got.str("AWSTraceHeader")},
			[]string{"g", "d", sent.str("SequenceNumber"), "Root=1-2-3"})
	})
}

func TestSQS62MessageAttributesComeWhenAskedFor(t *testing.T) {
	each(t, func(c *conn) {
		q, value := c.newQueue("VisibilityTimeout", "0"), obj{"DataType": "String", "StringValue": "x"}
		sent := q.send("x", obj{"MessageAttributes": obj{"Hello": value, "Help.Me": value, "k": value}})
		for patterns, want := range map[string]string{
			"": "", "All": "Hello Help.Me k", "*": "Hello Help.Me k", ".*": "Hello Help.Me k", "Hel.*": "Hello Help.Me", "Help.*": "Help.Me",
			"k": "k", "k Hello k": "Hello k", "Hel*": "", "hello": "", "all": "", "Hel": "", "AWS.": "", "H.*o": "",
		} {
			in := obj{}
			if patterns != "" {
				in["MessageAttributeNames"] = strings.Fields(patterns)
			}
			m := q.receiveOne(in)
			c.equal(patterns+": "+receiveNames(m.obj("MessageAttributes")), patterns+": "+want)
			c.equal([]bool{m.has("MessageAttributes"), m.has("MD5OfMessageAttributes")}, []bool{want != "", want != ""})
			if digest, known := map[string]string{"k": "a45daa70926828a2f0a1db3418e6feb4", "All": sent.str("MD5OfMessageAttributes")}[patterns]; known {
				c.equal(m.str("MD5OfMessageAttributes"), digest)
			}
		}
	})
}

func TestSQS63EveryReceiveCountsAndHasANewHandle(t *testing.T) {
	each(t, func(c *conn) {
		q, handles := c.newQueue(), map[string]bool{}
		q.send("x")
		for count := 1; count <= 3; count++ {
			got := q.receive(receiveAll, receiveVisible, receiveTen, obj{"WaitTimeSeconds": 20})
			c.equal(receiveBodies(got), "x")
			c.equal(receiveCount(got[0]), count)
			handle := got[0].str("ReceiptHandle")
			if handles[handle] || len(handle) > 1024 || !regexp.MustCompile(`^[\w-]+$`).MatchString(handle) {
				c.Errorf("handle %q after %v", handle, handles)
			}
			handles[handle] = true
		}
	})
}

// It takes the shortest retention period, which is a minute.
func TestSQS67RetentionActsOnWaitingAndReceivedMessages(t *testing.T) {
	testutil.Long(t)
	each(t, func(c *conn) {
		q, fifo, kept := c.newQueue(), c.newFIFO("MessageRetentionPeriod", "60"), c.newQueue()
		sendToGroups(fifo, "a1")
		lapsed := fifo.receiveOne(receiveVisible)
		kept.send("kept")
		q.send("held")
		held := q.receiveOne(receiveHidden)
		q.send("waiting")
		q.set("MessageRetentionPeriod", "60").ok()
		for idle := c.newQueue(); q.attributes().num("ApproximateNumberOfMessages") > 0; {
			if time.Since(time.UnixMilli(q.attributes().num("CreatedTimestamp")*1000)) > time.Minute+patience {
				c.Fatal("an expired message is still counted")
			}
			idle.receive(obj{"WaitTimeSeconds": 2})
		}
		q.receiveNothing()
		q.changeVisibility(held, 0).fails("InvalidParameterValue")
		q.delete(held)
		fifo.delete(lapsed)
		fifo.receiveNothing()
		c.equal(kept.receiveOne().str("Body"), "kept")
	})
}

func TestSQS112RetentionPeriodIsTheTopicsMaximumAge(t *testing.T) {
	each(t, func(c *conn) {
		q := c.newQueue()
		for period, want := range map[string][]int64{"60": {60_000, 3_600_000}, "7200": {7_200_000, 7_200_000}} {
			q.set("MessageRetentionPeriod", period).ok()
			topic := c.native("GET /v1/topics/"+q.name, "").is(200).json()
			c.equal([]int64{topic.num("max_age_ms"), topic.num("retention_ms")}, want)
		}
	})
}

func TestSQS111NativeLimitsDoNotCutAPoll(t *testing.T) {
	env := []string{"NARAD_HTTP_MAX_CONSUME_WAIT=100ms", "NARAD_HTTP_WRITE_TIMEOUT=8s", "NARAD_HTTP_READ_TIMEOUT=8s"}
	testutil.Long(t)
	eachOn(t, setup{name: "short-timeouts", env: env, single: true}, func(c *conn) {
		q, began := c.newQueue(), time.Now()
		c.equal(len(q.receive(obj{"WaitTimeSeconds": 9})), 0)
		if took := time.Since(began); took < 9*time.Second {
			c.Errorf("an empty poll of 9 s took %v", took)
		}
	})
}

// receiveOwnNode starts a node that a check may stop.
func receiveOwnNode(c *conn, env ...string) (*testutil.Node, *conn) {
	n := testutil.NewNode(c.T, c.TempDir())
	n.Env = env
	n.Start()
	return n, c.on(n)
}

func (q *queue) awaitPolls(n int) {
	q.c.Helper()
	q.c.eventually(fmt.Sprint(n, " polls in progress"), func() bool {
		v, _ := q.c.server.node.Metric("narad_sqs_requests_in_flight")
		return int(v) == n
	})
}

func TestSQS111AStopEndsPollsWithAnEmptyResponse(t *testing.T) {
	eachOn(t, setup{name: "default", single: true}, func(c *conn) {
		n, c := receiveOwnNode(c)
		q := c.newQueue()
		q.awaitPolls(0)
		result := q.receiveLater(c.Context(), obj{"WaitTimeSeconds": 20})
		q.awaitPolls(1)
		c.equal(n.Stop(), 0)
		r, err := result()
		c.equal(err, nil)
		c.equal(r.ok().has("Messages"), false)
		c.equal(n.Logged("http.shutdown_grace expired"), false)
	})
}

func TestSQS63AnAbandonedPollTakesNoMessage(t *testing.T) {
	eachOn(t, setup{name: "default", single: true}, func(c *conn) {
		_, c = receiveOwnNode(c)
		q := c.newQueue("VisibilityTimeout", "3600")
		q.awaitPolls(0)
		ctx, leave := context.WithCancel(c.Context())
		result := q.receiveLater(ctx, obj{"WaitTimeSeconds": 20})
		q.awaitPolls(1)
		leave()
		_, _ = result()
		q.awaitPolls(0)
		q.send("x")
		c.equal(receiveCount(q.receiveOne(receiveAll)), 1)
	})
}
