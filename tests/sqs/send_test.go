package sqs

import (
	"crypto/md5"
	"encoding/base64"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"
)

const sendBytesMax = 1 << 20

// sendEverything asks a receive for all attributes and system attributes.
var sendEverything = obj{"AttributeNames": []string{"All"}, "MessageAttributeNames": []string{"All"}}

func sendTyped(dataType, value string) obj {
	if strings.HasPrefix(dataType, "Binary") {
		return obj{"DataType": dataType, "BinaryValue": base64.StdEncoding.EncodeToString([]byte(value))}
	}
	return obj{"DataType": dataType, "StringValue": value}
}

func sendString(value string) obj { return sendTyped("String", value) }

func sendTrace(value string) obj {
	return obj{"MessageSystemAttributes": obj{"AWSTraceHeader": sendString(value)}}
}

func sendMD5(text string) string { return fmt.Sprintf("%x", md5.Sum([]byte(text))) }

// sendDigest computes the digest of attributes as the SDKs for Java, .NET and PHP do.
func sendDigest(attributes obj) string {
	var b []byte
	sized := func(s string) { b = append(binary.BigEndian.AppendUint32(b, uint32(len(s))), s...) }
	for _, name := range slices.Sorted(maps.Keys(attributes)) {
		a := attributes.obj(name)
		sized(name)
		sized(a.str("DataType"))
		if a.has("StringValue") {
			b = append(b, 1)
			sized(a.str("StringValue"))
		} else {
			raw, _ := base64.StdEncoding.DecodeString(a.str("BinaryValue"))
			b = append(b, 2)
			sized(string(raw))
		}
	}
	return sendMD5(string(b))
}

func sendEntry(id, body string, extra ...obj) obj {
	return objMerged(obj{"Id": id, "MessageBody": body}, extra...)
}

func (q *queue) sendBatch(entries ...obj) *response {
	q.c.Helper()
	return q.call("SendMessageBatch", obj{"Entries": append([]obj{}, entries...)})
}

// sendFails wants a message rejected with a code, both singly and as an entry of a batch.
func (q *queue) sendFails(code, body string, extra ...obj) {
	q.c.Helper()
	q.call("SendMessage", objMerged(obj{"MessageBody": body}, extra...)).fails(code)
	result := q.sendBatch(sendEntry("bad", body, extra...)).ok()
	q.c.equal(result.has("Successful"), false)
	q.c.equal(sendColumn(result.list("Failed"), "Code"), []string{code})
}

// sendColumn returns one member of each element of a list.
func sendColumn(list []obj, path ...string) (values []string) {
	for _, o := range list {
		values = append(values, o.str(path...))
	}
	return values
}

// sendStored returns the number of messages in the queue that are not deleted.
func (q *queue) sendStored() (n int64) {
	q.c.Helper()
	a := q.attributes()
	return a.num("ApproximateNumberOfMessages") + a.num("ApproximateNumberOfMessagesNotVisible") + a.num("ApproximateNumberOfMessagesDelayed")
}

// sendReceiveAll wants exactly n messages in the queue, and receives them with all attributes.
func (q *queue) sendReceiveAll(n int) []obj {
	q.c.Helper()
	q.c.equal(q.sendStored(), int64(n))
	return q.receiveN(n, sendEverything, receiveHidden)
}

// sendThroughDeath receives the only message of a queue whose visibility timeout is 0, lets it die, and receives it
// from dead. The policy comes second, because a receive that times out between nodes counts too.
func (q *queue) sendThroughDeath(dead *queue) []obj {
	q.c.Helper()
	first := q.receiveOne(sendEverything)
	q.set("RedrivePolicy", `{"maxReceiveCount":1,"deadLetterTargetArn":"`+dead.arn+`"}`).ok()
	q.c.eventually("the message to die", func() bool { return len(q.receive()) == 0 && dead.sendStored() == 1 })
	return []obj{first, dead.receiveOne(sendEverything)}
}

func TestSQS25SendMessageReturnsOnlyWhatApplies(t *testing.T) {
	each(t, func(c *conn) {
		q := c.newQueue()
		sent := q.send("hello")
		c.equal(sent, obj{"MessageId": sent.str("MessageId"), "MD5OfMessageBody": sendMD5("hello")})
		c.equal(q.send("x", obj{"MessageAttributes": obj{}, "MessageSystemAttributes": obj{}}).has("MD5OfMessageAttributes"), false)
		q.call("SendMessage", nil).fails("MissingParameter")
		c.call("SendMessage", obj{"MessageBody": "x"}).fails("MissingParameter")
		gone := c.queueNamed(c.name())
		gone.call("SendMessage", obj{"MessageBody": "x"}).fails("~NonExistentQueue")
		gone.sendBatch(sendEntry("a", "x")).fails("~NonExistentQueue")
	})
}

func TestSQS25SendNeedsTheGrantAndRecordsTheSender(t *testing.T) {
	eachSecured(t, func(c *conn) {
		q := c.newQueue()
		consumer, producer := c.newUser("consume:"+q.name), c.newUser("produce:"+q.name)
		q.via(consumer).call("SendMessage", obj{"MessageBody": "x"}).fails("AccessDenied")
		q.via(consumer).sendBatch(sendEntry("a", "x")).fails("AccessDenied")
		q.via(producer).send("x")
		q.via(producer).sendBatch(sendEntry("a", "x")).ok()
		for _, m := range q.receiveN(2, sendEverything) {
			c.equal(m.str("Attributes", "SenderId"), producer.user)
			c.equal(m.has("MessageAttributes"), false)
		}
	})
}

func TestSQS25ADelayChildTakesNoSends(t *testing.T) {
	each(t, func(c *conn) {
		parent, child := c.newTopic(), c.newTopic()
		c.native("POST /v1/topics/"+parent.name+"/children", `{"child":"`+child.name+`","delay_ms":1000}`).is(200)
		child.call("SendMessage", obj{"MessageBody": "x"}).fails("~UnsupportedOperation")
		child.sendBatch(sendEntry("a", "x")).fails("~UnsupportedOperation")
	})
}

func TestSQS28SendMessageBatchReturnsEachResult(t *testing.T) {
	each(t, func(c *conn) {
		q, attributes := c.newQueue(), obj{"k": sendString("x")}
		result := q.sendBatch(sendEntry("b", "one"), sendEntry("a", "two", obj{"MessageAttributes": attributes}, sendTrace("Root=1"))).ok()
		ids := sendColumn(result.list("Successful"), "MessageId")
		c.equal(result, obj{"Successful": []any{
			obj{"Id": "b", "MessageId": ids[0], "MD5OfMessageBody": sendMD5("one")},
			obj{"Id": "a", "MessageId": ids[1], "MD5OfMessageBody": sendMD5("two"), "MD5OfMessageAttributes": sendDigest(attributes),
				"MD5OfMessageSystemAttributes": sendDigest(obj{"AWSTraceHeader": sendString("Root=1")})},
		}})
		bodies := obj{}
		for _, m := range q.receiveN(2) {
			bodies[m.str("MessageId")] = m.str("Body")
		}
		c.equal(bodies, obj{ids[0]: "one", ids[1]: "two"})
	})
}

func TestSQS50ABodyIsTextAndComesBackByteForByte(t *testing.T) {
	each(t, func(c *conn) {
		q := c.newQueue()
		for _, body := range []string{" \t\r\n a\r ", `<a b="c">&amp;]]>'+%20\u0041`, "\x7f\u0085\u2028\ud7ff\ue000\ufffd\U00010000\U0010ffff", "\ufeff{ \"a\" : 1.0 }", `"x"`} {
			c.equal(q.send(body).str("MD5OfMessageBody"), sendMD5(body))
			m := q.receiveOne()
			c.equal([]string{m.str("Body"), m.str("MD5OfBody")}, []string{body, sendMD5(body)})
			q.delete(m)
		}
		for _, body := range []string{"\x00", "a\x08", "\x0b", "\x1f", "\ufffe", "\uffff", "\xff", "\xc0\x80", "a\xe2\x82", "\xed\xa0\x80"} {
			q.sendFails("InvalidMessageContents", body)
		}
		q.sendFails("MissingParameter", "")
		if c.protocol == protoJSON {
			for _, escaped := range []string{`"\ud800"`, `"\udc00\ud800"`, `"\ud83dx"`} {
				q.sendFails("InvalidMessageContents", "", obj{"MessageBody": json.RawMessage(escaped)})
			}
		}
		c.equal(q.sendStored(), int64(0))
	})
}

func TestSQS51SizeCountsNamesTypesAndValues(t *testing.T) {
	each(t, func(c *conn) {
		q := c.newQueue("MaximumMessageSize", "1024")
		attributes := obj{"MessageAttributes": obj{"é": sendTyped("Binary.x", "\x00\x01\x02"), "n": sendTyped("Number", "12")}}
		room := 1024 - len("éBinary.x...nNumber12")
		q.send(strings.Repeat("é", 512))
		q.sendFails("InvalidParameterValue", strings.Repeat("é", 512)+"x")
		q.send(strings.Repeat("x", room), attributes, sendTrace(strings.Repeat("t", 2000)))
		q.sendFails("InvalidParameterValue", strings.Repeat("x", room+1), attributes)
		c.equal(q.sendStored(), int64(2))
	})
}

// The largest message has every part at its bound, and must also fit when it is delayed and when it dies.
func TestSQS51TheLargestMessageSurvivesDelayAndDeath(t *testing.T) {
	eachSecured(t, func(c *conn) {
		attributes, room := obj{}, sendBytesMax
		for i := range 10 {
			name, dataType, value := strings.Repeat("ḁ", 255)+fmt.Sprint(i), "Binary."+strings.Repeat("\U00010000", 249), strings.Repeat("\xff", 20_000)
			attributes[name], room = sendTyped(dataType, value), room-len(name+dataType+value)
		}
		body, trace, token := strings.Repeat("x", room), strings.Repeat("t", 8<<10), strings.Repeat("g", 128)
		extra := objMerged(sendFIFO(token, token), obj{"MessageAttributes": attributes}, sendTrace(trace))
		q := c.newFIFO("DeduplicationScope", "messageGroup", "DelaySeconds", "1", "VisibilityTimeout", "0")
		q.call("SendMessage", objMerged(obj{"MessageBody": body + "x"}, extra)).fails("InvalidParameterValue")
		sent := q.send(body, extra)
		c.equal(sent.str("MD5OfMessageAttributes"), sendDigest(attributes))
		c.equal(sendColumn(q.sendBatch(sendEntry("again", body, extra)).ok().list("Successful"), "MessageId"), []string{sent.str("MessageId")})
		for _, m := range q.sendThroughDeath(c.newFIFO("VisibilityTimeout", "0")) {
			c.equal([]string{m.str("MessageId"), m.str("Body"), m.str("Attributes", "AWSTraceHeader")}, []string{sent.str("MessageId"), body, trace})
			c.equal(m.obj("MessageAttributes"), attributes)
		}
	})
}

// Escaping makes this body three times as long in Query, and six times in JSON.
func TestSQS51AFullBodyOfEscapedCharacters(t *testing.T) {
	each(t, func(c *conn) {
		q, body := c.newQueue("VisibilityTimeout", "0"), strings.Repeat("\r", sendBytesMax)
		q.call("SendMessage", obj{"MessageBody": body + "x"}).fails("InvalidParameterValue")
		c.equal(q.send(body, sendTrace("Root=1")).str("MD5OfMessageBody"), sendMD5(body))
		c.equal(q.receiveOne().str("Body"), body)
	})
}

func TestSQS52AttributesAreKeptAsSent(t *testing.T) {
	each(t, func(c *conn) {
		q := c.newQueue()
		attributes := obj{
			"a": sendString(" <\r\n> "), "A": sendTyped("String.ü x", "\U0001f600"), "Äé_-.0": sendTyped("Binary", "\x00\xff"),
			"awsx.amazon.y": sendTyped("Binary.png", "text"), strings.Repeat("n", 256): sendTyped("String."+strings.Repeat("é", 249), "x"),
			"n1": sendTyped("Number", "+001.500"), "n2": sendTyped("Number.float", "-1E-7"), "n3": sendTyped("Number", ".5"),
			"traceparent": sendString("x"), "AWSTraceHeader": sendString("not the system's"),
		}
		c.equal(q.send("x", obj{"MessageAttributes": attributes}).str("MD5OfMessageAttributes"), sendDigest(attributes))
		m := q.receiveOne(sendEverything)
		c.equal(m.obj("MessageAttributes"), attributes)
		c.equal(m.has("Attributes", "AWSTraceHeader"), false)

		attributes["eleventh"] = sendString("x")
		q.sendFails("InvalidParameterValue", "x", obj{"MessageAttributes": attributes})
		lists := objMerged(sendString("x"), obj{"StringListValues": []string{"y"}, "BinaryListValues": []string{}})
		c.equal(q.send("x", obj{"MessageAttributes": obj{"k": lists}}).str("MD5OfMessageAttributes"), sendDigest(obj{"k": sendString("x")}))
	})
}

func TestSQS52BadAttributesAreRejected(t *testing.T) {
	each(t, func(c *conn) {
		q := c.newQueue()
		for _, name := range []string{"", strings.Repeat("n", 257), ".a", "a.", "a..b", "aws.a", "AWS.a", "aMaZoN.a", "a b", "a*", "×", "я", "\xff", "\x00"} {
			q.sendFails("InvalidParameterValue", "x", obj{"MessageAttributes": obj{name: sendString("x")}})
		}
		for _, value := range []obj{
			{"StringValue": "x"}, {"DataType": "String"}, sendTyped("string", "x"), sendTyped("Stringy", "x"), sendTyped("String.\x01", "x"),
			sendTyped("String."+strings.Repeat("x", 250), "x"), sendString(""), sendString("\x00"), sendString("\xff"), sendTyped("Binary", ""),
			{"DataType": "Binary", "StringValue": "x"}, {"DataType": "String", "BinaryValue": "eA=="},
			{"DataType": "String", "StringValue": "x", "BinaryValue": "eA=="}, {"DataType": "Binary", "StringValue": "x", "BinaryValue": "eA=="},
			sendTyped("Number", "x"), sendTyped("Number.int", "1 "), sendTyped("Number", "1\n"), sendTyped("Number", "."), sendTyped("Number", "1e"),
			sendTyped("Number", "NaN"), sendTyped("Number", "0x10"),
		} {
			q.sendFails("InvalidParameterValue", "x", obj{"MessageAttributes": obj{"k": value}})
		}
		c.equal(q.sendStored(), int64(0))
	})
}

func TestSQS53DigestsOfTheSpecification(t *testing.T) {
	each(t, func(c *conn) {
		q := c.newQueue()
		for want, attributes := range map[string]obj{
			"a45daa70926828a2f0a1db3418e6feb4": {"k": sendString("x")},
			"235c5c510d26fb653d073faed50ae77c": {"timestamp": sendTyped("Number", "1493147359900")},
		} {
			c.equal(q.send("x", obj{"MessageAttributes": attributes}).str("MD5OfMessageAttributes"), want)
			m := q.receiveOne(sendEverything)
			c.equal(m.str("MD5OfMessageAttributes"), want)
			q.delete(m)
		}
	})
}

func TestSQS54TraceHeader(t *testing.T) {
	each(t, func(c *conn) {
		q := c.newQueue()
		for _, tc := range []struct{ attribute, header, want string }{
			{"Root=own", "", "Root=own"}, {"Root=own", "Root=http", "Root=own"}, {"", "Root=http", "Root=http"},
			{"", "Root=\xff", ""}, {"", strings.Repeat("t", 8<<10), strings.Repeat("t", 8<<10)}, {"", strings.Repeat("t", 8<<10+1), ""},
		} {
			extra, digest := obj{}, ""
			if tc.attribute != "" {
				extra, digest = sendTrace(tc.attribute), sendDigest(obj{"AWSTraceHeader": sendString(tc.attribute)})
			}
			header := func(r *request) { r.header.Set("X-Amzn-Trace-Id", tc.header) }
			c.equal(q.call("SendMessage", objMerged(obj{"MessageBody": "x"}, extra), header).ok().str("MD5OfMessageSystemAttributes"), digest)
			q.call("SendMessageBatch", obj{"Entries": []obj{sendEntry("a", "x", extra)}}, header).ok()
			for _, m := range q.receiveN(2, sendEverything) {
				c.equal(m.str("Attributes", "AWSTraceHeader"), tc.want)
				c.equal(m.has("MessageAttributes"), false)
				q.delete(m)
			}
		}
		for _, system := range []obj{
			{"SenderId": sendString("x")}, {"AWSTraceHeader": sendTyped("Number", "1")}, {"AWSTraceHeader": sendString("")},
			{"AWSTraceHeader": sendString("\x00")}, {"AWSTraceHeader": sendString(strings.Repeat("t", 8<<10+1))},
		} {
			q.sendFails("InvalidParameterValue", "x", obj{"MessageSystemAttributes": system})
		}
	})
}

func TestSQS55MessageIDIsTheSameAtEveryReceive(t *testing.T) {
	uuid := regexp.MustCompile(`^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$`)
	each(t, func(c *conn) {
		q := c.newQueue("VisibilityTimeout", "0")
		id := q.send("x").str("MessageId")
		c.equal(uuid.MatchString(id), true)
		c.equal([]string{q.receiveOne().str("MessageId"), q.receiveOne().str("MessageId")}, []string{id, id})
		c.equal(q.send("x").str("MessageId") == id, false)
	})
}

func TestSQS56DelayReplacesThatOfTheQueue(t *testing.T) {
	each(t, func(c *conn) {
		q := c.newQueue("DelaySeconds", "900")
		for _, seconds := range []int{-1, 901} {
			q.sendFails("InvalidParameterValue", "x", obj{"DelaySeconds": seconds})
		}
		q.send("the queue's")
		q.send("longest", obj{"DelaySeconds": 900})
		q.send("at once", obj{"DelaySeconds": 0})
		now := q.receiveOne()
		c.equal(now.str("Body"), "at once")
		q.delete(now)
		began := time.Now()
		q.sendBatch(sendEntry("a", "soon", obj{"DelaySeconds": 1})).ok()
		c.equal(q.receiveOne().str("Body"), "soon")
		c.equal(time.Since(began) >= time.Second, true)
		c.equal(q.attributes().num("ApproximateNumberOfMessagesDelayed"), int64(2))
	})
}

func TestSQS57GroupAndDeduplicationID(t *testing.T) {
	each(t, func(c *conn) {
		fifo, standard := c.newFIFO(), c.newQueue()
		for _, bad := range []string{"", "a b", "é", "\x7f", strings.Repeat("x", 129)} {
			fifo.sendFails("InvalidParameterValue", "x", sendFIFO(bad, "d"))
			fifo.sendFails("InvalidParameterValue", "x", sendFIFO("g", bad))
			standard.sendFails("InvalidParameterValue", "x", obj{"MessageGroupId": bad})
		}
		group, id := `!"<&>\~`, strings.Repeat("~", 128)
		fifo.send("x", sendFIFO(group, id))
		a := fifo.receiveOne(sendEverything).obj("Attributes")
		c.equal([]string{a.str("MessageGroupId"), a.str("MessageDeduplicationId")}, []string{group, id})

		// On a standard queue a group blocks nothing: the second message comes while the first is in flight.
		standard.sendFails("InvalidParameterValue", "x", sendFIFO("g", "d"))
		for _, body := range []string{"first", "second"} {
			c.equal(standard.send(body, obj{"MessageGroupId": "tenant"}).has("SequenceNumber"), false)
			m := standard.receiveOne(sendEverything)
			c.equal([]string{m.str("Body"), m.str("Attributes", "MessageGroupId")}, []string{body, "tenant"})
			standard.call("ChangeMessageVisibility", obj{"ReceiptHandle": m.str("ReceiptHandle"), "VisibilityTimeout": 900}).ok()
		}
	})
}

func TestSQS58ABatchIsRejectedAsAWhole(t *testing.T) {
	each(t, func(c *conn) {
		q, fifo, good := c.newQueue(), c.newFIFO(), sendEntry("good", "x")
		q.sendBatch().fails("~EmptyBatchRequest")
		var entries []obj
		for i := range 11 {
			entries = append(entries, sendEntry(fmt.Sprintf("%s_-%02d", strings.Repeat("A", 76), i), "x"))
		}
		q.sendBatch(entries...).fails("~TooManyEntriesInBatchRequest")
		for _, id := range []string{"", "a.b", "a b", "é", strings.Repeat("a", 81)} {
			q.sendBatch(good, sendEntry(id, "x")).fails("~InvalidBatchEntryId")
		}
		q.sendBatch(good, obj{"MessageBody": "x"}).fails("~InvalidBatchEntryId")
		q.sendBatch(good, sendEntry("other", "x"), good).fails("~BatchEntryIdsNotDistinct")
		rest := sendEntry("rest", strings.Repeat("x", sendBytesMax-len("xkStringv")), obj{"MessageAttributes": obj{"k": sendString("v")}}, sendTrace("free"))
		q.sendBatch(sendEntry("two", "xx"), rest).fails("~BatchRequestTooLong")
		first := sendEntry("first", "x", sendFIFO("g", "1"))
		fifo.sendBatch(first, sendEntry("b", "x", obj{"MessageGroupId": "g"})).fails("InvalidParameterValue")
		fifo.sendBatch(first, sendEntry("b", "x", obj{"MessageDeduplicationId": "2"})).fails("InvalidParameterValue")
		c.equal(q.sendStored()+fifo.sendStored(), int64(0))

		c.equal(len(q.sendBatch(entries[:10]...).ok().list("Successful")), 10)
		c.equal(len(q.sendBatch(good, rest, sendEntry("Good", "")).ok().list("Successful")), 2)
	})
}

func TestSQS58OtherFaultsFailTheirEntryAlone(t *testing.T) {
	each(t, func(c *conn) {
		q := c.newQueue("MaximumMessageSize", "1024")
		result := q.sendBatch(
			sendEntry("control", "\x01"), sendEntry("a", "one"), obj{"Id": "none"}, sendEntry("large", strings.Repeat("x", 1025)),
			sendEntry("b", "two"), sendEntry("name", "x", obj{"MessageAttributes": obj{"<\x00\xff>": sendString("x")}}),
		).ok()
		failed := result.list("Failed")
		c.equal(sendColumn(result.list("Successful"), "Id"), []string{"a", "b"})
		c.equal(sendColumn(failed, "Id"), []string{"control", "none", "large", "name"})
		c.equal(sendColumn(failed, "Code"), []string{"InvalidMessageContents", "MissingParameter", "InvalidParameterValue", "InvalidParameterValue"})
		for _, f := range failed {
			c.equal([]any{f["SenderFault"], f.str("Message") != ""}, []any{true, true})
		}
		c.equal(q.sendStored(), int64(2))
	})
}

func TestSQS107AShortPollFindsWhatWasJustSent(t *testing.T) {
	each(t, func(c *conn) {
		q := c.newQueue("VisibilityTimeout", "0")
		for i := range 10 {
			body := fmt.Sprint(i)
			if i%2 == 0 {
				q.send(body)
			} else {
				q.sendBatch(sendEntry("a", body)).ok()
			}
			got := q.receive()
			if len(got) == 0 && c.server.hadSlowLeader() {
				got = q.receiveN(1)
			}
			c.equal(sendColumn(got, "Body"), []string{body})
			q.delete(got[0])
		}
	})
}
