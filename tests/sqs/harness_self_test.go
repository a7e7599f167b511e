package sqs

import (
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"
)

// The harness signs the example of SQS-12 correctly.
func TestHarnessSigns(t *testing.T) {
	c := connect(t, &server{url: "http://localhost:7942", rootKey: accessKey{"id", "secret"}}, protoJSON)
	r := c.request("ListQueues", nil)
	r.at = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	req := &http.Request{URL: &url.URL{}, Header: r.header}
	r.sign(req)
	c.equal(req.Header.Get("Authorization"), "AWS4-HMAC-SHA256 Credential=id/20260101/us-east-1/sqs/aws4_request, "+
		"SignedHeaders=content-type;host;x-amz-date;x-amz-target, Signature=44b7ef28cfa83be86798c60ed10241c07b83258faba782dcbfc9ee2d676105b8")
}

func TestHarnessFlattensQueryMembers(t *testing.T) {
	c := connect(t, &server{}, protoQuery)
	body := c.request("SendMessageBatch", obj{"TagKeys": []string{}, "Entries": []obj{{
		"Id": "a", "DelaySeconds": 0, "MessageAttributes": obj{"k": obj{"BinaryValue": []byte("xyz")}},
	}}}).body
	c.equal(strings.ReplaceAll(string(body), "SendMessageBatchRequestEntry.1", "E"), "Action=SendMessageBatch&E.DelaySeconds=0&E.Id=a&"+
		"E.MessageAttribute.1.Name=k&E.MessageAttribute.1.Value.BinaryValue=eHl6&TagKeys=&Version=2012-11-05")
}

func TestHarnessGivesXMLTheShapeOfJSON(t *testing.T) {
	c := connect(t, &server{}, protoQuery)
	for action, forms := range map[string][2]string{
		"ReceiveMessage": {
			`<Message><Body> a&#xD;</Body><Attribute><Name>n</Name><Value>1</Value></Attribute><Attribute><Name>m</Name><Value/></Attribute>` +
				`<MessageAttribute><Name>k</Name><Value><DataType>String</DataType></Value></MessageAttribute></Message>`,
			`{"Messages":[{"Body":" a\r","Attributes":{"n":"1","m":""},"MessageAttributes":{"k":{"DataType":"String"}}}]}`,
		},
		"DeleteMessageBatch": {
			`<BatchResultErrorEntry><SenderFault>true</SenderFault><Message>m</Message></BatchResultErrorEntry>`,
			`{"Successful":[],"Failed":[{"SenderFault":true,"Message":"m"}]}`,
		},
		"SendMessageBatch":      {`<SendMessageBatchResultEntry><Id>a</Id></SendMessageBatchResultEntry>`, `{"Successful":[{"Id":"a"}]}`},
		"CancelMessageMoveTask": {`<ApproximateNumberOfMessagesMoved>2</ApproximateNumberOfMessagesMoved>`, `{"ApproximateNumberOfMessagesMoved":2}`},
	} {
		r := &response{c: c, what: action, status: 200, body: strings.ReplaceAll("<@Response><@Result>"+forms[0]+"</@Result></@Response>", "@", action)}
		r.decode()
		c.equal(r.ok(), (&response{c: c, body: forms[1]}).json())
	}
}

// The node that a cluster's checks call leads no partition of their queues.
func TestHarnessCallsANodeThatLeadsNothing(t *testing.T) {
	each(t, func(c *conn) {
		stats := c.native("GET /v1/topics/"+c.newTopic().name, "").is(200).json().list("partition_stats")
		c.equal(len(stats), 3)
		for _, partition := range stats {
			c.equal(partition.str("owner_node") == c.server.node.ID, !c.server.cluster)
		}
	})
}
