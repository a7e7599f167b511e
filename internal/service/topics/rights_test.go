package topics

import (
	"context"
	"errors"
	"testing"

	"github.com/narad-mq/narad/internal/base/access"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/catalog"
)

// secured is a manager over the rig's store with security on.
func (g *rig) secured(t testing.TB) *Manager {
	t.Helper()
	for name, grants := range map[string][]model.Grant{
		"alice": {{Action: model.ActionCreate, Patterns: []string{"a-*"}}}, "ops": {{Action: model.ActionAdmin}}, "eve": nil,
	} {
		g.propose(t, catalog.CreateUser{Username: name, PasswordHash: "x", Grants: grants, At: 1})
	}
	m := g.over(g.store)
	m.Users = g.store
	return m
}

// as is a caller whose password was checked against the hash of secured's users.
func as(username string) access.Identity {
	return access.Identity{Username: username, Stamp: access.StampOf("x")}
}

// AZ-21 and AZ-22 as the leader applies them, whoever checked before.
func TestLeaderChecksRights(t *testing.T) {
	g := newRig(t)
	m := g.secured(t)
	ctx := context.Background()
	create := func(name, caller string) error {
		_, err := m.Create(ctx, CreateRequest{Name: name, Caller: as(caller)})
		return err
	}
	alter := func(caller string) error {
		_, err := m.Alter(ctx, "a-1", AlterRequest{Caller: as(caller), TopicSettings: settings{RetentionMS: ptr(int64(0))}})
		return err
	}
	schema := func(caller string) error {
		_, err := m.Alter(ctx, "a-1", AlterRequest{Schema: []byte("true"), Caller: as(caller)})
		return err
	}
	const stolen = `only the owner of topic "a-1" or an admin may modify it`
	const unknown = "invalid credentials"
	for _, tc := range []struct {
		name string
		err  error
		want string // "" = allowed
	}{
		{"create", create("a-1", "alice"), ""},
		{"create elsewhere", create("b-1", "alice"), "create not allowed for this topic name"},
		{"create by nobody", create("a-2", ""), unknown},
		{"create by a stranger", create("a-2", "mallory"), unknown},
		{"create without a grant", create("a-2", "eve"), "create not allowed for this topic name"},
		{"create by an admin", create("b-2", "ops"), ""},
		{"alter by the owner", alter("alice"), ""},
		{"alter by an admin", alter("ops"), ""},
		{"alter by another", alter("eve"), stolen},
		{"alter by nobody", alter(""), unknown},
		{"alter by a stranger", alter("mallory"), unknown},
		{"schema by another", schema("eve"), stolen},
		{"schema by the owner", schema("alice"), ""},
		{"delete by another", m.Delete(ctx, "a-1", as("eve")), stolen},
		{"delete by nobody", m.Delete(ctx, "a-1", as("")), unknown},
		{"delete with an old password", m.Delete(ctx, "a-1", access.Identity{Username: "alice", Stamp: 7}), unknown},
		{"delete of what is not there with an old password", m.Delete(ctx, "nowhere", access.Identity{Username: "alice", Stamp: 7}), unknown},
		{"delete by the owner", m.Delete(ctx, "a-1", as("alice")), ""},
	} {
		switch {
		case tc.want == "" && tc.err == nil:
		case tc.err == nil || tc.err.Error() != tc.want || errors.Is(tc.err, model.ErrUnauthenticated) != (tc.want == unknown):
			t.Errorf("%s: %v, want %q", tc.name, tc.err, tc.want)
		}
	}
	if v, ok := g.store.Topic("b-2"); !ok || v.Owner != "ops" {
		t.Errorf("%+v", v)
	}
	if err := m.Delete(ctx, "a-1", as("eve")); !errors.Is(err, model.ErrTopicNotFound) {
		t.Errorf("AZ-20: %v", err)
	}
}

// placing lets something happen while owners are chosen, between a create's check and its
// entry.
type placing struct {
	Placer
	do func()
}

func (p placing) Place(ctx context.Context, n, copies int, parents []string) ([][]string, func(), error) {
	p.do()
	return p.Placer.Place(ctx, n, copies, parents)
}

// AZ-23: a user that is deleted while its create is on the way leaves no topic to the next
// user of the name.
func TestAZ23ACreateDoesNotOutliveItsUser(t *testing.T) {
	g := newRig(t)
	m := g.secured(t)
	m.Placer = placing{m.Placer, func() { g.propose(t, catalog.RemoveUser{Username: "alice"}) }}
	_, err := m.Create(context.Background(), CreateRequest{Name: "a-1", Caller: as("alice")})
	must(t, err)
	if v, ok := g.store.Topic("a-1"); !ok || v.Owner != "" {
		t.Errorf("%+v", v)
	}
}
