package sqs

import (
	"encoding/base64"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/narad-mq/narad/client"
	"github.com/narad-mq/narad/internal/testing/testutil"
)

func TestSQS100ASendIsSeenNatively(t *testing.T) {
	each(t, func(c *conn) {
		q := c.newQueue()
		id := q.send(`{"a": 1}`, sendTrace("Root=1"), obj{"MessageGroupId": "tenant", "MessageAttributes": obj{
			"Text": sendString("é"), "count": sendTyped("Number.int", "007"), "blob": sendTyped("Binary", "\xff\x00"), "narad-x": sendTyped("Binary.utf8", "x"),
		}}).str("MessageId")
		want := obj{
			"id": id, "key": "tenant", "headers": obj{"Text": "é", "count": "007", "blob": "/wA=", "narad-x": "x"},
			"header_encodings": obj{"blob": "base64"}, "header_types": obj{"count": "Number.int", "blob": "Binary", "narad-x": "Binary.utf8"},
		}
		shows := func(message obj) {
			c.Helper()
			for name := range want {
				c.equal(message[name], want[name])
			}
			c.equal(message.num("payload", "a"), int64(1))
		}
		shows(c.native("GET /v1/topics/"+q.name+"/messages", "").is(200).json().list("messages")[0])

		var replayed []client.Delivery
		for d, err := range c.server.node.Client().Replay(c.Context(), q.name, client.ReplayOptions{}) {
			c.equal(err, nil)
			replayed = append(replayed, d)
		}
		c.equal(len(replayed), 1)
		c.equal(string(replayed[0].Payload), `{"a": 1}`)
		c.equal(replayed[0].Headers, map[string]string{"Text": "é", "count": "007", "blob": "\xff\x00", "narad-x": "x"})
		c.equal(replayed[0].HeaderTypes, map[string]string{"count": "Number.int", "blob": "Binary", "narad-x": "Binary.utf8"})

		var line []byte
		c.eventually("the CLI to print the message", func() bool {
			cmd := exec.CommandContext(c.Context(), testutil.Binary(c), "--server", c.server.url, "consume", q.name, "--json", "--wait", "5s")
			cmd.Env = []string{"HOME=" + c.TempDir()}
			line, _ = cmd.Output()
			return len(line) > 0
		})
		printed, err := objOfJSON(string(line))
		c.equal(err, nil)
		shows(printed)
	})
}

func TestSQS100ANativePayloadThatIsNoTextComesInBase64(t *testing.T) {
	each(t, func(c *conn) {
		q := c.newTopic()
		for payload, encoded := range map[string]bool{
			"plain é\r\n": false, `{ "a": "\u0000" }`: false, "\xff\xfe": true, "nul \x00": true, "\uffff": true, strings.Repeat("\xff", sendBytesMax): true,
		} {
			id, err := c.server.node.Client().ProduceID(c.Context(), q.name, client.Message{Payload: []byte(payload), Key: []byte("a key")})
			c.equal(err, nil)
			body, attributes := payload, obj(nil)
			if encoded {
				body, attributes = base64.StdEncoding.EncodeToString([]byte(payload)), obj{"narad-encoding": sendString("base64")}
			}
			m := q.receiveOne(sendEverything)
			c.equal([]string{m.str("MessageId"), m.str("Body"), m.str("MD5OfBody"), m.str("Attributes", "MessageGroupId")}, []string{id, body, sendMD5(body), "a key"})
			c.equal(m.obj("MessageAttributes"), attributes)
			q.delete(m)
		}
	})
}

func TestSQS100ASchemaFailsOnlyTheEntriesThatItRejects(t *testing.T) {
	each(t, func(c *conn) {
		const schema = `"schema":{"type":"integer"}`
		standard, fifo := c.newTopic(schema), c.newTopic(schema, `"ordering":"key"`)
		for q, extra := range map[*queue]func(id string) obj{
			standard: func(string) obj { return nil },
			fifo:     func(id string) obj { return sendFIFO("g", id) },
		} {
			q.sendFails("InvalidMessageContents", "not JSON", extra("x"))
			q.call("SendMessage", objMerged(obj{"MessageBody": `"text"`}, extra("x"))).fails("InvalidMessageContents").mentions("schema", "integer")
			result := q.sendBatch(
				sendEntry("a", "1.5", extra("a")), sendEntry("b", "1", extra("a")), sendEntry("c", "\x00", extra("c")), sendEntry("d", "[]", extra("d")),
				sendEntry("e", "2", extra("e")), sendEntry("f", "3", extra("f")), sendEntry("g", "null", extra("g")),
			).ok()
			c.equal(sendColumn(result.list("Failed"), "Id"), []string{"a", "c", "d", "g"})
			c.equal(result.list("Failed")[3].str("Code"), "InvalidMessageContents")
			c.equal(sendColumn(result.list("Successful"), "Id"), []string{"b", "e", "f"})
			sent, got := result.list("Successful"), q.sendReceiveAll(3)
			received := obj{}
			for _, m := range got {
				received[m.str("MessageId")] = m.str("Body")
			}
			c.equal(received, obj{sent[0].str("MessageId"): "1", sent[1].str("MessageId"): "2", sent[2].str("MessageId"): "3"})
			if q == fifo {
				c.equal(sendColumn(got, "Body"), []string{"1", "2", "3"})
			}
		}
	})
}

func TestSQS105NativeHeadersAreAttributes(t *testing.T) {
	each(t, func(c *conn) {
		q := c.newTopic()
		headers, want := map[string]string{"\x01": "XML cannot hold this name"}, obj{"narad-encoding": sendString("base64")}
		for name, value := range map[string]string{"Case": "é\r", "case": "", "a:b": "x", "aws.x": "x", "traceparent": "00-x", "1": "1", "2": "2", "3": "3", "4": "4"} {
			headers[name], want[name] = value, sendString(value)
		}
		for name, value := range map[string]string{"blob": "\xff", "nul": "\x00"} {
			headers[name], want[name] = value, sendTyped("Binary", value)
		}
		c.equal(c.server.node.Client().Produce(c.Context(), q.name, client.Message{Payload: []byte{0}, Headers: headers}), nil)
		m := q.receiveOne(sendEverything)
		c.equal(m.obj("MessageAttributes"), want)
		c.equal(m.str("MD5OfMessageAttributes"), sendDigest(want))
	})
}

func TestSQS105TheServersFieldsLieApartFromAttributes(t *testing.T) {
	eachSecured(t, func(c *conn) {
		q := c.newFIFO()
		attributes := obj{"sender": sendString("a"), "dedup": sendString("b"), "narad-encoding": sendString("base64"), "narad-deliveries": sendString("9")}
		q.send("eA==", sendFIFO("g", "d"), sendTrace("Root=1"), obj{"MessageAttributes": attributes})
		peeked := c.native("GET /v1/topics/"+q.name+"/messages", "").is(200).json().list("messages")[0]
		c.equal(peeked.obj("headers"), obj{"sender": "a", "dedup": "b", "narad-encoding": "base64", "narad-deliveries": "9"})
		m := q.receiveOne(sendEverything)
		c.equal(m.obj("MessageAttributes"), attributes)
		a := m.obj("Attributes")
		c.equal([]string{m.str("Body"), a.str("SenderId"), a.str("MessageDeduplicationId")}, []string{"eA==", c.user, "d"})
		c.equal(a.num("ApproximateReceiveCount") < 9, true)
	})
}

func TestSQS106IDAndSendTimeSurviveDelayAndDeath(t *testing.T) {
	each(t, func(c *conn) {
		q := c.newQueue("VisibilityTimeout", "0")
		before := time.Now().UnixMilli()
		id := q.send("x", obj{"DelaySeconds": 1}).str("MessageId")
		after := time.Now().UnixMilli()
		for _, m := range q.sendThroughDeath(c.newQueue()) {
			if at := m.num("Attributes", "SentTimestamp"); m.str("MessageId") != id || at < before || at > after {
				c.Errorf("%v; want the id %s and a send time from %d to %d", m, id, before, after)
			}
		}
	})
}

func TestSQS106OnlyASendWithAttributesRaisesTheDataFormat(t *testing.T) {
	eachOn(t, setup{name: "default", single: true}, func(c *conn) {
		node := testutil.NewNode(c, c.TempDir())
		node.Start()
		c = c.on(node)
		q := c.newTopic()
		format := func() float64 { v, _ := node.Metric("narad_data_format"); return v }
		in := obj{"MessageBody": "x", "MessageGroupId": "g", "DelaySeconds": 0}
		id := q.call("SendMessage", in, func(r *request) { r.header.Set("X-Amzn-Trace-Id", "Root=1") }).ok().str("MessageId")
		c.equal(sendColumn(c.native("GET /v1/topics/"+q.name+"/messages", "").is(200).json().list("messages"), "id"), []string{id})
		c.equal(format(), 2.0)
		q.send("x", obj{"MessageAttributes": obj{"k": sendString("v")}})
		c.eventually("data format 3", func() bool { return format() == 3 })
	})
}
