package sqs

import (
	"fmt"
	"runtime"
	"strings"
	"sync"
	"testing"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/storage/disk"
	"github.com/narad-mq/narad/internal/storage/identity"
	"github.com/narad-mq/narad/internal/testing/testutil"
)

// create calls CreateQueue with attribute names and values.
func (q *queue) create(attributes ...string) *response {
	q.c.Helper()
	q.c.Cleanup(q.drop)
	in := obj{"QueueName": q.name}
	if len(attributes) > 0 {
		in["Attributes"] = objOfPairs(attributes)
	}
	return q.c.call("CreateQueue", in)
}

// topic describes the queue through the native API.
func (q *queue) topic() obj {
	q.c.Helper()
	return q.c.native("GET /v1/topics/"+q.name, "").is(200).json()
}

// atOnce runs n calls concurrently, spread over the server's nodes. A call that an election interrupts is
// repeated, as an SDK would.
func (c *conn) atOnce(n int, call func(i int, c *conn) *response) []*response {
	responses := make([]*response, n)
	var calls sync.WaitGroup
	for i := range n {
		calls.Go(func() { responses[i] = call(i, c.on(c.server.nodes[i%len(c.server.nodes)])) })
	}
	calls.Wait()
	for i := range responses {
		if responses[i] == nil {
			c.FailNow()
		}
		for tries := 0; responses[i].status == 503 && tries < 10; tries++ {
			responses[i] = call(i, c)
		}
	}
	return responses
}

// attempt is call for a goroutine. It returns nil if the check has failed.
func (c *conn) attempt(action string, in obj) *response {
	r, err := c.try(c.Context(), c.request(action, in))
	if err != nil {
		c.Error(err)
		return nil
	}
	return r
}

func TestSQS20SQS21CreateAQueueAndFindItsURL(t *testing.T) {
	each(t, func(c *conn) {
		q := c.queueNamed(c.name())
		c.Cleanup(q.drop)
		find := obj{"QueueName": q.name, "QueueOwnerAWSAccountId": "123456789012"}
		c.call("GetQueueUrl", find).fails("~NonExistentQueue")
		created := c.call("CreateQueue", obj{"QueueName": q.name, "Attributes": obj{"DelaySeconds": "3"}, "tags": obj{"team": "a"}}).ok()
		c.equal(created, obj{"QueueUrl": q.url})
		c.equal(c.call("GetQueueUrl", find).ok(), created)
		c.equal(q.attributes("DelaySeconds"), obj{"DelaySeconds": "3"})
		c.equal(q.call("ListQueueTags", nil).ok(), obj{"Tags": obj{"team": "a"}})
		c.call("CreateQueue", obj{}).fails("MissingParameter")
		c.call("GetQueueUrl", obj{}).fails("MissingParameter")
	})
}

func TestSQS20ARejectedCreateLeavesNoQueue(t *testing.T) {
	each(t, func(c *conn) {
		q := c.queueNamed(c.name())
		q.create("DelaySeconds", "901").fails("InvalidAttributeValue")
		q.create("Colour", "red").fails("InvalidAttributeName")
		q.create("RedrivePolicy", queuesRedriveTo(c.queueNamed(q.name+".dead"), 1)).fails("InvalidParameterValue")
		c.call("CreateQueue", obj{"QueueName": q.name, "tags": obj{"": "x"}}).fails("InvalidParameterValue")
		c.equal(c.call("ListQueues", obj{"QueueNamePrefix": q.name}).ok(), obj{})
	})
}

func TestSQS20TooFewMembersForTheDefaultReplicas(t *testing.T) {
	eachOn(t, setup{name: "two replicas", env: []string{"NARAD_TOPIC_DEFAULT_REPLICAS=2"}, single: true}, func(c *conn) {
		c.queueNamed(c.name()).create().fails("ServiceUnavailable").mentions("topic.default_replicas")
	})
}

func TestSQS22ListQueuesInPages(t *testing.T) {
	each(t, func(c *conn) {
		prefix := c.name()
		var urls []string
		for _, suffix := range []string{"", "-B", "-a", "0"} {
			urls = append(urls, c.createQueue(prefix+suffix, nil).url)
		}
		list := func(in obj) *response { return c.call("ListQueues", objMerged(obj{"QueueNamePrefix": prefix}, in)) }
		all := list(nil).ok()
		c.equal(all.strs("QueueUrls"), urls)
		c.equal(all.has("NextToken"), false)
		c.equal(list(obj{"MaxResults": 1000}).ok(), all)
		c.equal(list(obj{"QueueNamePrefix": prefix + "-"}).ok().strs("QueueUrls"), urls[1:3])
		c.equal(list(obj{"QueueNamePrefix": strings.ToUpper(prefix)}).ok(), obj{})
		for _, size := range []int{1, 2, 3} {
			page := list(obj{"MaxResults": size}).ok()
			got := page.strs("QueueUrls")
			for page.has("NextToken") {
				c.equal(len(page.strs("QueueUrls")), size)
				page = list(obj{"MaxResults": size, "NextToken": page.str("NextToken")}).ok()
				c.equal(page.has("QueueUrls"), true)
				got = append(got, page.strs("QueueUrls")...)
			}
			c.equal(got, urls)
		}
		for _, bad := range []obj{{"MaxResults": 0}, {"MaxResults": 1001}, {"NextToken": "no token"}, {"NextToken": "YWJj"}} {
			list(bad).fails("InvalidParameterValue")
		}
	})
}

func TestSQS24DeleteAQueue(t *testing.T) {
	each(t, func(c *conn) {
		q := c.newQueue("Policy", `{}`)
		q.call("TagQueue", obj{"Tags": obj{"a": "b"}}).ok()
		q.send("gone")
		c.equal(q.call("DeleteQueue", nil).ok(), obj{})
		for action, in := range map[string]obj{
			"DeleteQueue": nil, "PurgeQueue": nil, "GetQueueAttributes": nil, "ListQueueTags": nil,
			"SetQueueAttributes": {"Attributes": obj{"DelaySeconds": "1"}}, "TagQueue": {"Tags": obj{"a": "b"}}, "UntagQueue": {"TagKeys": []string{"a"}},
			"AddPermission": {"Label": "l", "AWSAccountIds": []string{"1"}, "Actions": []string{"*"}}, "RemovePermission": {"Label": "l"},
		} {
			q.call(action, in).fails("~NonExistentQueue")
			c.call(action, in).fails("MissingParameter")
		}
		q.create().ok() // at once (SQS-42)
		c.equal(q.attributes("Policy", "ApproximateNumberOfMessages"), obj{"ApproximateNumberOfMessages": "0"})
		c.equal(q.call("ListQueueTags", nil).ok(), obj{})
	})
}

func TestSQS20SQS21SQS22SQS23SQS24SQS29SQS32GrantsOfTheQueueActions(t *testing.T) {
	eachSecured(t, func(c *conn) {
		name := c.name()
		owner, producer, stranger := c.newUser("create:"+name+"*"), c.newUser("produce:"+name), c.newUser()
		q := owner.createQueue(name, nil)
		other := owner.createQueue(name+"-other", nil)
		q.via(producer).create().ok()
		q.via(producer).create("DelaySeconds", "1").fails("QueueAlreadyExists")
		q.via(stranger).create("DelaySeconds", "1").fails("AccessDenied")
		producer.queueNamed(name + "-new").create().fails("AccessDenied")
		for _, action := range []string{"GetQueueUrl", "GetQueueAttributes", "ListQueueTags"} {
			q.via(producer).call(action, obj{"QueueName": name}).ok()
			q.via(stranger).call(action, obj{"QueueName": name}).fails("AccessDenied")
		}
		c.equal(stranger.call("ListQueues", obj{}).ok(), obj{})
		c.equal(producer.call("ListQueues", obj{"MaxResults": 1}).ok(), obj{"QueueUrls": []any{q.url}})
		c.equal(owner.call("ListQueues", obj{}).ok().strs("QueueUrls"), []string{q.url, other.url})

		q.set("RedrivePolicy", queuesRedriveTo(c.newQueue(), 1)).fails("AccessDenied").mentions("produce grant")
		q.set("RedrivePolicy", queuesRedriveTo(other, 1)).ok()
		in := obj{"Attributes": obj{"DelaySeconds": "1"}, "Tags": obj{"a": "b"}, "TagKeys": []string{"a"}, "Label": "l", "AWSAccountIds": []string{"1"}, "Actions": []string{"*"}}
		for _, action := range []string{"SetQueueAttributes", "TagQueue", "UntagQueue", "AddPermission", "RemovePermission", "PurgeQueue", "DeleteQueue"} {
			q.via(producer).call(action, in).fails("AccessDenied")
			q.call(action, in).ok()
		}
		for _, event := range []string{"topic.create", "topic.alter", "topic.purge", "topic.delete"} {
			line := fmt.Sprintf(`"event":%q,"actor":%q,"target":%q`, event, owner.user, name)
			c.eventually("the audit line "+line, func() bool { return c.server.node.Logged(line) })
		}
	})
}

func TestSQS40QueueNames(t *testing.T) {
	each(t, func(c *conn) {
		padded := func(n int) string { return (c.name() + "_-AZ09" + strings.Repeat("x", n))[:n] }
		c.queueNamed(padded(80)).create().ok()
		c.queueNamed(padded(75)+".fifo").create("FifoQueue", "True").ok()
		for _, name := range []string{"", padded(81), "a.b", "a b", "a/b", "é", "a.fifo", "a.FIFO"} {
			c.call("CreateQueue", obj{"QueueName": name}).fails("InvalidParameterValue")
		}
		for _, name := range []string{padded(76) + ".fifo", ".fifo", "a.b.fifo", "a"} {
			c.call("CreateQueue", obj{"QueueName": name, "Attributes": obj{"FifoQueue": "true"}}).fails("InvalidParameterValue")
		}
		c.queueNamed("a.fifo").create("FifoQueue", "false").fails("InvalidParameterValue")
	})
}

func TestSQS41URLsAndARNs(t *testing.T) {
	each(t, func(c *conn) {
		q := c.newQueue()
		proxied := func(r *request) { r.host = "queues.example:8443"; r.header.Set("X-Forwarded-Proto", "https") }
		c.equal(c.call("GetQueueUrl", obj{"QueueName": q.name}, proxied).ok().str("QueueUrl"), "https://queues.example:8443/000000000000/"+q.name)
		for _, url := range []string{q.url, q.name, "https://queues.example/your-account-id/" + q.name} {
			got := q.call("GetQueueAttributes", obj{"QueueUrl": url, "AttributeNames": []string{"QueueArn"}}).ok()
			c.equal(got.str("Attributes", "QueueArn"), "arn:aws:sqs:us-east-1:000000000000:"+q.name)
		}
	})
}

func TestSQS41ConfiguredURLsAndARNs(t *testing.T) {
	env := []string{"NARAD_SQS_PUBLIC_URL=https://queues.example", "NARAD_SQS_REGION=eu-west-3", "NARAD_SQS_ACCOUNT_ID=123456789012"}
	eachOn(t, setup{name: "named", env: env, single: true}, func(c *conn) {
		q := c.newQueue()
		c.equal(q.url, "https://queues.example/123456789012/"+q.name)
		c.equal(c.call("ListQueues", obj{"QueueNamePrefix": q.name}).ok().strs("QueueUrls"), []string{q.url})
		c.equal(q.attributes("QueueArn"), obj{"QueueArn": "arn:aws:sqs:eu-west-3:123456789012:" + q.name})
	})
}

func TestSQS42CreateComparesTheGivenAttributes(t *testing.T) {
	each(t, func(c *conn) {
		dead := c.newFIFO()
		q := c.newFIFO("VisibilityTimeout", "0", "ContentBasedDeduplication", "true", "RedrivePolicy", queuesRedriveTo(dead, 2), "Policy", `{"a":1,"b":2}`)
		before := q.attributes()
		for _, same := range [][]string{
			{}, {"VisibilityTimeout", "0", "DelaySeconds", "0"}, {"ContentBasedDeduplication", "True"}, {"KmsDataKeyReusePeriodSeconds", "300", "KmsMasterKeyId", ""},
			{"RedrivePolicy", `{"maxReceiveCount": "2", "deadLetterTargetArn": "` + dead.arn + `"}`}, {"Policy", `{"b": 2, "a": 1}`},
		} {
			c.equal(q.create(append(same, "FifoQueue", "true")...).ok().str("QueueUrl"), q.url)
		}
		for name, value := range map[string]string{
			"VisibilityTimeout": "30", "MaximumMessageSize": "1024", "ContentBasedDeduplication": "false", "DeduplicationScope": "messageGroup",
			"RedrivePolicy": queuesRedriveTo(dead, 3), "Policy": "", "KmsMasterKeyId": "k", "RedriveAllowPolicy": `{"redrivePermission":"denyAll"}`,
		} {
			q.create("FifoQueue", "true", name, value).fails("QueueAlreadyExists").mentions(name)
		}
		c.equal(q.attributes(), before)
		q.set("VisibilityTimeout", "30").ok()
		q.create("FifoQueue", "true", "VisibilityTimeout", "30").ok()
	})
}

func TestSQS42ManyCreateOneQueueAtOnce(t *testing.T) {
	each(t, func(c *conn) {
		q := c.queueNamed(c.name())
		c.Cleanup(q.drop)
		delay := func(i int) string { return fmt.Sprint(i / 12) }
		responses := c.atOnce(24, func(i int, c *conn) *response {
			return c.attempt("CreateQueue", obj{"QueueName": q.name, "Attributes": obj{"DelaySeconds": delay(i)}})
		})
		winner := q.attributes("DelaySeconds").str("DelaySeconds")
		for i, r := range responses {
			if delay(i) == winner {
				r.ok()
			} else {
				r.fails("QueueAlreadyExists")
			}
		}
	})
}

func TestSQS48SQS120PurgeRemovesMessagesInEveryState(t *testing.T) {
	each(t, func(c *conn) {
		q := c.newQueue("VisibilityTimeout", "3600")
		q.send("in flight")
		held := q.receiveOne()
		q.send("ready")
		q.send("delayed", obj{"DelaySeconds": 900})
		c.equal(q.depths(), [3]int64{1, 1, 1})
		c.equal(q.call("PurgeQueue", nil).ok(), obj{})
		c.equal(q.depths(), [3]int64{})
		q.call("ChangeMessageVisibility", obj{"ReceiptHandle": held.str("ReceiptHandle"), "VisibilityTimeout": 0}).fails("InvalidParameterValue")
		q.call("PurgeQueue", nil).ok() // at once (SQS-42)
		q.send("after")
		c.equal(q.receiveOne().str("Body"), "after")
	})
}

func TestSQS48PurgeForgetsDeduplicationIDs(t *testing.T) {
	each(t, func(c *conn) {
		q, ids := c.newFIFO(), obj{"MessageGroupId": "g", "MessageDeduplicationId": "d"}
		q.send("first", ids)
		q.call("PurgeQueue", nil).ok()
		q.send("second", ids)
		c.equal(q.receiveOne().str("Body"), "second")
	})
}

func TestSQS101NamesOfTopics(t *testing.T) {
	each(t, func(c *conn) {
		long := c.queueNamed(c.name() + ".with.dots" + strings.Repeat("x", 150))
		c.native("POST /v1/topics", `{"name":"`+long.name+`"}`).is(201)
		long.create().fails("InvalidParameterValue")
		c.equal(c.call("GetQueueUrl", obj{"QueueName": long.name}).ok().str("QueueUrl"), long.url)
		long.set("DelaySeconds", "1").ok()
		long.call("DeleteQueue", nil).ok()

		q := c.newQueue()
		twin := c.queueNamed(strings.ToUpper(q.name))
		twin.create().fails("QueueAlreadyExists").mentions(q.name)
		c.call("GetQueueUrl", obj{"QueueName": twin.name}).fails("~NonExistentQueue")
		twin.set("DelaySeconds", "1").fails("~NonExistentQueue")
		for _, action := range []string{"GetQueueAttributes", "PurgeQueue", "DeleteQueue"} {
			twin.call(action, nil).fails("~NonExistentQueue")
		}
	})
}

func TestSQS110SQS112SQS114SQS115TheTopicOfANewQueue(t *testing.T) {
	each(t, func(c *conn) {
		settings := func(q *queue) (values []int64) {
			topic := q.topic()
			for _, name := range []string{"partitions", "max_in_flight_per_partition", "max_acked_ahead_per_partition", "max_age_ms", "retention_ms", "dedup_window_ms"} {
				values = append(values, topic.num(name))
			}
			return values
		}
		c.equal(settings(c.newQueue()), []int64{3, 40_000, 40_000, 345_600_000, 345_600_000, 0})
		c.equal(settings(c.newFIFO("MessageRetentionPeriod", "60")), []int64{1, 120_000, 120_000, 60_000, 3_600_000, 300_000})
		c.equal(settings(c.newFIFO("DeduplicationScope", "messageGroup")), []int64{3, 40_000, 40_000, 345_600_000, 345_600_000, 300_000})
	})
}

func TestSQS121OnlyAChangeRaisesTheDataFormatAndLabelsSurviveARestart(t *testing.T) {
	t.Parallel()
	n := testutil.NewNode(t, t.TempDir())
	n.Start()
	c := connect(t, &server{url: n.URL, node: n, rootKey: accessKey{"made-up", "made-up"}}, protoJSON)
	format := func() model.DataFormat {
		id, err := identity.Read(disk.OS{}, n.Dir, n.ID)
		c.equal(err, nil)
		return max(id.Format, model.DataFormat2) // the file names only later formats
	}
	q := c.newTopic()
	for _, action := range []string{"CreateQueue", "GetQueueUrl", "ListQueues", "ListQueueTags", "GetQueueAttributes", "UntagQueue"} {
		q.call(action, obj{"QueueName": q.name, "AttributeNames": []string{"All"}, "TagKeys": []string{"absent"}}).ok()
	}
	q.set("DelaySeconds", "901").fails("InvalidAttributeValue")
	c.newTopic().call("DeleteQueue", nil).ok()
	c.equal(format(), model.DataFormat2)

	q.call("TagQueue", obj{"Tags": obj{"a": "b"}}).ok()
	c.eventually("data format 3", func() bool { return format() == model.DataFormat3 })
	n.Kill()
	n.Start()
	c.equal(q.via(c.on(n)).call("ListQueueTags", nil).ok(), obj{"Tags": obj{"a": "b"}})
}

func TestSQS121QueuesAreReadOnlyBesideAnOlderRelease(t *testing.T) {
	testutil.Long(t)
	if runtime.GOOS != "linux" {
		t.Skip("only Linux has all of 127/8")
	}
	t.Parallel()
	nodes := testutil.ClusterNodes(t, 3, clusterHosts())
	nodes[0].Binary = testutil.ReleaseBinary(t, testutil.ReleaseFormat2)
	testutil.StartNodes(t, nodes...)
	c := connect(t, &server{url: nodes[1].URL, node: nodes[1], nodes: nodes, cluster: true, rootKey: accessKey{"made-up", "made-up"}}, protoJSON)
	q, names := c.queueNamed("old"), []string{"VisibilityTimeout", "MaximumMessageSize"}
	c.eventually("the topic", func() bool {
		c.native("POST /v1/topics", `{"name":"old"}`)
		return q.call("GetQueueAttributes", obj{"AttributeNames": []string{"All"}}).status == 200
	})
	before := q.attributes(names...)
	q.create().ok()
	c.queueNamed("new").create().fails("~UnsupportedOperation").mentions(nodes[0].ID)
	q.set(names[0], "5", names[1], "2048").fails("~UnsupportedOperation")
	q.call("TagQueue", obj{"Tags": obj{"a": "b"}}).fails("~UnsupportedOperation")
	c.equal(q.attributes(names...), before)
	c.equal(c.call("ListQueues", obj{}).ok().strs("QueueUrls"), []string{q.url})
}
