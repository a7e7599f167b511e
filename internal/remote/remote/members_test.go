package remote

import (
	"context"
	"log/slog"
	"reflect"
	"slices"
	"testing"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/base/telemetry"
	"github.com/narad-mq/narad/internal/cluster/catalog"
	"github.com/narad-mq/narad/internal/cluster/noderpc"
	"github.com/narad-mq/narad/internal/cluster/peer"
)

// member is the way to the member n2; without a handler it is down.
type member struct{ handler noderpc.Handler }

func (m *member) Handle(_ noderpc.Op, h noderpc.Handler, _ func([]byte) noderpc.Gate) { m.handler = h }

func (*member) Logger() *slog.Logger { return telemetry.Discard() }

func (m *member) Call(ctx context.Context, _ string, _ noderpc.Op, body []byte) (noderpc.Response, error) {
	if m.handler == nil {
		return noderpc.Response{}, context.DeadlineExceeded
	}
	return m.handler(ctx, body), nil
}

// join adds n2, which applies entries up to a type.
func (g *rig) join(newest catalog.EntryType) *member {
	m := &member{}
	g.restart(func(o *Options) { o.Peers = peer.NewClient(peer.Options{RPC: m, Clock: o.Clock, Logger: o.Logger}) })
	must(g.t, g.opts.Store.Propose(g.t.Context(), catalog.RegisterMember{ID: "n2", Addr: "127.0.0.1:2", At: 1, EntryTypes: int(newest)}))
	g.serve(olderRelease{}.ServeHTTP)
	return m
}

func TestREM2MembersThatAreSilentOrBehind(t *testing.T) {
	g := newRig(t)
	n2 := g.join(catalog.NewestType)
	list := func() List {
		l, err := g.List(t.Context(), true)
		must(t, err)
		return l
	}
	if l := list(); !slices.Equal(l.NotAnswering, []string{"n2"}) || l.Remotes[0].Nodes[1].State != "unknown" {
		t.Errorf("%+v, want n2 not to answer", l)
	}
	if v := g.check(); v.Class != Unreachable || v.Class.Status() != 412 {
		t.Errorf("%+v, want %s", v, Unreachable)
	}

	last := g.states() // n2 hears of no change from here on
	peer.Server{RPC: n2}.ServeRemotes(func(context.Context, peer.RemoteQuestion) (any, error) { return last, nil })
	must(t, g.update(g.west))
	if l := list(); l.NotAnswering != nil || l.Lingering != nil || l.Remotes[0].Nodes[1].State != "stale" {
		t.Errorf("%+v, want n2 to be stale", l)
	}
	must(t, g.Delete(t.Context(), g.admin, "west", false))
	if l := list(); len(l.Remotes) != 0 || !reflect.DeepEqual(l.Lingering, []Lingering{{"west", []string{"n2"}}}) {
		t.Errorf("%+v, want west to linger on n2", l)
	}
}

func TestREM7AMemberOfAnOldRelease(t *testing.T) {
	g := newRig(t)
	g.join(32).handler = func(context.Context, []byte) noderpc.Response {
		return noderpc.Response{Status: 400, Body: []byte(`{"error":"unsupported rpc operation"}`)}
	}
	wantErr(t, g.create("north", g.west), model.ErrHeldBack)
	wantErr(t, g.update(g.west), model.ErrHeldBack)
	wantErr(t, g.Delete(t.Context(), g.admin, "west", true), model.ErrHeldBack)
	if v := g.check(); v.Class != OldRelease || v.Class.Status() != 412 {
		t.Errorf("%+v, want %s", v, OldRelease)
	}
}
