package remote

import (
	"errors"
	"net/url"
	"strings"
	"testing"

	"github.com/narad-mq/narad/client"
)

// conflicts holds an error to a 409 that says something.
func conflicts(t testing.TB, err error, says string) {
	t.Helper()
	if e, ok := errors.AsType[*client.Error](err); !ok || e.Status != 409 || !strings.Contains(e.Message, says) {
		t.Fatalf("%v, want 409 with %q", err, says)
	}
}

func TestRC5OneTargetUnderTwoAddresses(t *testing.T) {
	t.Parallel()
	p := newPair(t, 1)
	port := func(s string) string { return must(url.Parse(s))(t).Port() }
	p.source.restart(t, "NARAD_REMOTES_ALLOWED_PORTS="+port(p.url)+","+port(p.target.urls[0]))
	must(p.source.CreateRemote(t.Context(), "alias", client.RemoteSettings{URL: p.target.urls[0], Username: "replicator", Password: password}))(t)
	attach := func(dry bool) error {
		_, err := p.source.AttachRemote(t.Context(), topic, "again", client.AttachRemote{Remote: "alias", DryRun: dry})
		return err
	}
	p.attach(1)
	conflicts(t, attach(true), `"orders-west" sends to topic "orders" of that cluster already`)
	conflicts(t, attach(false), `"orders-west" sends to topic "orders" of that cluster already`)
	must(p.source.ResumeChild(t.Context(), topic, child, false))(t) // it is not its own double

	must(0, p.target.DeleteTopic(t.Context(), topic))(t)
	p.target.create(t)
	must(0, attach(false))(t)
	_, err := p.source.ResumeChild(t.Context(), topic, child, true)
	conflicts(t, err, `"again" sends to topic "orders" of that cluster already`)
}

func TestRC12ATargetThatIsGoneHasNothing(t *testing.T) {
	t.Parallel()
	p := newPair(t, 1)
	refused := func(class string) {
		t.Helper()
		conflicts(t, p.source.DeleteTopic(t.Context(), topic), class)
		conflicts(t, p.source.Detach(t.Context(), topic, child), class)
	}
	down := func(x *exchange) { x.refuse(503, "down") }
	p.attach(1)
	p.produce("a")
	p.await("running", 0)
	must(0, p.target.DeleteTopic(t.Context(), topic))(t)
	refused("target_missing") // before the link has noticed
	p.target.create(t)
	refused("target_replaced")

	must(p.source.UpdateRemote(t.Context(), west, client.RemoteSettings{Limits: client.RemoteLimits{MaxInFlight: 9}}))(t) // brings its check forward
	p.await("target_replaced", 0)
	p.narad("topic wait orders orders-west --lag-zero", 2, "target_replaced")

	// Silence keeps the parent, whatever the link remembers, but no link.
	must(p.source.PauseChild(t.Context(), topic, child, ""))(t)
	p.await("paused", 0)
	p.link(down)
	conflicts(t, p.source.DeleteTopic(t.Context(), topic), "unavailable")
	must(0, p.source.Detach(t.Context(), topic, child))(t)
}
