package sqsapi

import (
	"context"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/narad-mq/narad/internal/base/access"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/service/queue"
	"github.com/narad-mq/narad/internal/service/request"
)

// call is the state of one request. Calls are pooled, so nothing may keep one after ServeHTTP returns.
type call struct {
	api   *API
	be    *Backends // nil only before the node is ready, when no action runs
	req   *http.Request
	resp  http.ResponseWriter
	path  string // as sent, percent-encoded, without the query
	query string // as sent, without the question mark
	start time.Time
	id    string // x-amzn-RequestId
	json  bool   // the protocol is JSON, not Query

	credentials credentials
	caller      *access.Caller // nil until the request is authenticated
	identity    string         // whom limits count against

	body     []byte // as sent, until it is decoded in place
	memory   queue.BodyMemory
	reserved bool // memory must be released

	action *action // nil until it is known
	name   string  // of the queue, for the log; "" until queueName has found it

	// afterResponse, if an action sets it, runs once when the request ends. sent says that the action
	// succeeded and its result was written to the client.
	afterResponse func(sent bool)

	out     []byte // the response body; its memory is reused
	outcome string // the code label of the metrics; "" until there is a response
}

func (c *call) ctx() context.Context { return c.req.Context() }

// by is the caller as the services take it.
func (c *call) by() request.Caller {
	return request.Caller{Caller: c.caller, LimitKey: c.identity, Credentials: c}
}

// checkCurrent comes before every use of this node's metadata to authenticate a caller.
func (c *call) checkCurrent() error {
	if c.be.Current == nil {
		return nil
	}
	return c.be.Current(c.ctx())
}

// queueName returns the name of the queue that a request is for: the last part of its QueueUrl, or
// without one the queue in its path (SQS-4, SQS-41).
func (c *call) queueName(queueURL string) (string, error) {
	name := queueInPath(c.path)
	if queueURL != "" {
		queueURL = strings.TrimRight(queueURL, "/")
		name = nameInARN(queueURL[strings.LastIndexByte(queueURL, '/')+1:])
	} else if name == "" {
		return "", missingMember("QueueUrl")
	}
	if decoded, err := url.PathUnescape(name); err == nil {
		name = decoded
	}
	if name == "" || len(name) > queueNameBytesMax {
		return "", errNoSuchQueue
	}
	c.name = name
	return name, nil
}

// queueNameBytesMax is more than the length of any topic's name. It keeps long names out of logs.
const queueNameBytesMax = 256

// topic looks a queue up in this node's metadata. It checks no grant.
func (c *call) topic(name string) (*model.TopicView, error) {
	view, ok := c.be.Directory.Topic(name)
	if !ok || view.Name != name {
		return nil, errNoSuchQueue
	}
	return view, nil
}

// queueURL returns the URL under which the client of this request reaches a queue (SQS-41).
func (c *call) queueURL(name string) string {
	base := strings.TrimSuffix(c.api.config.PublicURL, "/")
	if base == "" {
		base = scheme(c.req) + "://" + c.req.Host
	}
	return base + "/" + c.api.config.AccountID + "/" + name
}

// scheme is the one that the client used. Of a chain of proxies, the first saw it.
func scheme(r *http.Request) string {
	first, _, _ := strings.Cut(r.Header.Get("X-Forwarded-Proto"), ",")
	switch first = strings.ToLower(strings.TrimSpace(first)); {
	case first == "http", first == "https":
		return first
	case r.TLS != nil:
		return "https"
	}
	return "http"
}

// queueARN returns the ARN of a queue (SQS-41).
func (c *call) queueARN(name string) string {
	return "arn:aws:sqs:" + c.api.config.Region + ":" + c.api.config.AccountID + ":" + name
}

// nameInARN returns the queue's name in an ARN, of which only the last part counts (SQS-41).
func nameInARN(arn string) string { return arn[strings.LastIndexByte(arn, ':')+1:] }

// queueInPath returns the queue of a path /<12 digits>/<queue>, as sent, or "" for any other path.
func queueInPath(path string) string {
	const prefix = len("/000000000000/")
	if len(path) <= prefix || path[0] != '/' || path[prefix-1] != '/' {
		return ""
	}
	for _, digit := range []byte(path[1 : prefix-1]) {
		if digit < '0' || digit > '9' {
			return ""
		}
	}
	if strings.Contains(path[prefix:], "/") {
		return ""
	}
	return path[prefix:]
}
