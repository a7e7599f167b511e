package sqs

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/testing/testutil"
)

const wireNamespace = ` xmlns="http://queue.amazonaws.com/doc/2012-11-05/"`

func wireAt(path string) func(*request) { return func(r *request) { r.path = path } }

func wireBody(body string) func(*request) { return func(r *request) { r.body = []byte(body) } }

// wireAsGet moves the form of a Query request to the query string.
func wireAsGet(r *request) {
	r.method, r.query, r.body = "GET", string(r.body), nil
	r.header.Del("Content-Type")
}

func wirePath(q *queue) string { return "/000000000000/" + q.name }

// wireIs checks the whole body of a success. result is what a Query response has before its metadata.
func wireIs(r *response, inJSON, result string) {
	r.c.Helper()
	if r.ok(); r.isJSON {
		r.c.equal(r.body, inJSON)
		return
	}
	r.c.equal(r.body, fmt.Sprintf("<%sResponse%s>%s<ResponseMetadata><RequestId>%s</RequestId></ResponseMetadata></%[1]sResponse>",
		r.what, wireNamespace, result, r.header.Get("x-amzn-RequestId")))
}

// wireOnly runs a check of one protocol.
func wireOnly(t *testing.T, p protocol, check func(c *conn)) {
	each(t, func(c *conn) {
		if c.protocol == p {
			check(c)
		}
	})
}

func TestSQS1AllActionsAreServedOnBothPaths(t *testing.T) {
	each(t, func(c *conn) {
		for _, action := range strings.Fields(`CreateQueue GetQueueUrl ListQueues GetQueueAttributes SetQueueAttributes DeleteQueue PurgeQueue
			SendMessage ReceiveMessage DeleteMessage ChangeMessageVisibility SendMessageBatch DeleteMessageBatch ChangeMessageVisibilityBatch
			TagQueue UntagQueue ListQueueTags ListDeadLetterSourceQueues StartMessageMoveTask ListMessageMoveTasks CancelMessageMoveTask
			AddPermission RemovePermission`) {
			if r := c.call(action, obj{}); action == "ListQueues" {
				r.ok()
			} else if r.status != 400 || r.code == "InvalidAction" {
				r.fatalf("want a complaint about a member")
			}
		}
		q := c.newQueue()
		q.call("ListQueueTags", nil, wireAt("/123456789012/"+q.name)).ok()
		for _, path := range []string{"/12345678901/" + q.name, wirePath(q) + "/", "/000000000000/", "/queue/" + q.name} {
			c.equal(c.native("GET "+path+"?Action=ListQueueTags", "").is(404).body, "404 page not found\n")
		}
	})
}

func TestSQS1TurnedOff(t *testing.T) {
	eachOn(t, setup{name: "sqs-off", env: []string{"NARAD_SQS_ENABLED=false"}, single: true}, func(c *conn) {
		c.call("CreateQueue", obj{"QueueName": c.name()}).is(415)
		for _, path := range []string{"/", "/?Action=ListQueues", "/000000000000/q"} {
			c.equal(c.native("GET "+path, "").is(404).body, "404 page not found\n")
		}
	})
}

func TestSQS2JSON(t *testing.T) {
	wireOnly(t, protoJSON, func(c *conn) {
		q := c.newQueue()
		sent := q.call("SendMessage", obj{
			"MessageBody": json.RawMessage(`"\ud83d\ude00\/"`), "messagebody": 1, "Unknown": []obj{{"a": 1}}, "DelaySeconds": nil, "MessageGroupId": nil,
			"MessageAttributes": obj{"b": obj{"DataType": "Binary", "BinaryValue": "AP8=", "StringValue": nil}},
		}, wireAt(wirePath(q)))
		sent.ok()
		c.equal(sent.header.Get("Content-Type"), "application/x-amz-json-1.0")
		m := q.receiveOne(obj{"MessageAttributeNames": []string{"All"}, "AttributeNames": []string{"ApproximateReceiveCount"}})
		c.equal(m.str("Body"), "😀/")
		c.equal(m.obj("MessageAttributes"), obj{"b": obj{"DataType": "Binary", "BinaryValue": "AP8="}})
		c.equal(m.obj("Attributes"), obj{"ApproximateReceiveCount": "1"})

		c.call("ListQueues", nil, wireBody(""), wireAt(wirePath(q))).ok()
		q.call("SendMessage", obj{"messageBody": "x"}).fails("MissingParameter")
		q.call("SendMessage", obj{"MessageBody": nil}).fails("MissingParameter")
		q.call("SendMessage", obj{"MessageBody": 5}).fails("InvalidParameterValue").mentions("MessageBody")
		q.call("SendMessage", obj{"MessageBody": json.RawMessage(`"a\ud800"`)}).fails("InvalidMessageContents")
		for _, body := range []string{"{", "[]", "{}{}", "Action=ListQueues"} {
			c.call("ListQueues", nil, wireBody(body)).fails("InvalidParameterValue")
		}
		for _, target := range []string{"ListQueues", "AmazonSQS.listqueues", "DynamoDB_20120810.ListQueues"} {
			c.call("ListQueues", obj{}, func(r *request) { r.header.Set("X-Amz-Target", target) }).fails("InvalidAction")
		}
		c.call("ListQueues", obj{}, func(r *request) { r.method = "GET" }).fails("InvalidAction")
	})
}

func TestSQS3SQS6EmptyMembersAreLeftOut(t *testing.T) {
	each(t, func(c *conn) {
		q := c.newQueue()
		wireIs(q.call("ReceiveMessage", nil), `{}`, `<ReceiveMessageResult/>`)
		wireIs(c.call("ListQueues", obj{"QueueNamePrefix": c.name(), "MaxResults": 5}), `{}`, `<ListQueuesResult/>`)
		wireIs(q.call("ListQueueTags", nil), `{}`, `<ListQueueTagsResult/>`)
		wireIs(q.call("GetQueueAttributes", nil), `{}`, `<GetQueueAttributesResult/>`)
		wireIs(q.call("ListDeadLetterSourceQueues", nil), `{"queueUrls":[]}`, `<ListDeadLetterSourceQueuesResult/>`)
		wireIs(q.call("PurgeQueue", nil), `{}`, ``)

		good := q.call("SendMessageBatch", obj{"Entries": []obj{{"Id": "a", "MessageBody": "x"}}}).ok()
		c.equal(len(good), 1)
		c.equal(len(good.list("Successful")[0]), 3) // Id, MessageId, MD5OfMessageBody
		bad := q.call("SendMessageBatch", obj{"Entries": []obj{{"Id": "a", "MessageBody": "\x00"}}}).ok()
		c.equal([]any{len(bad), len(bad.list("Failed"))}, []any{1, 1})
		m := q.receiveOne(obj{"MessageAttributeNames": []string{"All"}})
		c.equal(len(m), 4) // MessageId, ReceiptHandle, Body, MD5OfBody

		entries := obj{"Entries": []obj{{"Id": "a", "ReceiptHandle": m.str("ReceiptHandle"), "VisibilityTimeout": 600}}}
		for _, action := range []string{"ChangeMessageVisibilityBatch", "DeleteMessageBatch"} {
			wireIs(q.call(action, entries), `{"Successful":[{"Id":"a"}],"Failed":[]}`,
				fmt.Sprintf("<%sResult><%[1]sResultEntry><Id>a</Id></%[1]sResultEntry></%[1]sResult>", action))
		}
		failed := q.call("DeleteMessageBatch", obj{"Entries": []obj{{"Id": "a", "ReceiptHandle": "x"}}}).ok()
		c.equal(failed["Successful"], []any{})
	})
}

func TestSQS4Query(t *testing.T) {
	wireOnly(t, protoQuery, func(c *conn) {
		q, other := c.newQueue(), c.newQueue()
		q.call("SendMessage", obj{"MessageBody": "by GET"}, wireAsGet).ok()
		c.equal(q.receiveOne().str("Body"), "by GET")
		c.call("SendMessage", nil, wireAt(wirePath(q)), wireBody("Action=SendMessage&MessageBody=by+path"), func(r *request) {
			r.header.Set("Content-Type", "application/x-www-form-urlencoded")
		}).ok()
		c.equal(q.receiveOne().str("Body"), "by path")
		q.call("SendMessage", obj{"MessageBody": "by URL"}, wireAt(wirePath(other))).ok()
		c.equal(q.receiveOne().str("Body"), "by URL")
		c.call("SendMessage", obj{"MessageBody": "x"}).fails("MissingParameter").mentions("QueueUrl")

		for _, edit := range []func(*request){
			wireBody(""), wireBody("Version=2012-11-05&Action="), func(r *request) { r.method, r.body = "GET", nil },
			func(r *request) { r.method = "PUT" }, func(r *request) { r.method = "OPTIONS" },
		} {
			c.equal(c.call("ListQueues", nil, edit).is(404).body, "<UnknownOperationException/>")
		}
		q.call("DeleteQueue", nil, wireAsGet, func(r *request) { r.method = "HEAD" }).is(404)
		q.attributes()
		c.call("Shred", nil).fails("InvalidAction").mentions("Shred")
		c.call("ListQueues", nil, wireAt(wirePath(q))).fails("InvalidAction")
		c.call("CreateQueue", obj{"QueueName": c.name()}, wireAt(wirePath(q))).fails("InvalidAction")
		c.call("ListQueues", nil, wireBody("Action=ListQueues&a=%")).fails("InvalidParameterValue")
	})
}

func TestSQS5QueryListsAndMaps(t *testing.T) {
	wireOnly(t, protoQuery, func(c *conn) {
		q := c.newQueue()
		call := func(action, form string) *response {
			return c.call(action, nil, wireBody(form+"&Timestamp=now&Action="+action+"&QueueUrl="+url.QueryEscape(q.url)))
		}
		call("TagQueue", "Tag.2.Value=2&Tag.1.Key=a&Tag.2.Key=b&Tag.1.Value=1").ok()
		call("UntagQueue", "TagKey.1=a").ok()
		c.equal(call("ListQueueTags", "").ok(), obj{"Tags": obj{"b": "2"}})
		call("SetQueueAttributes", "Attribute.1.Value=600&Attribute.1.Name=VisibilityTimeout").ok()
		call("AddPermission", "Label=l&AWSAccountId.1=111122223333&ActionName.1=SendMessage").ok()
		got := call("GetQueueAttributes", "AttributeName.2=Policy&AttributeName.1=VisibilityTimeout").ok().obj("Attributes")
		c.equal([]any{got.str("VisibilityTimeout"), strings.Contains(got.str("Policy"), "111122223333")}, []any{"600", true})

		sent := call("SendMessageBatch", strings.ReplaceAll("@10.Id=b&@10.MessageBody=%00&@2.MessageBody=x&@2.Id=a&"+
			"@2.MessageAttribute.1.Value.BinaryValue=AP8%3D&@2.MessageAttribute.1.Name=k&@2.MessageAttribute.1.Value.DataType=Binary&"+
			"@2.MessageSystemAttribute.1.Name=AWSTraceHeader&@2.MessageSystemAttribute.1.Value.DataType=String&"+
			"@2.MessageSystemAttribute.1.Value.StringValue=Root%3D1-5759e988-bd862e3fe1be46a994272793", "@", "SendMessageBatchRequestEntry.")).ok()
		c.equal(sent.list("Successful")[0].str("Id")+sent.list("Failed")[0].str("Id"), "ab")
		var messages []obj
		c.eventually("the message", func() bool {
			messages = call("ReceiveMessage", "WaitTimeSeconds=5&MessageAttributeName.1=k&MessageSystemAttributeName.1=AWSTraceHeader").ok().list("Messages")
			return len(messages) > 0
		})
		c.equal(messages[0].str("MessageAttributes", "k", "BinaryValue"), "AP8=")
		c.equal(messages[0].obj("Attributes"), obj{"AWSTraceHeader": "Root=1-5759e988-bd862e3fe1be46a994272793"})
		call("SendMessageBatch", "Entries=").fails("~EmptyBatchRequest")
	})
}

func TestSQS6TextSurvivesBothProtocols(t *testing.T) {
	each(t, func(c *conn) {
		const body = " a\r\nb\r\t<![CDATA[]]>&amp;\"'\\+%20\u0085\u2028\ufffd😀 "
		q := c.newQueue()
		q.send(body)
		c.equal(q.receiveOne().str("Body"), body)
		q.call("TagQueue", obj{"Tags": obj{"k": "v"}}).ok()
		r := q.call("ListQueueTags", nil)
		wireIs(r, `{"Tags":{"k":"v"}}`, "<ListQueueTagsResult><Tag><Key>k</Key><Value>v</Value></Tag></ListQueueTagsResult>")
		wireIs(q.call("GetQueueAttributes", obj{"AttributeNames": []string{"DelaySeconds"}}), `{"Attributes":{"DelaySeconds":"0"}}`,
			"<GetQueueAttributesResult><Attribute><Name>DelaySeconds</Name><Value>0</Value></Attribute></GetQueueAttributesResult>")
		if !r.isJSON {
			c.equal(r.header.Get("Content-Type"), "text/xml")
		}
	})
}

func TestSQS7EveryResponseHasAnIDAndADate(t *testing.T) {
	uuid := regexp.MustCompile(`^[0-9a-f]{8}-[0-9a-f]{4}-4[0-9a-f]{3}-[89ab][0-9a-f]{3}-[0-9a-f]{12}$`)
	eachSecured(t, func(c *conn) {
		seen := map[string]bool{}
		for _, r := range []*response{
			c.call("ListQueues", nil).is(200), c.call("Shred", nil).is(400), c.call("ListQueues", nil, func(r *request) { r.unsigned = true }).is(403),
			c.call("ListQueues", nil, wireBody(""), func(r *request) { r.header.Del("X-Amz-Target") }).is(404),
		} {
			id := r.header.Get("x-amzn-RequestId")
			if _, err := http.ParseTime(r.header.Get("Date")); err != nil || !uuid.MatchString(id) || seen[id] {
				r.fatalf("headers %v", r.header)
			}
			seen[id] = true
		}
	})
}

func TestSQS7BodiesOf8MiB(t *testing.T) {
	each(t, func(c *conn) {
		q := c.newQueue()
		padTo := func(size int) func(*request) {
			return func(r *request) {
				r.body = append(r.body, strings.Repeat(map[protocol]string{protoJSON: " ", protoQuery: "&"}[c.protocol], size-len(r.body))...)
			}
		}
		message := obj{"MessageBody": strings.Repeat("\n", 1<<20)} // the harness writes \u000a or %0A
		q.call("SendMessage", message, padTo(8<<20)).ok()
		c.equal(q.receiveOne().str("Body"), message.str("MessageBody"))
		// Go's client may give up on a request that is answered early, so this one sends all before it reads.
		r := c.request("ListQueues", obj{})
		padTo(8<<20 + 1)(r)
		socket := wireDial(c.T, c.server.url)
		if _, err := fmt.Fprintf(socket, "%s%s", wireHead(r), r.body); err != nil {
			c.Fatal(err)
		}
		status, body := wireRead(c.T, socket)
		c.equal([]any{status, strings.Contains(body, "InvalidParameterValue"), strings.Contains(body, "8 MiB")}, []any{400, true, true})
	})
}

func wireDial(t *testing.T, base string) net.Conn {
	socket, err := net.Dial("tcp", strings.TrimPrefix(base, "http://"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { socket.Close() })
	_ = socket.SetDeadline(time.Now().Add(patience))
	return socket
}

// wireHead returns a request up to its body, signed unless it says otherwise.
func wireHead(r *request) string {
	req := &http.Request{Header: r.header.Clone(), URL: &url.URL{}}
	if !r.unsigned {
		r.sign(req)
	}
	var head strings.Builder
	fmt.Fprintf(&head, "POST / HTTP/1.1\r\nHost: %s\r\nContent-Length: %d\r\n", r.host, len(r.body))
	_ = req.Header.Write(&head)
	return head.String() + "\r\n"
}

func wireRead(t *testing.T, socket net.Conn) (status int, body string) {
	resp, err := http.ReadResponse(bufio.NewReader(socket), nil)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	b, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return resp.StatusCode, string(b)
}

// A key's id is no secret, so a request proves nothing until its body is there.
func TestAUTH18AStalledBodyDoesNotKeepItsConnection(t *testing.T) {
	t.Parallel()
	n := testutil.NewNode(t, t.TempDir())
	n.Env = append(securedEnv(), "NARAD_HTTP_READ_TIMEOUT=1h")
	n.Start()
	c := connect(t, &server{url: n.URL, node: n, nodes: []*testutil.Node{n}, secured: true}, protoJSON)
	c.eventually("the root admin to be let in", func() bool { return c.native("GET /v1/topics", "").status == 200 })
	c.key = c.newKey(c.user)
	n.Stop()
	n.Env = append(n.Env, "NARAD_HTTP_MAX_CONNECTIONS=1")
	n.Start()
	c = c.on(n)

	r := c.request("ListQueues", obj{})
	r.header.Set("Expect", "100-continue")
	stalled := wireDial(t, n.URL)
	c.eventually("the node to ask for the body", func() bool { // on a slow machine, even the headers may be evicted
		stalled.Close()
		stalled = wireDial(t, n.URL)
		fmt.Fprint(stalled, wireHead(r))
		line, _ := bufio.NewReader(stalled).ReadString('\n')
		return strings.Contains(line, " 100 ")
	})
	c.call("ListQueues", nil).ok()
}

func TestSQS85SQS86FormOfErrors(t *testing.T) {
	each(t, func(c *conn) {
		r := c.queueNamed(c.name()).call("ListQueueTags", nil).fails("~NonExistentQueue")
		if r.isJSON {
			c.equal(r.body, `{"__type":"com.amazonaws.sqs#QueueDoesNotExist","message":"`+r.message+`"}`)
			c.equal(r.header.Get("x-amzn-query-error"), "AWS.SimpleQueueService.NonExistentQueue;Sender")
			c.equal(r.header.Get("Content-Type"), "application/x-amz-json-1.0")
		} else {
			c.equal(r.body, "<ErrorResponse"+wireNamespace+"><Error><Type>Sender</Type><Code>AWS.SimpleQueueService.NonExistentQueue</Code><Message>"+r.message+
				"</Message><Detail/></Error><RequestId>"+r.header.Get("x-amzn-RequestId")+"</RequestId></ErrorResponse>")
		}
		// fails parses the response, whatever its message quotes.
		hostile := "</Message>\x00\x1b\xff\ufffe\r\n" + strings.Repeat("x", 10_000)
		c.call("CreateQueue", obj{"QueueName": hostile}).fails("InvalidParameterValue")
		r = c.newQueue().call("GetQueueAttributes", obj{"AttributeNames": []string{hostile}}).fails("InvalidAttributeName")
		c.equal(len(r.body) < 5000, true)
	})
}

func TestSQS104GuardAgainstWebPages(t *testing.T) {
	each(t, func(c *conn) {
		q := c.newQueue()
		unsigned := func(r *request) { r.unsigned = true }
		q.call("ListQueueTags", nil, unsigned).ok()
		q.call("ListQueueTags", nil, unsigned, func(r *request) { r.host = "localhost:7942" }).ok()
		for _, page := range []func(*request){
			func(r *request) { r.header.Set("Origin", "null") },
			func(r *request) { r.header.Set("Sec-Fetch-Site", "none") },
			func(r *request) { r.host = "narad.test" },
			func(r *request) { r.host = "narad.test"; r.header.Set("Authorization", "Basic YTpi") },
		} {
			q.call("ListQueueTags", nil, page).ok()
			if c.protocol == protoJSON {
				q.call("ListQueueTags", nil, page, unsigned).ok()
				continue
			}
			q.call("DeleteQueue", nil, page, unsigned).fails("AccessDenied").mentions("web page")
			q.call("DeleteQueue", nil, page, wireAsGet, func(r *request) { r.expires = 60 }).fails("AccessDenied")
		}
		q.attributes()
	})
}

func TestSQS104WithSecurityOnTheSignatureIsTheGuard(t *testing.T) {
	eachSecured(t, func(c *conn) {
		c.call("ListQueues", nil, func(r *request) { r.unsigned = true }).fails("MissingAuthenticationToken")
		c.call("ListQueues", nil, func(r *request) { r.host, r.expires = "narad.test", 60; r.header.Set("Origin", "null") }).ok()
	})
}

func TestRequestsAreCountedByActionAndCode(t *testing.T) {
	each(t, func(c *conn) {
		c.call("ListQueues", nil).ok()
		c.call("GetQueueUrl", obj{"QueueName": c.name()}).fails("~NonExistentQueue")
		c.call("Shred", nil).fails("InvalidAction")
		for _, labels := range []string{
			`action="ListQueues",code="OK"`, `action="GetQueueUrl",code="AWS.SimpleQueueService.NonExistentQueue"`, `action="unknown",code="InvalidAction"`,
		} {
			c.eventually(labels, func() bool {
				n, _ := c.server.node.Metric("narad_sqs_requests_total{" + labels + "}")
				return n > 0
			})
		}
	})
}
