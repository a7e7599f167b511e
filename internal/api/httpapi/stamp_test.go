package httpapi

import (
	"testing"

	"golang.org/x/crypto/bcrypt"

	"github.com/narad-mq/narad/internal/base/access"
	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/base/telemetry"
	"github.com/narad-mq/narad/internal/cluster/catalog"
)

// past is a replica of the users that stands still, as a node's that lags.
type past struct {
	accounts map[string]model.Account
	caughtUp bool
}

func (p *past) User(name string) (model.Account, bool, error) {
	acct, ok := p.accounts[name]
	return acct, ok, nil
}

func (p *past) UsersVersion() uint64 { return 1 }

func (p *past) CaughtUp() bool { return p.caughtUp }

// newLaggingFront is newFront of a node that knows the leader's users as they are now, for
// good.
func newLaggingFront(t *testing.T, leader *node) (*server, *past) {
	t.Helper()
	p := &past{accounts: map[string]model.Account{}, caughtUp: true}
	list, err := leader.store.Users()
	if err != nil {
		t.Fatal(err)
	}
	for _, u := range list {
		acct, _, err := leader.store.User(u.Username)
		if err != nil {
			t.Fatal(err)
		}
		p.accounts[u.Username] = acct
	}
	auth := access.New(access.Options{Users: p, Clock: clock.Real(), Logger: telemetry.Discard(), Cost: bcrypt.MinCost})
	t.Cleanup(func() { _ = auth.Close() })
	front, _ := newFront(t, leader, true)
	be := front.parts
	be.Auth = auth
	front.open(be)
	return front, p
}

// A node that lags lets an old password in. The leader, which acts for its user, does not:
// it answers every change as if it had been asked itself.
func TestAZ22_LeaderRefusesWhatAnotherNodeLetIn(t *testing.T) {
	leader := newSecuredNode(t, nil)
	front, _ := newLaggingFront(t, leader)
	for _, name := range []string{"p", "c", "linked"} {
		leader.createAsOps(t, name)
	}
	leader.do(t, "POST", "/v1/topics/p/children", `{"child":"linked"}`, as("ops")).expect(t, 200, "linked")
	front.do(t, "PUT", "/v1/users/eve/grants", `{"grants":[]}`, as("ops")).expect(t, 200, "eve")

	leader.do(t, "PUT", "/v1/users/ops/password", `{"new_password":"rotated"}`, as("admin")).expect(t, 204, "")
	const refused = `{"error":"invalid credentials","code":"invalid_credentials"}` + "\n"
	for _, r := range []struct{ method, path, body string }{
		{"POST", "/v1/topics", `{"name":"evil"}`},
		{"PATCH", "/v1/topics/p", `{"partitions":9}`},
		{"POST", "/v1/topics/p/children", `{"child":"c"}`},
		{"DELETE", "/v1/topics/p/children/linked", ""},
		{"DELETE", "/v1/topics/p", ""},
		{"DELETE", "/v1/topics/nowhere", ""},
		{"POST", "/v1/users", `{"username":"evil","password":"evil"}`},
		{"PUT", "/v1/users/eve/grants", `{"grants":[{"action":"create","patterns":["*"]}]}`},
		{"PUT", "/v1/users/eve/password", `{"new_password":"evil"}`},
		{"DELETE", "/v1/users/eve", ""},
	} {
		for where, node := range map[string]*server{"the leader": leader.server, "a node that lags": front} {
			a := node.do(t, r.method, r.path, r.body, as("ops"))
			if a.status != 401 || a.body != refused || len(a.header.Values("WWW-Authenticate")) != 1 || a.header.Get("WWW-Authenticate") != challenge {
				t.Errorf("%s %s at %s: %d %q %v", r.method, r.path, where, a.status, a.body, a.header)
			}
		}
	}
	leader.do(t, "GET", "/v1/users/eve", "", as("admin")).expect(t, 200, `"username":"eve"`)
	if v, ok := leader.store.Topic("p"); !ok || v.Partitions != 3 || len(v.Children) != 1 {
		t.Errorf("the topic was changed: %+v", v)
	}

	// A user that was deleted, and one of the same name after it.
	leader.do(t, "DELETE", "/v1/users/alice", "", as("admin")).expect(t, 204, "")
	front.do(t, "POST", "/v1/topics", `{"name":"alice-1"}`, as("alice")).expect(t, 401, refused)
	leader.user(t, "alice", false, model.Grant{Action: model.ActionAdmin})
	front.do(t, "POST", "/v1/topics", `{"name":"alice-1"}`, as("alice")).expect(t, 401, refused)
}

// createAsOps makes a topic on a secured node.
func (n *node) createAsOps(t testing.TB, name string) {
	t.Helper()
	n.do(t, "POST", "/v1/topics", `{"name":"`+name+`"}`, as("ops")).expect(t, 201, name)
}

// A node that was never current since its start may know passwords and grants of long ago:
// it lets nobody in, to produce neither.
func TestAUTH14_NobodyIsLetInBeforeTheReplicaWasCurrent(t *testing.T) {
	leader := newSecuredNode(t, nil)
	front, p := newLaggingFront(t, leader)
	p.caughtUp = false
	const refused = `{"error":"no credentials can be checked yet: this node has not caught up with the cluster since its start","code":"not_ready"}` + "\n"
	for _, r := range []struct{ method, path, body string }{
		{"GET", "/v1/topics", ""}, {"POST", "/v1/topics/alice-1/produce", "{}"}, {"GET", "/v1/topics/alice-1/consume", ""},
		{"POST", "/v1/topics/alice-1/ack", "{}"}, {"POST", "/v1/users", "{}"}, {"GET", "/metrics", ""}, {"GET", "/nowhere", ""},
	} {
		for _, who := range []string{as("ops"), basic("ops", "wrong"), as("nobody")} {
			if a := front.do(t, r.method, r.path, r.body, who); a.status != 503 || a.body != refused || a.header.Get("Retry-After") != "1" {
				t.Errorf("%s %s: %d %q %v", r.method, r.path, a.status, a.body, a.header)
			}
		}
		front.do(t, r.method, r.path, r.body).expect(t, 401, "authentication required")
	}
	front.do(t, "GET", "/healthz", "").expect(t, 200, "ok")
	p.caughtUp = true
	front.do(t, "GET", "/v1/topics", "", as("ops")).expect(t, 200, "topics")
}

// What is derived from the users acts on a change from the moment the replica shows it.
func TestAUTH5_ChangesOfUsersCountFromTheNextRequest(t *testing.T) {
	n := newSecuredNode(t, nil)
	n.createAsOps(t, "alice-1")
	produce := func(who string) int { return n.do(t, "POST", "/v1/topics/alice-1/produce", "{}", who).status }
	for i := range 20 {
		if got := produce(as("cara")); got != 202 {
			t.Fatalf("%d: with the grant: %d", i, got)
		}
		n.propose(t, catalog.SetGrants{Username: "cara", At: 2})
		if got := produce(as("cara")); got != 403 {
			t.Fatalf("%d: after the grant was taken: %d", i, got)
		}
		n.propose(t, catalog.SetGrants{Username: "cara", Grants: []model.Grant{{Action: model.ActionProduce, Patterns: []string{"*"}}}, At: 2})
		if got := produce(as("cara")); got != 202 {
			t.Fatalf("%d: after it was given back: %d", i, got)
		}
		hash, err := bcrypt.GenerateFromPassword([]byte("next"), bcrypt.MinCost)
		if err != nil {
			t.Fatal(err)
		}
		n.propose(t, catalog.SetPassword{Username: "cara", PasswordHash: string(hash), At: 3})
		if got := produce(basic("cara", "next")); got != 202 {
			t.Fatalf("%d: the new password: %d", i, got)
		}
		if got := produce(as("cara")); got != 401 {
			t.Fatalf("%d: the old password: %d", i, got)
		}
		n.propose(t, catalog.RemoveUser{Username: "cara"})
		if got := produce(basic("cara", "next")); got != 401 {
			t.Fatalf("%d: after the user was removed: %d", i, got)
		}
		n.user(t, "cara", false, model.Grant{Action: model.ActionProduce, Patterns: []string{"*"}})
	}
}

// A password that is set to what it was while a change is on its way costs its user nothing.
func TestAZ22_TheSamePasswordSetAgainRefusesNobody(t *testing.T) {
	leader := newSecuredNode(t, nil)
	be := leader.parts
	times := 0
	be.Topics = between{be.Topics, func() {
		if times++; times%2 == 1 {
			hash, err := bcrypt.GenerateFromPassword([]byte("ops-pw"), bcrypt.MinCost)
			if err != nil {
				t.Error(err)
			}
			leader.propose(t, catalog.SetPassword{Username: "ops", PasswordHash: string(hash), At: 2})
		}
	}}
	leader.open(be)
	front, _ := newFront(t, leader, true)
	for name, s := range map[string]*server{"here": leader.server, "through-another": front} {
		s.do(t, "POST", "/v1/topics", `{"name":"`+name+`"}`, as("ops")).expect(t, 201, name)
		s.do(t, "PATCH", "/v1/topics/"+name, `{"partitions":5}`, as("ops")).expect(t, 200, `"partitions":5`)
		s.do(t, "DELETE", "/v1/topics/"+name, "", as("ops")).expect(t, 204, "")
	}
	if times != 12 {
		t.Errorf("%d decisions, want 2 for each change", times)
	}
}
