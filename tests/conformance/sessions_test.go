package conformance

import (
	"fmt"
	"time"
)

const (
	textSessionEnded = "the session has expired or was ended; sign in again"
	bearerChallenge  = `Bearer realm="narad"`
)

type session struct {
	Token     string `json:"token"`
	Username  string `json:"username"`
	ExpiresAt int64  `json:"expires_at_ms"`
}

func (s session) header() string { return "Authorization: Bearer " + s.Token }

func (p *probe) signIn(user *server) (s session) {
	p.Helper()
	p.ask(user, "POST /v1/session", "").is(201, "").has("Cache-Control", "no-store").has("Set-Cookie", "").decode(&s)
	return s
}

// everyNode returns each node of a server's cluster, to be asked without a password.
func everyNode(s *server) []*server {
	nodes := []*server{s.anonymous()}
	for _, mate := range s.mates {
		nodes = append(nodes, reach(mate))
	}
	return nodes
}

// askEverywhere sends a request with the session's token to every node. A node may take a moment to learn of a change.
func (p *probe) askEverywhere(root *server, s session, line string, status int, text string) {
	p.Helper()
	for _, node := range everyNode(root) {
		p.eventually(func() bool { return p.ask(node, line, "", s.header()).status == status }, fmt.Sprint(line, " returns ", status))
		p.ask(node, line, "", s.header()).is(status, text)
	}
}

// sessionChecks are SES.
var sessionChecks = map[string]check{
	"SES-1": func(p *probe) {
		p.oursOnly()
		root := p.secured()
		user, before := p.newUser(root, grant("create", "*")), time.Now()
		s := p.signIn(user)
		if lifetime := time.UnixMilli(s.ExpiresAt).Add(-12 * time.Hour); s.Username != user.user || lifetime.Before(before.Add(-time.Minute)) || lifetime.After(time.Now().Add(time.Minute)) {
			p.Errorf("signed in as %s until %d; want %s, for 12 hours", s.Username, s.ExpiresAt, user.user)
		}
		p.askEverywhere(root, s, "GET /v1/session", 200, "") // until every node knows the user
		for _, node := range everyNode(root) {               // a change, which most nodes forward to the Raft leader
			name := p.name()
			p.ask(node, "POST /v1/topics", fmt.Sprintf(`{"name":%q}`, name), s.header()).is(201, "").mentions(`"owner":"`+user.user+`"`, 1)
			p.ask(node, "DELETE /v1/topics/"+name, "", s.header()).is(204, "")
		}
		p.ask(root.anonymous(), "POST /v1/topics/missing/produce", "a=b", s.header(), bare, form).is(415, textCrossSite)
		p.ask(root.anonymous(), "POST /v1/session", "", s.header()).is(403, "signing in needs the password…")
		p.ask(root.as(user.user, "wrong"), "POST /v1/session", "").is(401, textCredentials)
		p.ask(p.open(), "POST /v1/session", "").is(412, "…requires security.enabled…")
	},
	"SES-3": func(p *probe) {
		p.oursOnly()
		root := p.secured()
		user, topic := p.newUser(root), p.newTopic(root)
		s, describe, users := p.signIn(user), "GET /v1/topics/"+topic, " /v1/users/"+user.user
		p.askEverywhere(root, s, describe, 403, textRead)
		p.ask(root, "PUT"+users+"/grants", `{"grants":[`+grant("read", topic)+`]}`).is(200, "")
		p.ask(root.anonymous(), describe, "", s.header()).is(200, "")
		p.askEverywhere(root, s, describe, 200, "")

		p.ask(root, "PUT"+users+"/password", fmt.Sprintf(`{"new_password":%q}`, userPassword)).is(204, "")
		p.ask(root.anonymous(), describe, "", s.header()).is(401, textSessionEnded)
		p.askEverywhere(root, s, describe, 401, textSessionEnded)

		s = p.signIn(user)
		p.ask(root, "DELETE"+users, "").is(204, "")
		p.askEverywhere(root, s, "GET /v1/session", 401, textSessionEnded)
	},
	"SES-4": func(p *probe) {
		p.oursOnly()
		root := p.secured()
		user := p.newUser(root, grant("read", "a*"))
		shows := func(a *answer, want string) {
			p.Helper()
			if a.is(200, ""); a.body != want+"\n" {
				a.fatalf("want %s", want)
			}
		}
		s := p.signIn(user)
		self := `{"security_enabled":true,"username":"` + user.user + `","admin":false,"grants":[{"action":"read","patterns":["a*"]}]`
		shows(p.ask(user, "GET /v1/session", ""), self+"}")
		shows(p.ask(root.anonymous(), "GET /v1/session", "", s.header()), fmt.Sprintf(`%s,"expires_at_ms":%d}`, self, s.ExpiresAt))
		shows(p.ask(root.anonymous(), "GET /v1/session", ""), `{"security_enabled":true,"username":"","admin":false,"grants":[]}`)
		shows(p.ask(p.open(), "GET /v1/session", "", s.header()), `{"security_enabled":false,"username":"","admin":true,"grants":[]}`)
		p.ask(root, "GET /v1/session", "").is(200, "").mentions(`"admin":true,"root":true`, 1)
		p.ask(root.as(user.user, "wrong"), "GET /v1/session", "").is(401, textCredentials)
	},
	"SES-5": func(p *probe) {
		p.oursOnly()
		root := p.secured()
		user, node := p.newUser(root), root.anonymous()
		ended, other := p.signIn(user), p.signIn(user)
		p.ask(node, "DELETE /v1/session", "", ended.header()).is(204, "")
		p.ask(node, "GET /v1/topics", "", ended.header()).is(401, textSessionEnded)
		p.ask(node, "DELETE /v1/session", "", ended.header()).is(401, textSessionEnded)
		p.ask(node, "GET /v1/topics", "", other.header()).is(200, "")
		p.ask(user, "DELETE /v1/session", "").is(400, "…no session to end…")
		p.ask(p.open(), "DELETE /v1/session", "").is(400, "…no session to end…")
	},
	"SES-6": func(p *probe) {
		p.oursOnly()
		node := p.secured().anonymous()
		p.ask(node.as("nobody-"+unique(), "x"), "POST /v1/session", "").is(401, textCredentials).has("Www-Authenticate", bearerChallenge)
		p.ask(node, "GET /v1/topics", "", "Authorization: bearer nst1.AAAA").is(401, textSessionEnded).has("Www-Authenticate", bearerChallenge)
		p.ask(node, "GET /v1/topics", "", "X-Narad-Client: narad-console").is(401, textAuthRequired).has("Www-Authenticate", bearerChallenge)
	},
}
