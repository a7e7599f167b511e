package sqs

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
)

// signWatched is a secured server that logs everything, lets a user have one poll at a time, waits for a
// body as long as a check does, and has memory for the large bodies that checks announce.
var signWatched = setup{name: "watched", secured: true, env: []string{
	"NARAD_LOG_LEVEL=debug", "NARAD_HTTP_MAX_CONSUME_IN_FLIGHT_PER_IDENTITY=1", "GOMEMLIMIT=4GiB",
	"NARAD_HTTP_READ_TIMEOUT=10m", "NARAD_HTTP_WRITE_TIMEOUT=10m", "NARAD_HTTP_IDLE_TIMEOUT=10m",
}}

// grantUsers are the users that every action is tried with, by their relation to the queues whose names
// begin with prefix. The owner and the creator have the same grant, but the owner makes the queues.
type grantUsers struct {
	root   *conn
	prefix string
	byRole map[string]*conn
}

var grantRoles = []string{"stranger", "reader", "producer", "consumer", "mover", "creator", "owner"}

// grantUsersByServer lets checks share users, because hashing their passwords takes longer than all else.
var grantUsersByServer sync.Map // of *grantUsersSlot

type grantUsersSlot struct {
	once   sync.Once
	byRole map[string]*conn // nil if they could not be made
}

func newGrantUsers(c *conn) *grantUsers {
	v, _ := grantUsersByServer.LoadOrStore(c.server, new(grantUsersSlot))
	slot := v.(*grantUsersSlot)
	slot.once.Do(func() {
		slot.byRole = map[string]*conn{
			"stranger": c.newUser("create:other*", "produce:other*", "consume:other*"),
			"reader":   c.newUser("read:granted-*"),
			"producer": c.newUser("produce:granted-*"),
			"consumer": c.newUser("consume:granted-*"),
			"mover":    c.newUser("produce:granted-*", "consume:granted-*"),
			"creator":  c.newUser("create:granted-*"),
			"owner":    c.newUser("create:granted-*"),
		}
	})
	if slot.byRole == nil {
		c.Fatal("the users were not made; the first check that failed says why")
	}
	u := &grantUsers{root: c, prefix: "granted-" + c.name(), byRole: map[string]*conn{}}
	for role, shared := range slot.byRole {
		user := *c
		user.user, user.password, user.key = shared.user, shared.password, shared.key
		u.byRole[role] = &user
	}
	return u
}

func (u *grantUsers) newQueue(suffix string, attributes ...string) *queue {
	return u.byRole["owner"].createQueue(u.prefix+suffix, attributes).via(u.root)
}

// check calls an action as each user, the refused ones first. allowed lists the roles that it succeeds for.
func (u *grantUsers) check(action, allowed string, in func() obj) {
	c := u.root
	c.Helper()
	roles := strings.Fields(allowed)
	for _, role := range grantRoles {
		if user := u.byRole[role]; user != nil && !slices.Contains(roles, role) {
			c.Log(action, "as the", role)
			user.call(action, in()).fails("AccessDenied").mentions(user.user, "grants")
		}
	}
	for _, role := range roles {
		c.Log(action, "as the", role)
		u.byRole[role].call(action, in()).ok()
	}
}

// grantInput returns the same input for every call.
func grantInput(q *queue, members obj) func() obj {
	return func() obj { return objMerged(obj{"QueueUrl": q.url}, members) }
}

const (
	grantAny     = "reader producer consumer mover creator owner"
	grantProduce = "producer mover"
	grantConsume = "consumer mover"
)

func TestSQS20_SQS21_SQS22_SQS23_SQS24_SQS29_SQS32GrantsOnQueues(t *testing.T) {
	eachSecured(t, func(c *conn) {
		u := newGrantUsers(c)
		q := u.newQueue("")
		u.check("CreateQueue", "creator owner", func() obj {
			fresh := c.queueNamed(u.prefix + c.name())
			c.Cleanup(fresh.drop)
			return obj{"QueueName": fresh.name}
		})
		named := func() obj { return obj{"QueueName": q.name} }
		u.check("CreateQueue", grantAny, named)
		u.check("GetQueueUrl", grantAny, named)
		for role, user := range u.byRole {
			listed := user.call("ListQueues", obj{"QueueNamePrefix": u.prefix}).ok().strs("QueueUrls")
			c.equal(fmt.Sprint(role, slices.Contains(listed, q.url)), fmt.Sprint(role, role != "stranger"))
		}
		u.check("GetQueueAttributes", grantAny, grantInput(q, obj{"AttributeNames": []string{"All"}}))
		u.check("SetQueueAttributes", "owner", grantInput(q, obj{"Attributes": obj{"VisibilityTimeout": "60"}}))
		u.check("TagQueue", "owner", grantInput(q, obj{"Tags": obj{"k": "v"}}))
		u.check("ListQueueTags", grantAny, grantInput(q, nil))
		u.check("UntagQueue", "owner", grantInput(q, obj{"TagKeys": []string{"k"}}))
		u.check("AddPermission", "owner", grantInput(q, obj{"Label": "l", "AWSAccountIds": []string{"111122223333"}, "Actions": []string{"SendMessage"}}))
		u.check("RemovePermission", "owner", grantInput(q, obj{"Label": "l"}))
		u.check("PurgeQueue", "owner", grantInput(q, nil))
		u.check("DeleteQueue", "owner", grantInput(q, nil))
	})
}

func TestSQS25_SQS26_SQS27_SQS28GrantsOnMessages(t *testing.T) {
	eachSecured(t, func(c *conn) {
		u := newGrantUsers(c)
		q := u.newQueue("", "VisibilityTimeout", "3600")
		batch := func(entry obj) func() obj {
			return grantInput(q, obj{"Entries": []obj{objMerged(obj{"Id": "a"}, entry)}})
		}
		q.send("held")
		held := obj{"ReceiptHandle": q.receiveOne().str("ReceiptHandle")}
		hide := objMerged(obj{"VisibilityTimeout": 3600}, held)

		u.check("ReceiveMessage", grantConsume, grantInput(q, nil))
		u.check("ChangeMessageVisibility", grantConsume, grantInput(q, hide))
		u.check("ChangeMessageVisibilityBatch", grantConsume, batch(hide))
		u.check("DeleteMessage", grantConsume, grantInput(q, held))
		u.check("DeleteMessageBatch", grantConsume, batch(held))
		u.check("SendMessage", grantProduce, grantInput(q, obj{"MessageBody": "x"}))
		u.check("SendMessageBatch", grantProduce, batch(obj{"MessageBody": "x"}))
		q.receiveN(4)
		c.equal(len(q.receive()), 0) // the refused sends stored nothing
	})
}

func TestSQS30_SQS31GrantsOnDeadLetters(t *testing.T) {
	eachSecured(t, func(c *conn) {
		u := newGrantUsers(c)
		dead := u.newQueue("-dead")
		source := u.newQueue("", "RedrivePolicy", jsonText(obj{"deadLetterTargetArn": dead.arn, "maxReceiveCount": 1}))
		u.check("ListDeadLetterSourceQueues", grantAny, grantInput(dead, nil))

		// At one message a second, the task runs until it is cancelled.
		letters := slices.Repeat([]obj{{"payload": 1}}, 1000)
		c.native("POST /v1/topics/"+dead.name+"/produce/batch?committed=true", jsonText(obj{"messages": letters})).is(200)
		u.check("StartMessageMoveTask", "mover", func() obj {
			return obj{"SourceArn": dead.arn, "DestinationArn": source.arn, "MaxNumberOfMessagesPerSecond": 1}
		})
		tasks := func() obj { return obj{"SourceArn": dead.arn} }
		u.check("ListMessageMoveTasks", "reader consumer mover", tasks)
		handle := c.call("ListMessageMoveTasks", tasks()).ok().list("Results")[0].str("TaskHandle")
		delete(u.byRole, "mover") // a task can be cancelled only once
		u.check("CancelMessageMoveTask", "consumer", func() obj { return obj{"TaskHandle": handle} })
	})
}

// Neither a dead-letter queue nor the destination of a move lets a user put messages into another's queue.
func TestSQS31_SQS76GrantsOnDestinations(t *testing.T) {
	eachSecured(t, func(c *conn) {
		u := newGrantUsers(c)
		foreign, dead, own := c.newQueue(), u.newQueue("-dead"), u.newQueue("")
		policy := func(target *queue) obj {
			return obj{"RedrivePolicy": jsonText(obj{"deadLetterTargetArn": target.arn, "maxReceiveCount": 1})}
		}
		u.check("CreateQueue", "", func() obj { return obj{"QueueName": u.prefix + "-new", "Attributes": policy(foreign)} })
		u.check("SetQueueAttributes", "", grantInput(own, obj{"Attributes": policy(foreign)}))
		c.equal(own.attributes().has("RedrivePolicy"), false)

		foreign.call("SetQueueAttributes", obj{"Attributes": policy(dead)}).ok()
		u.check("StartMessageMoveTask", "", func() obj { return obj{"SourceArn": dead.arn, "DestinationArn": foreign.arn} })
		u.check("StartMessageMoveTask", "", func() obj { return obj{"SourceArn": dead.arn} })
		c.equal(len(dead.via(u.byRole["owner"]).call("ListDeadLetterSourceQueues", nil).ok().strs("queueUrls")), 0)
	})
}

// grantRevocation is a way in which the root admin takes a user's access away, with the error that follows.
type grantRevocation struct {
	code, advice string
	revoke       func(root, user *conn)
}

func grantDeleteKey(root, user *conn) {
	root.native("DELETE /v1/users/"+user.user+"/access-keys/"+user.key.id, "").is(204)
}

var grantRevocations = []grantRevocation{
	{"InvalidClientTokenId", "was deleted", grantDeleteKey},
	{"InvalidClientTokenId", "was deleted", func(root, user *conn) { root.native("DELETE /v1/users/"+user.user, "").is(204) }},
	{"AccessDenied", "grants", func(root, user *conn) { root.native("PUT /v1/users/"+user.user+"/grants", `{"grants":[]}`).is(200) }},
}

// grantReplaceSecret deletes a key and brings its id back with another secret.
func grantReplaceSecret(root, user *conn) {
	grantDeleteKey(root, user)
	root.native("POST /v1/users/"+user.user+"/access-keys", jsonText(obj{"access_key_id": user.key.id, "secret_access_key": "new" + user.key.secret})).is(201)
}

func TestSQS17RevocationAppliesToRequestsUnderWay(t *testing.T) {
	eachOn(t, signWatched, func(c *conn) {
		q := c.newQueue()
		for _, tc := range append(slices.Clip(grantRevocations), grantRevocation{"SignatureDoesNotMatch", "secret", grantReplaceSecret}) {
			user := c.newUser("produce:" + q.name)
			user.signList().ok() // the node caches the key and its signing key
			send, w := user.request("SendMessage", obj{"QueueUrl": q.url, "MessageBody": "x"}), c.signDial()
			w.offer(send, len(send.body)).is(100)
			tc.revoke(c, user)
			w.finish().fails(tc.code).mentions(tc.advice)
			user.do(send).fails(tc.code).mentions(tc.advice)
			if tc.code == "SignatureDoesNotMatch" {
				user.signList(signSecret("new" + user.key.secret)).ok()
			}
		}
		c.equal(q.attributes("ApproximateNumberOfMessages").str("ApproximateNumberOfMessages"), "0")
	})
}

// grantPoll starts a long poll, and returns once the node has admitted it: of two polls by one user,
// the server of signWatched throttles the second.
func grantPoll(q *queue) (result func() *response) {
	c := q.c
	type outcome struct {
		r   *response
		err error
	}
	done := make(chan outcome, 2)
	for range 2 {
		poll := c.request("ReceiveMessage", obj{"QueueUrl": q.url, "WaitTimeSeconds": 20})
		go func() {
			r, err := c.try(c.Context(), poll)
			done <- outcome{r, err}
		}()
	}
	result = func() *response {
		o := <-done
		if o.err != nil {
			c.Fatal(o.err)
		}
		return o.r
	}
	result().fails("RequestThrottled")
	return result
}

// grantReceive receives a message with its attributes. It retries while another receive of the same user is in flight.
func grantReceive(q *queue) (message obj) {
	q.c.eventually("a message", func() bool {
		if r := q.call("ReceiveMessage", obj{"AttributeNames": []string{"All"}}); r.code != "RequestThrottled" && r.ok().has("Messages") {
			message = r.ok().list("Messages")[0]
		}
		return message != nil
	})
	return message
}

func TestSQS17RevocationAppliesToALongPoll(t *testing.T) {
	eachOn(t, signWatched, func(c *conn) {
		for _, tc := range append(slices.Clip(grantRevocations), grantRevocation{"InvalidClientTokenId", "was deleted", grantReplaceSecret}) {
			c.eventually("a poll to outlast its revocation", func() bool {
				q := c.newQueue("VisibilityTimeout", "3600")
				user := c.newUser("consume:" + q.name)
				result := grantPoll(q.via(user))
				tc.revoke(c, user)
				q.send("x")
				r := result()
				if r.status == 200 && !r.ok().has("Messages") {
					return false // the machine stalled until the poll was over
				}
				r.fails(tc.code).mentions(tc.advice)
				m := grantReceive(q)
				c.equal(m.num("Attributes", "ApproximateReceiveCount"), int64(1))
				return true
			})
		}
	})
}

func TestSQS17SecretsAreInNoLogOrResponse(t *testing.T) {
	eachOn(t, signWatched, func(c *conn) {
		q := c.newQueue()
		user := c.newUser("produce:" + q.name)
		token := "token" + c.name()
		secrets := []string{user.key.secret, user.password, token}
		var seen []*response
		for _, edit := range []func(*request){
			func(*request) {},
			signInQuery(600),
			signSecret("wrong"),
			signAged(1 << 50),
			func(r *request) { signInQuery(600)(r); r.key.secret = "wrong" },
			func(r *request) { r.key.id, r.key.secret = r.key.secret, r.key.id }, // swapped by mistake
			func(r *request) { r.key.id += ":" + r.key.secret + "/" },
			func(r *request) { r.unsigned = true; r.header.Set("Authorization", "AWS "+r.key.id+":"+r.key.secret) },
		} {
			for _, action := range []string{"SendMessage", "PurgeQueue"} { // the user may only send
				seen = append(seen, q.via(user).call(action, obj{"MessageBody": "x"}, edit, func(r *request) {
					r.header.Set("X-Amz-Security-Token", token)
					r.tamper = func(sent *http.Request) {
						if _, signature, ok := strings.Cut(sent.Header.Get("Authorization")+sent.URL.RawQuery, "Signature="); ok {
							secrets = append(secrets, signature)
						}
					}
				}))
			}
		}
		seen[0].ok()
		for _, path := range []string{"/metrics", "/v1/users", "/v1/users/" + user.user, "/v1/users/" + user.user + "/access-keys"} {
			seen = append(seen, c.native("GET "+path, "").is(200))
		}
		grantDeleteKey(c, user)
		seen = append(seen, user.signList().fails("InvalidClientTokenId"))

		last := c.newQueue()
		c.eventually("the log to be complete", func() bool { return c.server.node.Logged(last.name) })
		for _, secret := range secrets {
			for _, r := range seen {
				if strings.Contains(fmt.Sprint(r.header, r.body), secret) {
					c.Errorf("the response to %s has %q: %.500s", r.what, secret, r.body)
				}
			}
			for _, n := range c.server.nodes {
				c.equal(n.LogLines(secret), []string(nil))
			}
		}
	})
}
