package sqs

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

func queuesRedriveTo(target *queue, count int) string {
	return fmt.Sprintf(`{"deadLetterTargetArn":"%s","maxReceiveCount":%d}`, target.arn, count)
}

// depths returns the numbers of ready, in-flight and delayed messages.
func (q *queue) depths() [3]int64 {
	q.c.Helper()
	const name = "ApproximateNumberOfMessages"
	a := q.attributes(name, name+"NotVisible", name+"Delayed")
	q.c.equal(len(a), 3)
	return [3]int64{a.num(name), a.num(name + "NotVisible"), a.num(name + "Delayed")}
}

func TestSQS23SQS43SQS45AttributesOfANewQueue(t *testing.T) {
	each(t, func(c *conn) {
		before := time.Now().Unix()
		q := c.newQueue()
		all := q.attributes()
		if at := all.num("CreatedTimestamp"); at < before || at > time.Now().Unix() {
			c.Errorf("CreatedTimestamp %d, want %d or a little more", at, before)
		}
		c.equal(all, obj{
			"QueueArn": q.arn, "CreatedTimestamp": all.str("CreatedTimestamp"), "LastModifiedTimestamp": all.str("CreatedTimestamp"),
			"ApproximateNumberOfMessages": "0", "ApproximateNumberOfMessagesNotVisible": "0", "ApproximateNumberOfMessagesDelayed": "0",
			"VisibilityTimeout": "30", "DelaySeconds": "0", "ReceiveMessageWaitTimeSeconds": "0", "MessageRetentionPeriod": "345600",
			"MaximumMessageSize": "1048576", "SqsManagedSseEnabled": "true",
		})
		for name, value := range all {
			c.equal(q.attributes(name), obj{name: value})
		}
		c.equal(q.attributes("QueueArn", "All"), all)
		c.equal(q.call("GetQueueAttributes", nil).ok(), obj{})
		c.equal(q.call("GetQueueAttributes", obj{"AttributeNames": []string{"RedrivePolicy", "RedriveAllowPolicy", "Policy"}}).ok(), obj{})
		q.call("GetQueueAttributes", obj{"AttributeNames": []string{"All", "queuearn"}}).fails("InvalidAttributeName")
		q.call("SetQueueAttributes", nil).fails("MissingParameter")
	})
}

func TestSQS43SQS46RangesOfAttributes(t *testing.T) {
	each(t, func(c *conn) {
		q := c.newQueue()
		for name, bounds := range map[string][2]int{
			"VisibilityTimeout": {0, 43_200}, "DelaySeconds": {0, 900}, "ReceiveMessageWaitTimeSeconds": {0, 20},
			"MessageRetentionPeriod": {60, 1_209_600}, "MaximumMessageSize": {1024, 1 << 20}, "KmsDataKeyReusePeriodSeconds": {60, 86_400},
		} {
			for _, n := range []int{bounds[1], bounds[0]} {
				c.equal(q.set(name, fmt.Sprint(n)).ok(), obj{})
				c.equal(q.attributes(name), obj{name: fmt.Sprint(n)})
			}
			for _, bad := range []any{bounds[0] - 1, bounds[1] + 1, "", "1.5", "many", "99999999999999999999"} {
				q.set(name, fmt.Sprint(bad)).fails("InvalidAttributeValue").mentions(name)
			}
		}
	})
}

func TestSQS43SQS121ASetIsAllOrNothing(t *testing.T) {
	each(t, func(c *conn) {
		q := c.newQueue()
		before := q.attributes()
		for _, bad := range [][3]string{
			{"KmsDataKeyReusePeriodSeconds", "1", "InvalidAttributeValue"}, {"Colour", "red", "InvalidAttributeName"}, {"All", "1", "InvalidAttributeName"},
			{"QueueArn", q.arn, "InvalidAttributeName"}, {"ApproximateNumberOfMessages", "0", "InvalidAttributeName"},
			{"RedrivePolicy", queuesRedriveTo(c.queueNamed(c.name()), 1), "InvalidParameterValue"},
		} {
			q.set("VisibilityTimeout", "5", "MaximumMessageSize", "2048", bad[0], bad[1]).fails(bad[2])
		}
		c.equal(q.attributes(), before)
	})
}

func TestSQS44AttributesOfFIFOQueues(t *testing.T) {
	each(t, func(c *conn) {
		defaults := obj{"FifoQueue": "true", "ContentBasedDeduplication": "false", "DeduplicationScope": "queue", "FifoThroughputLimit": "perQueue"}
		q, standard := c.newFIFO(), c.newQueue()
		all := q.attributes()
		for name, value := range defaults {
			c.equal(all[name], value)
			q.set(name, "other").fails("InvalidAttributeValue")
			standard.set(name, value.(string)).fails("InvalidAttributeName")
			standard.call("GetQueueAttributes", obj{"AttributeNames": []string{name}}).fails("InvalidAttributeName")
		}
		c.queueNamed(c.name()).create("FifoQueue", "false").fails("InvalidAttributeName")
		q.set("FifoQueue", "false").fails("InvalidAttributeValue")
		q.set("FifoThroughputLimit", "perMessageGroupId").fails("InvalidAttributeValue")
		q.set("FifoQueue", "TRUE", "ContentBasedDeduplication", "True", "DeduplicationScope", "messageGroup", "FifoThroughputLimit", "perMessageGroupId").ok()
		c.equal(q.attributes("ContentBasedDeduplication", "DeduplicationScope", "FifoThroughputLimit"),
			obj{"ContentBasedDeduplication": "true", "DeduplicationScope": "messageGroup", "FifoThroughputLimit": "perMessageGroupId"})
		q.set("DeduplicationScope", "queue").fails("InvalidAttributeValue")
		q.set("DeduplicationScope", "queue", "FifoThroughputLimit", "perQueue").ok()
		c.newFIFO("DeduplicationScope", "messageGroup").set("DeduplicationScope", "queue").fails("InvalidAttributeValue").mentions("partitions") // SQS-115
	})
}

func TestSQS45MessagesBehindTheHeadOfTheirGroupAreReady(t *testing.T) {
	each(t, func(c *conn) {
		q := c.newFIFO("ContentBasedDeduplication", "true", "VisibilityTimeout", "3600")
		for _, body := range []string{"a", "b", "c"} {
			q.send(body, obj{"MessageGroupId": "g"})
		}
		c.equal(q.depths(), [3]int64{3, 0, 0})
		first := q.receiveOne()
		c.equal(q.depths(), [3]int64{2, 1, 0})
		q.delete(first)
		c.equal(q.depths(), [3]int64{2, 0, 0})
	})
}

func TestSQS45ASetMovesLastModifiedTimestamp(t *testing.T) {
	each(t, func(c *conn) {
		q := c.newQueue()
		created := q.attributes().num("CreatedTimestamp")
		c.eventually("the next second", func() bool { return time.Now().Unix() > created })
		q.call("TagQueue", obj{"Tags": obj{"a": "b"}}).ok()
		c.equal(q.attributes().num("LastModifiedTimestamp"), created)
		q.set("DelaySeconds", "1").ok()
		after := q.attributes()
		c.equal(after.num("CreatedTimestamp"), created)
		c.equal(after.num("LastModifiedTimestamp") > created, true)
	})
}

func TestSQS46EncryptionAttributesAreKept(t *testing.T) {
	each(t, func(c *conn) {
		const key, reuse, managed = "KmsMasterKeyId", "KmsDataKeyReusePeriodSeconds", "SqsManagedSseEnabled"
		q := c.newQueue()
		for _, step := range []struct {
			name, value string
			want        obj
		}{
			{reuse, "300", obj{managed: "true"}},
			{key, "alias/a", obj{key: "alias/a", reuse: "300", managed: "false"}},
			{key, "", obj{managed: "false"}},
			{reuse, "60", obj{reuse: "60", managed: "false"}},
			{key, "alias/b", obj{key: "alias/b", reuse: "60", managed: "false"}},
			{managed, "True", obj{reuse: "60", managed: "true"}},
		} {
			q.set(step.name, step.value).ok()
			c.equal(q.attributes(key, reuse, managed), step.want)
		}
		q.set(managed, "yes").fails("InvalidAttributeValue")
	})
}

func TestSQS32SQS46PermissionsEditThePolicy(t *testing.T) {
	each(t, func(c *conn) {
		q := c.newQueue()
		add := func(label string, accounts, actions []string) *response {
			return q.call("AddPermission", obj{"Label": label, "AWSAccountIds": accounts, "Actions": actions})
		}
		policy := func() string { return q.attributes("Policy").str("Policy") }
		account, send := []string{"111111111111"}, []string{"SendMessage"}
		start := `{"Version":"2008-10-17","Id":"` + q.arn + `/SQSDefaultPolicy","Statement":[`
		one := `{"Sid":"one","Effect":"Allow","Principal":{"AWS":"arn:aws:iam::111111111111:root"},"Action":"SQS:SendMessage","Resource":"` + q.arn + `"}`
		two := `{"Sid":"two","Effect":"Allow","Principal":{"AWS":["arn:aws:iam::111111111111:root","arn:aws:iam::222222222222:root"]},` +
			`"Action":["SQS:SendMessage","SQS:*"],"Resource":"` + q.arn + `"}`

		c.equal(add("one", account, send).ok(), obj{})
		add("two", append(account, "222222222222"), append(send, "*")).ok()
		c.equal(policy(), start+one+","+two+"]}")
		add("one", account, send).fails("InvalidParameterValue")
		add("no spaces", account, send).fails("InvalidParameterValue")
		add("", account, send).fails("MissingParameter")
		add("three", []string{}, send).fails("MissingParameter")
		add("three", account, []string{}).fails("MissingParameter")
		q.call("RemovePermission", obj{"Label": "one"}).ok()
		q.call("RemovePermission", obj{"Label": "one"}).fails("InvalidParameterValue")
		c.equal(policy(), start+two+"]}")
		q.call("RemovePermission", obj{"Label": "two"}).ok()
		c.equal(q.attributes().has("Policy"), false)

		own := "{\r\n \"Version\": \"2012-10-17\", \"Statement\": {\"Effect\":\"Deny\",\"Note\":\"<&>\"}}"
		q.set("Policy", own).ok()
		c.equal(policy(), own)
		add("one", account, send).ok()
		c.equal(policy(), `{"Version":"2012-10-17","Statement":[{"Effect":"Deny","Note":"<&>"},`+one+"]}")
		q.set("Policy", "no JSON").fails("InvalidAttributeValue")
		q.set("Policy", "").ok()
		c.equal(q.attributes().has("Policy"), false)
	})
}

func TestSQS29SQS47Tags(t *testing.T) {
	each(t, func(c *conn) {
		q := c.newQueue()
		tag := func(tags obj) *response { return q.call("TagQueue", obj{"Tags": tags}) }
		tags := func() obj { return q.call("ListQueueTags", nil).ok().obj("Tags") }
		c.equal(q.call("ListQueueTags", nil).ok(), obj{})
		key, value := strings.Repeat("é", 128), strings.Repeat("😀", 256)
		c.equal(tag(obj{"a": "1", "A": "", key: value}).ok(), obj{})
		tag(obj{"a": "<&\r>", "Policy": "x"}).ok()
		c.equal(tags(), obj{"a": "<&\r>", "A": "", key: value, "Policy": "x"})
		for _, bad := range []obj{{"": "x"}, {key + "x": ""}, {"b": value + "x"}, {"b": "\x00"}} {
			tag(objMerged(bad, obj{"good": "x"})).fails("InvalidParameterValue")
		}
		c.equal(q.call("UntagQueue", obj{"TagKeys": []string{"a", key, "Policy", "absent"}}).ok(), obj{})
		c.equal(tags(), obj{"A": ""})
		q.call("TagQueue", nil).fails("MissingParameter")
		q.call("UntagQueue", nil).fails("MissingParameter")

		many := obj{}
		for i := range 50 {
			many[fmt.Sprint(i)] = ""
		}
		tag(many).fails("InvalidParameterValue")
		q.call("UntagQueue", obj{"TagKeys": []string{"A"}}).ok()
		tag(many).ok()
		tag(obj{"0": "overwritten"}).ok()
		c.equal(len(tags()), 50)
	})
}

func TestSQS121ConcurrentChangesLoseNoUpdate(t *testing.T) {
	each(t, func(c *conn) {
		q, want := c.newQueue(), obj{}
		const calls = 24
		responses := c.atOnce(calls, func(i int, c *conn) *response {
			label := fmt.Sprint("n", i)
			in := obj{"QueueUrl": q.url, "Tags": obj{label: ""}, "Label": label, "AWSAccountIds": []string{"1"}, "Actions": []string{"*"}}
			return c.attempt([]string{"TagQueue", "AddPermission"}[i/(calls/2)], in)
		})
		policy := q.attributes("Policy").str("Policy")
		for i, r := range responses {
			if i < calls/2 {
				r.ok()
				want[fmt.Sprint("n", i)] = ""
			} else if n := strings.Count(policy, fmt.Sprintf(`"Sid":"n%d"`, i)); n != 1 {
				c.Errorf("statement %d is %d times in %s, after %s", i, n, policy, r.body)
			}
		}
		c.equal(q.call("ListQueueTags", nil).ok().obj("Tags"), want)
	})
}

func TestSQS76RedrivePolicy(t *testing.T) {
	each(t, func(c *conn) {
		dead := c.newQueue()
		q := c.newQueue("RedrivePolicy", `{"maxReceiveCount": "1000", "deadLetterTargetArn": "`+dead.arn+`"}`)
		policy := func() string { return q.attributes("RedrivePolicy").str("RedrivePolicy") }
		c.equal(policy(), queuesRedriveTo(dead, 1000))
		topic := q.topic()
		c.equal([]any{topic.str("dead_letter_topic"), topic.num("max_deliveries")}, []any{dead.name, int64(1000)})
		for _, bad := range []string{
			"no JSON", "{}", "null", `{"maxReceiveCount":1}`, `{"deadLetterTargetArn":"` + dead.arn + `"}`, queuesRedriveTo(dead, 0), queuesRedriveTo(dead, 1001),
			queuesRedriveTo(c.queueNamed(q.name+".dead"), 1), queuesRedriveTo(c.newFIFO(), 1),
		} {
			q.set("RedrivePolicy", bad).fails("InvalidParameterValue")
		}
		c.queueNamed(c.name()+".fifo").create("FifoQueue", "true", "RedrivePolicy", queuesRedriveTo(dead, 1)).fails("InvalidParameterValue")

		elsewhere := queuesRedriveTo(&queue{arn: "arn:aws:sqs:eu-west-1:123456789012:" + dead.name}, 1)
		q.set("RedrivePolicy", elsewhere).ok()
		c.equal(policy(), elsewhere)
		other := c.newQueue()
		c.native("PATCH /v1/topics/"+q.name, `{"dead_letter_topic":"`+other.name+`"}`).is(200)
		c.equal(policy(), queuesRedriveTo(other, 1))
		q.set("RedrivePolicy", "").ok()
		c.equal(q.attributes().has("RedrivePolicy"), false)
		c.equal(q.topic().has("dead_letter_topic"), false)
	})
}

func TestSQS78RedriveAllowPolicy(t *testing.T) {
	each(t, func(c *conn) {
		const denyAll = `{"redrivePermission": "denyAll"}`
		dead, q, other := c.newQueue("RedriveAllowPolicy", denyAll), c.newQueue(), c.newQueue()
		byQueue := func(n int) string {
			return `{"redrivePermission":"byQueue","sourceQueueArns":[` + strings.Repeat(`"arn:x",`, n-1) + `"` + q.arn + `"]}`
		}
		redrive := []string{"RedrivePolicy", queuesRedriveTo(dead, 1)}
		c.equal(dead.attributes("RedriveAllowPolicy"), obj{"RedriveAllowPolicy": denyAll})
		q.set(redrive...).fails("InvalidParameterValue").mentions("RedriveAllowPolicy")
		c.queueNamed(c.name()).create(redrive...).fails("InvalidParameterValue")
		dead.set("RedriveAllowPolicy", byQueue(10)).ok()
		q.set(redrive...).ok()
		other.set(redrive...).fails("InvalidParameterValue")
		for _, bad := range []string{"no JSON", "{}", `{"redrivePermission":"some"}`, byQueue(11), strings.Replace(byQueue(1), "byQueue", "allowAll", 1)} {
			dead.set("RedriveAllowPolicy", bad).fails("InvalidParameterValue")
		}
		for _, open := range []string{`{"redrivePermission":"allowAll"}`, ""} {
			dead.set("RedriveAllowPolicy", open).ok()
			other.set(redrive...).ok()
			c.equal(dead.attributes().has("RedriveAllowPolicy"), open != "")
		}
	})
}

func TestSQS121ANativeTopicIsShownAtTheNearestBounds(t *testing.T) {
	each(t, func(c *conn) {
		names := []string{"VisibilityTimeout", "DelaySeconds", "MessageRetentionPeriod"}
		q := c.newTopic(`"visibility_timeout_ms":86400000`, `"delay_ms":3600000`, `"retention_ms":0`)
		c.equal(q.attributes(names...), obj{"VisibilityTimeout": "43200", "DelaySeconds": "900", "MessageRetentionPeriod": "1209600"})
		q.create("VisibilityTimeout", "43200").ok()
		q.set("ReceiveMessageWaitTimeSeconds", "5").ok()
		topic := q.topic()
		c.equal([]int64{topic.num("visibility_timeout_ms"), topic.num("retention_ms")}, []int64{86_400_000, 0})
		c.equal(topic.has("labels"), false)

		c.native("PATCH /v1/topics/"+q.name, `{"visibility_timeout_ms":2500,"delay_ms":0,"retention_ms":7200000}`).is(200)
		c.equal(q.attributes(append(names, "ReceiveMessageWaitTimeSeconds")...),
			obj{"VisibilityTimeout": "2", "DelaySeconds": "0", "MessageRetentionPeriod": "7200", "ReceiveMessageWaitTimeSeconds": "5"})
		c.equal(c.newTopic(`"ordering":"key"`).attributes("FifoQueue", "DeduplicationScope"), obj{"FifoQueue": "true", "DeduplicationScope": "messageGroup"})
	})
}
