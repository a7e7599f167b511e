package conformance

import (
	"fmt"
	"regexp"
	"strings"
	"time"
)

const (
	textNoKey    = "access key not found"
	chosenSecret = "theS3cretThatAnAdminChose"
)

type accessKey struct {
	ID         string `json:"access_key_id"`
	Secret     string `json:"secret_access_key"`
	Username   string `json:"username"`
	CreatedAt  int64  `json:"created_at_ms"`
	CreatedBy  string `json:"created_by"`
	Encryption string `json:"encryption"`
}

// sealing is a secured server whose cluster secret can encrypt access keys, asked as its root admin.
func (p *probe) sealing() *server {
	p.Helper()
	p.oursOnly()
	return p.shared("sealing", append(secure(), sealingSecret)...)
}

func keysOf(user *server) string { return " /v1/users/" + user.user + "/access-keys" }

func chosenKey(id, secret string) string {
	return fmt.Sprintf(`{"access_key_id":%q,"secret_access_key":%q}`, id, secret)
}

// newKeyID returns an id that no other check uses.
func newKeyID() string {
	return "K" + regexp.MustCompile(`[^A-Za-z0-9]`).ReplaceAllString(unique(), "")
}

func (p *probe) newAccessKey(by, user *server, body string) (k accessKey) {
	p.Helper()
	p.ask(by, "POST"+keysOf(user), body).is(201, "").has("Cache-Control", "no-store").decode(&k)
	return k
}

// hasKeys wants exactly these keys, in this order and without their secrets.
func (p *probe) hasKeys(by, user *server, keys ...accessKey) {
	p.Helper()
	var list struct {
		Keys []accessKey `json:"access_keys"`
	}
	a := p.ask(by, "GET"+keysOf(user), "").is(200, "").mentions("secret", 0).mentions("null", 0)
	a.decode(&list)
	for i := range keys {
		keys[i].Secret = ""
	}
	if fmt.Sprint(list.Keys) != fmt.Sprint(keys) {
		a.fatalf("want %+v", keys)
	}
}

// accessKeyChecks are KEY.
var accessKeyChecks = map[string]check{
	"KEY-1": func(p *probe) {
		root := p.sealing()
		user, other, admin := p.newUser(root), p.newUser(root, grant("create", "*")), p.newUser(root, `{"action":"admin"}`)
		own, given := p.newAccessKey(user, user, "{}"), p.newAccessKey(admin, user, "{}")
		for _, line := range []string{"POST" + keysOf(user), "GET" + keysOf(user), "DELETE" + keysOf(user) + "/" + own.ID, "GET /v1/users/missing/access-keys"} {
			p.ask(other, line, "").is(403, textAdmin)
		}
		p.ask(other, "DELETE"+keysOf(other)+"/"+own.ID, "").is(404, textNoKey)
		p.ask(user, "DELETE"+keysOf(user)+"/"+given.ID, "").is(204, "")
		p.hasKeys(admin, user, own)
		p.ask(admin, "POST"+keysOf(root), "{}").is(403, "only the root admin may add its access keys")
		p.ask(admin, "DELETE"+keysOf(root)+"/"+p.newAccessKey(root, root, "{}").ID, "").is(204, "")
		p.ask(root.as(own.ID, own.Secret), "GET /v1/topics", "").is(401, "invalid credentials")
	},
	"KEY-2": func(p *probe) {
		root := p.sealing()
		user, began := p.newUser(root), time.Now().Add(-time.Minute).UnixMilli()
		a, b := p.newAccessKey(root, user, ""), p.newAccessKey(user, user, "{}")
		if !regexp.MustCompile(`^[A-Z0-9]{20} [A-Za-z0-9]{40}$`).MatchString(a.ID+" "+a.Secret) || a.ID == b.ID || a.Secret == b.Secret ||
			a.Username != user.user || a.CreatedBy != root.user || b.CreatedBy != user.user || a.CreatedAt < began || a.Encryption != "current" {
			p.Fatalf("keys %+v and %+v", a, b)
		}
	},
	"KEY-3": func(p *probe) {
		root := p.sealing()
		user, id := p.newUser(root), newKeyID()
		for _, body := range []string{
			`{"access_key_id":"abc"}`, `{"secret_access_key":"` + chosenSecret + `"}`, `{"name":"a"}`, chosenKey("", ""),
			chosenKey("ab", chosenSecret), chosenKey(long(129), chosenSecret), chosenKey("a-b", chosenSecret), chosenKey("äbc", chosenSecret),
			chosenKey(id, chosenSecret[:15]), chosenKey(id, "S3cret"+long(123)), chosenKey(id, chosenSecret+"/"), chosenKey(chosenSecret, chosenSecret),
		} {
			p.ask(root, "POST"+keysOf(user), body).is(400, "").mentions("S3cret", 0)
		}
		p.ask(user, "POST"+keysOf(user), chosenKey(id, chosenSecret)).is(403, "only an admin may choose the id and secret of an access key")
		longest := id + strings.Repeat("z", 128-len(id))
		short, full := p.newAccessKey(root, user, chosenKey(id, chosenSecret[:16])), p.newAccessKey(root, user, chosenKey(longest, long(128)))
		if short.ID != id || full.ID != longest || short.Secret+full.Secret != "" {
			p.Fatalf("keys %+v and %+v", short, full)
		}
		for _, holder := range []*server{user, p.newUser(root)} {
			p.ask(root, "POST"+keysOf(holder), chosenKey(id, chosenSecret)).is(409, "an access key with this id already exists")
		}
	},
	"KEY-4": func(p *probe) {
		user := p.newUser(p.sealing())
		var last accessKey
		for range 5 {
			last = p.newAccessKey(user, user, "{}")
		}
		p.ask(user, "POST"+keysOf(user), "{}").is(409, "…has 5 access keys, which is the limit; delete one first")
		p.ask(user, "DELETE"+keysOf(user)+"/"+last.ID, "").is(204, "")
		p.newAccessKey(user, user, "{}")
	},
	"KEY-5": func(p *probe) {
		p.oursOnly()
		s := p.secured() // its secret is none or a phrase
		p.ask(s, "POST"+keysOf(s), "{}").is(412, "precondition failed: access keys are encrypted with NARAD_CLUSTER_SECRET, …").mentions("openssl rand -hex 32", 1)
		p.hasKeys(s, s)
		open, name := p.open(), p.name()
		p.ask(open, "POST /v1/users", fmt.Sprintf(`{"username":%q,"password":"x"}`, name)).is(201, "")
		p.ask(open, "POST /v1/users/"+name+"/access-keys", "{}").is(412, "precondition failed: access keys require security.enabled…")
		p.ask(open, "DELETE /v1/users/"+name, "").is(204, "")
	},
	"KEY-6": func(p *probe) {
		root := p.sealing()
		user := p.newUser(root)
		p.hasKeys(user, user)
		first, second := p.newAccessKey(user, user, "{}"), p.newAccessKey(root, user, chosenKey(newKeyID(), chosenSecret))
		p.hasKeys(user, user, first, second)
		p.ask(root, "GET /v1/users/"+user.user, "").is(200, "").mentions(first.ID, 0)
		p.ask(root, "POST /v1/cluster/reencrypt-remotes", "").is(200, "").mentions(first.ID, 1).mentions(`"reencrypted":[]`, 2)
	},
	"KEY-7": func(p *probe) {
		root := p.sealing()
		user := p.newUser(root)
		gone, kept := p.newAccessKey(user, user, "{}"), p.newAccessKey(user, user, "{}")
		p.ask(user, "DELETE"+keysOf(user)+"/"+gone.ID, "").is(204, "")
		for _, id := range []string{gone.ID, strings.ToLower(kept.ID), "a-b", long(129)} {
			p.ask(user, "DELETE"+keysOf(user)+"/"+id, "").is(404, textNoKey)
		}
		p.ask(root, "PUT /v1/users/"+user.user+"/password", `{"new_password":"another"}`).is(204, "")
		p.hasKeys(root, user, kept)
		p.ask(root, "DELETE /v1/users/"+user.user, "").is(204, "")
		p.ask(root, "POST /v1/users", fmt.Sprintf(`{"username":%q,"password":"x"}`, user.user)).is(201, "")
		p.hasKeys(root, user)
		p.newAccessKey(root, user, chosenKey(kept.ID, chosenSecret))
	},
}
