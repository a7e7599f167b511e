package sqs

import (
	"crypto/rand"
	"fmt"
	"maps"
	"net/http"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/testing/testutil"
)

// patience bounds every wait of a check. It is long because the machine may be busy.
const patience = 90 * time.Second

type accessKey struct{ id, secret string }

// conn is one run of a check: a user who calls a server over one protocol.
type conn struct {
	*testing.T
	server         *server
	protocol       protocol
	user, password string // empty with security off
	key            accessKey
}

// connect returns the root admin's conn.
func connect(t *testing.T, s *server, p protocol) *conn {
	c := &conn{T: t, server: s, protocol: p, key: s.rootKey}
	if s.secured {
		c.user, c.password = "admin", rootPassword
	}
	return c
}

// on returns a conn of the same user to another running node.
func (c *conn) on(n *testutil.Node) *conn {
	other, s := *c, *c.server
	s.url, s.node = n.URL, n
	if !slices.Contains(s.nodes, n) {
		s.nodes, s.cluster = []*testutil.Node{n}, false
	}
	other.server = &s
	return &other
}

// name returns a new name for a queue or a user.
func (c *conn) name() string { return "q" + strings.ToLower(rand.Text()[:12]) }

// equal ends the check unless the values are deeply equal.
func (c *conn) equal(got, want any) {
	c.Helper()
	if !reflect.DeepEqual(got, want) {
		c.Fatalf("\n got %.2000s\nwant %.2000s", fmt.Sprintf("%[1]T %#[1]v", got), fmt.Sprintf("%[1]T %#[1]v", want))
	}
}

func (c *conn) eventually(what string, cond func() bool) {
	c.Helper()
	testutil.Eventually(c, patience, cond, what)
}

// native calls Narad's own API. line is a method and a path, and headers are names and values.
func (c *conn) native(line, body string, headers ...string) *response {
	c.Helper()
	method, path, _ := strings.Cut(line, " ")
	var r *response
	c.eventually("a Raft leader", func() bool {
		req, err := http.NewRequestWithContext(c.Context(), method, c.server.url+path, strings.NewReader(body))
		if err != nil {
			c.Fatal(err)
		}
		req.Header.Set("Content-Type", "application/json")
		if c.user != "" {
			req.SetBasicAuth(c.user, c.password)
		}
		for pair := range slices.Chunk(headers, 2) {
			req.Header.Set(pair[0], pair[1])
		}
		if r, err = c.exchange(line, req); err != nil {
			c.Fatal(err)
		}
		if strings.Contains(r.body, `"authentication_busy"`) { // many checks make users at once
			return false
		}
		return !strings.Contains(r.body, `"control_plane_unavailable"`) || !c.server.hadElection()
	})
	return r
}

// newUser makes a user with an access key. A grant is "admin", or an action and a pattern like "produce:jobs".
func (c *conn) newUser(grants ...string) *conn {
	c.Helper()
	list := []obj{}
	for _, g := range grants {
		action, pattern, scoped := strings.Cut(g, ":")
		list = append(list, obj{"action": action})
		if scoped {
			list[len(list)-1]["patterns"] = []string{pattern}
		}
	}
	u := *c
	u.user, u.password = "user-"+c.name(), "password-"+c.name()
	c.native("POST /v1/users", jsonText(obj{"username": u.user, "password": u.password, "grants": list})).is(201)
	u.key = c.newKey(u.user)
	return &u
}

// newKey makes an access key for a user.
func (c *conn) newKey(user string) accessKey {
	c.Helper()
	made := c.native("POST /v1/users/"+user+"/access-keys", "{}").is(201).json()
	return accessKey{made.str("access_key_id"), made.str("secret_access_key")}
}

// queue is a queue as one conn calls it.
type queue struct {
	c              *conn
	name, url, arn string
}

// queueNamed returns the queue of a name, which need not exist. The URL and ARN are those of the default
// account and region.
func (c *conn) queueNamed(name string) *queue {
	return &queue{c, name, c.server.url + "/000000000000/" + name, "arn:aws:sqs:us-east-1:000000000000:" + name}
}

// newQueue creates a standard queue. attributes are names and values.
func (c *conn) newQueue(attributes ...string) *queue {
	c.Helper()
	return c.createQueue(c.name(), attributes)
}

// newFIFO creates a FIFO queue.
func (c *conn) newFIFO(attributes ...string) *queue {
	c.Helper()
	return c.createQueue(c.name()+".fifo", append([]string{"FifoQueue", "true"}, attributes...))
}

func (c *conn) createQueue(name string, attributes []string) *queue {
	c.Helper()
	in := obj{"QueueName": name}
	if len(attributes) > 0 {
		in["Attributes"] = objOfPairs(attributes)
	}
	q := c.queueNamed(name)
	q.url = c.call("CreateQueue", in).ok().str("QueueUrl")
	c.Cleanup(q.drop)
	return q
}

// newTopic creates a topic through the native API. fields are members of the request, like `"partitions":3`.
func (c *conn) newTopic(fields ...string) *queue {
	c.Helper()
	q := c.queueNamed(c.name())
	c.native("POST /v1/topics", "{"+strings.Join(append([]string{`"name":"` + q.name + `"`}, fields...), ",")+"}").is(201)
	c.Cleanup(q.drop)
	return q
}

// drop deletes the queue to keep a shared server small. The queue or its node may be gone already.
func (q *queue) drop() {
	req, err := http.NewRequest("DELETE", q.c.server.url+"/v1/topics/"+q.name+"?force=true", nil)
	if err != nil {
		q.c.Fatal(err)
	}
	req.Header.Set("Content-Type", "application/json")
	req.SetBasicAuth("admin", rootPassword)
	_, _ = q.c.exchange("", req)
}

// via returns the same queue as another conn calls it.
func (q *queue) via(c *conn) *queue { return &queue{c, q.name, q.url, q.arn} }

// call calls an action with the queue's URL.
func (q *queue) call(action string, in obj, edits ...func(*request)) *response {
	q.c.Helper()
	return q.c.call(action, objMerged(obj{"QueueUrl": q.url}, in), edits...)
}

// send sends a message and returns the result. extra are further members of the request.
func (q *queue) send(body string, extra ...obj) obj {
	q.c.Helper()
	return q.call("SendMessage", objMerged(obj{"MessageBody": body}, extra...)).ok()
}

// receive returns the messages of one ReceiveMessage. A node skips a partition leader for a second after it
// was slow, so on a machine that busy an empty short poll is repeated as a long one.
func (q *queue) receive(extra ...obj) []obj {
	q.c.Helper()
	in := objMerged(obj{}, extra...)
	messages := q.call("ReceiveMessage", in).ok().list("Messages")
	if len(messages) == 0 && !in.has("WaitTimeSeconds") && q.c.server.hadSlowLeader() {
		return q.receive(in, obj{"WaitTimeSeconds": 2})
	}
	return messages
}

// receiveOne polls until it gets a message.
func (q *queue) receiveOne(extra ...obj) obj {
	q.c.Helper()
	return q.receiveN(1, extra...)[0]
}

// receiveN polls until it has n messages.
func (q *queue) receiveN(n int, extra ...obj) (messages []obj) {
	q.c.Helper()
	for deadline := time.Now().Add(patience); len(messages) < n; {
		if time.Now().After(deadline) {
			q.c.Fatalf("received %d of %d messages from %s within %v", len(messages), n, q.name, patience)
		}
		poll := obj{"WaitTimeSeconds": 5, "MaxNumberOfMessages": min(n-len(messages), 10)}
		messages = append(messages, q.receive(objMerged(poll, extra...))...)
	}
	return messages
}

func (q *queue) delete(message obj) {
	q.c.Helper()
	q.call("DeleteMessage", obj{"ReceiptHandle": message.str("ReceiptHandle")}).ok()
}

// attributes returns the named attributes of the queue, or all.
func (q *queue) attributes(names ...string) obj {
	q.c.Helper()
	if len(names) == 0 {
		names = []string{"All"}
	}
	return q.call("GetQueueAttributes", obj{"AttributeNames": names}).ok().obj("Attributes")
}

// set calls SetQueueAttributes with names and values.
func (q *queue) set(attributes ...string) *response {
	q.c.Helper()
	return q.call("SetQueueAttributes", obj{"Attributes": objOfPairs(attributes)})
}

func objOfPairs(namesAndValues []string) obj {
	o := obj{}
	for pair := range slices.Chunk(namesAndValues, 2) {
		o[pair[0]] = pair[1]
	}
	return o
}

// objMerged adds the members of others to o, and returns o.
func objMerged(o obj, others ...obj) obj {
	for _, other := range others {
		maps.Copy(o, other)
	}
	return o
}
