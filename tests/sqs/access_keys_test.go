package sqs

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"testing"

	"github.com/narad-mq/narad/client"
	"github.com/narad-mq/narad/internal/testing/testutil"
)

func (c *conn) withKey(key accessKey) *conn {
	other := *c
	other.key = key
	return &other
}

// keyWorksEverywhere asks each member once, without a pause.
func (c *conn) keyWorksEverywhere(key accessKey, works bool) {
	c.Helper()
	for _, n := range c.server.nodes {
		if r := c.on(n).withKey(key).call("ListQueues", nil); works {
			r.ok()
		} else {
			r.fails("InvalidClientTokenId")
		}
	}
}

func TestSQS102AKeyWorksOnEveryNodeFromItsCreationToItsDeletion(t *testing.T) {
	eachSecured(t, func(c *conn) {
		user := c.newUser()
		keys := "/v1/users/" + user.user + "/access-keys"
		for _, n := range c.server.nodes {
			key := user.on(n).newKey(user.user)
			c.keyWorksEverywhere(key, true)
			user.on(n).native("DELETE "+keys+"/"+key.id, "").is(204)
			c.keyWorksEverywhere(key, false)
		}

		// An id that is used again has only its new secret.
		reused := accessKey{user.key.id, "secret" + c.name()}
		c.native("DELETE "+keys+"/"+reused.id, "").is(204)
		c.native("POST "+keys, jsonText(obj{"access_key_id": reused.id, "secret_access_key": reused.secret})).is(201)
		c.keyWorksEverywhere(reused, true)
		user.call("ListQueues", nil).fails("SignatureDoesNotMatch")

		c.native("DELETE /v1/users/"+user.user, "").is(204)
		c.keyWorksEverywhere(reused, false)
		c.native("POST /v1/users", jsonText(obj{"username": user.user, "password": "x"})).is(201)
		c.keyWorksEverywhere(reused, false)
	})
}

func TestSQS102AKeyActsAsItsUser(t *testing.T) {
	eachSecured(t, func(c *conn) {
		name := c.name()
		user := c.newUser("create:" + name + "*")
		user.call("CreateQueue", obj{"QueueName": c.name()}).fails("AccessDenied")
		c.native("PUT /v1/users/"+user.user+"/password", `{"new_password":"another"}`).is(204)
		user.call("CreateQueue", obj{"QueueName": name}).ok()
		defer c.queueNamed(name).drop()
		c.equal(c.native("GET /v1/topics/"+name, "").is(200).json().str("owner"), user.user)
		c.native("PUT /v1/users/"+user.user+"/grants", `{"grants":[]}`).is(200)
		user.call("CreateQueue", obj{"QueueName": name + "2"}).fails("AccessDenied")
	})
}

// Of more keys than a user may have, added at once through all nodes, exactly five are stored, and each works.
func TestSQS102KeysAddedAtOnce(t *testing.T) {
	eachSecured(t, func(c *conn) {
		user, made := c.newUser(), make([]client.AccessKey, 8)
		var all sync.WaitGroup
		for i := range made {
			root := c.server.nodes[i%len(c.server.nodes)].Client(client.WithBasicAuth(c.user, c.password))
			all.Go(func() { made[i], _ = root.CreateAccessKey(c.Context(), user.user) }) // the list below shows the outcome
		}
		all.Wait()
		stored := len(c.native("GET /v1/users/"+user.user+"/access-keys", "").is(200).json().list("access_keys"))
		if stored > 5 || stored < 5 && !c.server.hadElection() {
			c.Fatalf("%d keys", stored)
		}
		for _, key := range made {
			if key.ID != "" {
				c.keyWorksEverywhere(accessKey{key.ID, key.Secret}, true)
			}
		}
	})
}

// A key keeps working through a change of the cluster secret. Using it puts its secret in no log or file.
func TestSQS102ChangeOfTheClusterSecret(t *testing.T) {
	t.Parallel()
	node := testutil.NewNode(t, t.TempDir())
	var key accessKey
	var logs []string
	restart := func(secret, previous string) (conns [2]*conn) {
		node.Kill()
		logs = append(logs, node.LogLines()...)
		node.Env = append(securedEnv(), "NARAD_LOG_LEVEL=debug", "NARAD_CLUSTER_SECRET="+secret, "NARAD_CLUSTER_SECRET_PREVIOUS="+previous)
		node.Start()
		s := &server{url: node.URL, node: node, nodes: []*testutil.Node{node}, secured: true, rootKey: key}
		return [2]*conn{connect(t, s, protoJSON), connect(t, s, protoQuery)}
	}
	first, second := strings.Repeat("a1", 32), strings.Repeat("b2", 32)
	c := restart(first, "")[0]
	key = c.newKey(c.user)
	for _, c := range restart(second, "") {
		c.call("ListQueues", nil).fails("InternalFailure").mentions("cannot be decrypted", "NARAD_CLUSTER_SECRET_PREVIOUS")
	}
	for _, c := range restart(second, first) {
		c.call("ListQueues", nil).ok()
		c.native("POST /v1/cluster/reencrypt-remotes", "").is(200)
	}
	for _, c := range restart(second, "") {
		c.call("ListQueues", nil).ok()
	}
	node.Stop()
	if strings.Contains(strings.Join(append(logs, node.LogLines()...), ""), key.secret) {
		t.Error("the secret is in the log")
	}
	err := filepath.WalkDir(node.Dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		content, err := os.ReadFile(path)
		if strings.Contains(string(content), key.secret) {
			t.Errorf("the secret is in %s", path)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}

// While the Raft leader runs the release before access keys, no key is stored, and the error names that member.
func TestSQS102KeysWaitForEveryMember(t *testing.T) {
	testutil.Long(t)
	if runtime.GOOS != "linux" {
		t.Skip("only Linux has all of 127/8")
	}
	t.Parallel()
	nodes := testutil.ClusterNodes(t, 3, clusterHosts(), securedEnv()...)
	old, upgraded := nodes[0], nodes[1]
	old.Binary = testutil.ReleaseBinary(t, testutil.ReleaseFormat2)
	old.Env = append(old.Env, "NARAD_CLUSTER_PEERS=") // it forms the cluster alone, and so leads it
	testutil.StartNodes(t, old)
	old.Stop()
	old.Env = old.Env[:len(old.Env)-1]
	testutil.StartNodes(t, old)
	testutil.StartNodes(t, nodes[1:]...)

	c := connect(t, &server{url: upgraded.URL, node: upgraded, nodes: nodes, cluster: true, secured: true}, protoJSON)
	const keys = " /v1/users/admin/access-keys"
	rejection := c.native("POST"+keys, "{}").is(412).json()
	c.equal(rejection.str("code"), "old_release")
	c.equal(strings.Contains(rejection.str("error"), fmt.Sprintf("%q", old.ID)), true)
	c.equal(c.native("DELETE"+keys+"/ANYKEY", "").is(404).json().str("code"), "access_key_not_found")
	c.equal(len(c.native("GET"+keys, "").is(200).json().list("access_keys")), 0)
	c.native("POST /v1/cluster/reencrypt-remotes", "").is(200)
	c.withKey(accessKey{"ANYKEY", "any"}).call("ListQueues", nil).fails("InvalidClientTokenId")
}
