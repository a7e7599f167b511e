package httpapi

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"

	"github.com/narad-mq/narad/internal/base/access"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/noderpc"
	"github.com/narad-mq/narad/internal/cluster/peer"
	"github.com/narad-mq/narad/internal/service/request"
	"github.com/narad-mq/narad/internal/service/users"
)

// Change implements peer.Changes: it makes a change on this node on behalf of a caller
// that another node let in, and answers what this node would answer a client. The password
// and the rights that count are those of ch.Caller in this node's replica. A node that does not lead
// answers 421 and forwards nothing. The audit line is the other node's.
func (a *API) Change(ctx context.Context, op noderpc.Op, ch peer.Change) peer.Answer {
	answer := recorder{header: http.Header{}}
	req := (&http.Request{Body: io.NopCloser(bytes.NewReader(ch.JSON)), ContentLength: int64(len(ch.JSON))}).WithContext(ctx)
	c := &call{
		api: a, req: req, resp: &answer, stopping: a.stopping, start: a.clock.Now(), onBehalf: true,
		caller: access.OnBehalf(ch.Caller), topic: ch.Topic, child: ch.Child, route: &unmatched,
	}
	if ch.Force {
		c.query = "force=true"
	}
	err := a.change(c, op, ch)
	switch {
	case err == nil:
	case errors.Is(err, model.ErrNotLeader) && !errors.Is(err, model.ErrOutcomeUnknown) && !errors.Is(err, errPartly):
		a.refuse(c, &refusal{Status: 421, Code: "not_leader", Text: model.ErrNotLeader.Error(), Cause: err})
	default:
		a.refuse(c, err)
	}
	out := peer.Answer{Status: answer.status, ContentType: answer.header.Get("Content-Type"), Body: answer.body.Bytes()}
	for _, name := range slices.Sorted(maps.Keys(answer.header)) {
		switch name {
		case "Content-Type", "Content-Length", "Connection": // told apart, or about this node's connections
		default:
			out.Header = append(out.Header, noderpc.Header{Name: name, Value: answer.header.Get(name)})
		}
	}
	return out
}

// errPartly marks the refusal of a change of which a part is applied: it must not be sent
// to another node as if nothing had happened.
var errPartly = errors.New("an earlier part of the change is applied")

// change runs the handler of an operation.
func (a *API) change(c *call, op noderpc.Op, ch peer.Change) error {
	be := a.serving.Load()
	switch {
	case be == nil:
		return request.ErrNotReady
	case be.Forward != nil && !be.Forward.LeaderIsHere():
		return model.ErrNotLeader
	}
	c.shownBy = be.Forward
	i := slices.IndexFunc(routes[:], func(r route) bool { return r.change == op })
	if i < 0 {
		return request.Invalid(fmt.Sprintf("operation %s is no change of metadata", op))
	}
	c.route = &routes[i]
	switch op {
	case noderpc.OpCreateUser, noderpc.OpUpdateUser, noderpc.OpDeleteUser:
		return a.changeUser(c, be, op, ch)
	case noderpc.OpRemoteWrite:
		return a.decideRemote(c, be)
	}
	return c.route.handle(a, c, be)
}

// changeUser decides a change of users that another node prepared: passwords were hashed
// there, and never travel.
func (a *API) changeUser(c *call, be *Backends, op noderpc.Op, ch peer.Change) error {
	ctx, cancel := a.changeContext(c.req)
	defer cancel()
	switch op {
	case noderpc.OpCreateUser:
		var n users.NewUser
		if err := a.readJSON(c, errUserBody, &n); err != nil {
			return err
		}
		u, err := be.Authority.CreateUser(ctx, ch.Caller, n)
		if err != nil {
			return err
		}
		return a.sendJSON(c, 201, u)
	case noderpc.OpUpdateUser:
		var up users.Update
		if err := a.readJSON(c, errUserBody, &up); err != nil {
			return err
		}
		if up.Grants == nil {
			c.route, _ = resolve("PUT", "/v1/users/-/password")
		}
		u, err := be.Authority.UpdateUser(ctx, ch.Caller, up)
		if err != nil {
			return err
		}
		return a.sendJSON(c, 200, u)
	}
	var d userName
	if err := a.readJSON(c, errUserBody, &d); err != nil {
		return err
	}
	if err := be.Authority.DeleteUser(ctx, ch.Caller, d.Username); err != nil {
		return err
	}
	c.empty(204)
	return nil
}

// userName is the JSON of a delete.
type userName struct {
	Username string `json:"username"`
}

// userLeader has the leader decide changes of users, wherever it is.
type userLeader struct {
	local   users.Leader // decides while this node leads
	forward Forward
}

// NewUserLeader returns who decides changes of users: local while this node leads, else
// the leader that f reaches.
func NewUserLeader(local users.Leader, f Forward) users.Leader { return &userLeader{local, f} }

// CreateUser implements users.Leader.
func (l *userLeader) CreateUser(ctx context.Context, caller access.Identity, n users.NewUser) (u model.User, err error) {
	if l.forward.LeaderIsHere() {
		return l.local.CreateUser(ctx, caller, n)
	}
	err = sendChange(ctx, l.forward, noderpc.OpCreateUser, caller, n, &u)
	return u, err
}

// UpdateUser implements users.Leader.
func (l *userLeader) UpdateUser(ctx context.Context, caller access.Identity, up users.Update) (u model.User, err error) {
	if l.forward.LeaderIsHere() {
		return l.local.UpdateUser(ctx, caller, up)
	}
	err = sendChange(ctx, l.forward, noderpc.OpUpdateUser, caller, up, &u)
	return u, err
}

// DeleteUser implements users.Leader.
func (l *userLeader) DeleteUser(ctx context.Context, caller access.Identity, username string) error {
	if l.forward.LeaderIsHere() {
		return l.local.DeleteUser(ctx, caller, username)
	}
	return sendChange(ctx, l.forward, noderpc.OpDeleteUser, caller, userName{username}, nil)
}

// sendChange sends the leader a change that was prepared here, and reads its answer into out, if any is wanted.
func sendChange(ctx context.Context, f Forward, op noderpc.Op, caller access.Identity, change, out any) error {
	doc, err := json.Marshal(change)
	if err != nil {
		return fmt.Errorf("encode %s: %w", op, err)
	}
	answer, err := askLeader(ctx, f, op, peer.Change{Caller: caller, JSON: doc})
	if err != nil {
		return err
	}
	if out != nil {
		if err := json.Unmarshal(answer.body, out); err != nil {
			return fmt.Errorf("%w: the leader's answer to %s: %w", model.ErrOutcomeUnknown, op, err)
		}
	}
	return nil
}
