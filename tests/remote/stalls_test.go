package remote

import (
	"errors"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/narad-mq/narad/client"
	"github.com/narad-mq/narad/internal/testing/testutil"
)

func TestRC25ATargetThatHangsHoldsUpNoOther(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	const other = "invoices"
	p := newPair(t, 1)
	must(p.target.EnsureTopic(t.Context(), client.CreateTopic{Name: other}))(t)
	must(p.target.CreateUser(t.Context(), "both", password, client.Grant{Action: client.ActionProduce, Patterns: []string{topic, other}}))(t)
	must(p.source.UpdateRemote(t.Context(), west, client.RemoteSettings{
		Username: "both", Password: password, Limits: client.RemoteLimits{MaxInFlight: 9, RequestTimeout: 2 * time.Minute},
	}))(t)
	var hangs, hung atomic.Bool
	p.link(func(x *exchange) {
		switch {
		case x.records() == 0 || strings.Contains(x.req.URL.Path, other):
			x.pass()
		case hangs.Load():
			hung.Store(true)
			<-x.req.Context().Done()
		default:
			x.refuse(503, "a partition is down")
		}
	})
	must(p.source.ProduceBatchCommitted(t.Context(), topic, numbered(1000)))(t)
	p.attach(8)
	testutil.Eventually(t, patience, func() bool {
		for _, part := range must(p.source.ChildrenByPartition(t.Context(), topic))(t).Children[0].Partitions {
			if part.State != "unavailable" {
				return false
			}
		}
		return true
	}, "every partition to fail")
	hangs.Store(true)
	testutil.Eventually(t, patience, hung.Load, "a batch to hang")
	must(p.source.AttachRemote(t.Context(), topic, other, client.AttachRemote{Remote: west, Topic: other, From: client.FromEarliest}))(t)
	p.narad("topic wait orders invoices --lag-zero --interval 20ms --timeout "+patience.String(), 0, "")
}

// checksFail holds an attach and a resume to the status and the class of a failed check.
func (p *pair) checksFail(status int, class string) {
	p.t.Helper()
	_, attach := p.source.AttachRemote(p.t.Context(), topic, "second", client.AttachRemote{Remote: west, Topic: "second"})
	_, resume := p.source.ResumeChild(p.t.Context(), topic, child, false)
	for _, err := range []error{attach, resume} {
		if e, ok := errors.AsType[*client.Error](err); !ok || e.Status != status || e.Code != "remote_check_failed" || !strings.Contains(e.Message, ": "+class+": ") {
			p.t.Errorf("%v, want %d %s", err, status, class)
		}
	}
}

// restart starts the only node of a region again, with more settings for this once.
func (r *region) restart(t testing.TB, env ...string) {
	t.Helper()
	n := r.nodes[0]
	n.Stop()
	was := n.Env
	n.Env = slices.Concat(was, env)
	n.Start()
	n.Env, r.urls[0] = was, n.URL
	r.open(t)
}

func TestRC6RemotesThatCannotBeUsed(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	p := newPair(t, 1)
	p.attach(1)
	all := []string{"first"}
	p.produce(all...)
	p.await("running", 0)
	stalls := func(status int, state string) {
		t.Helper()
		all = append(all, state)
		p.produce(state)
		if c := p.await(state, int64(len(all)-1)); !c.NeedsAttention || c.Advice == "" {
			t.Errorf("%+v, want it to ask for a person", c)
		}
		p.checksFail(status, state)
	}
	setURL := func(url string) {
		must(p.source.UpdateRemote(t.Context(), west, client.RemoteSettings{URL: url, Password: password}))(t)
	}
	p.link(func(x *exchange) { http.Error(x, "a page of a proxy", http.StatusOK) })
	p.checksFail(502, "edge")
	p.link(func(x *exchange) { http.Redirect(x, x.req, "/login", http.StatusFound) })
	stalls(502, "redirect_refused")
	setURL(strings.Replace(p.url, "http", "https", 1))
	stalls(409, "tls_failed")
	setURL(p.url)

	p.source.restart(t, "NARAD_REMOTES_ALLOW_ADDRESSES=127.0.0.2/32")
	p.link((*exchange).pass)
	stalls(409, "destination_refused")
	p.source.restart(t, "NARAD_CLUSTER_SECRET="+strings.Repeat("0a", 32))
	stalls(412, "credential_unreadable")
	p.source.restart(t, "NARAD_SECURITY_ALLOW_LEGACY_CLUSTER_AUTH=true")
	stalls(412, "node_insecure")
	p.source.restart(t)
	p.arrived(all...)
}

func TestCLI5WaitUntilTheSourceIsDrained(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	const wait = "topic wait orders orders-west --source-drained --interval 20ms --timeout "
	p := newPair(t, 1)
	p.produce("before")
	must(p.source.AttachRemote(t.Context(), topic, child, client.AttachRemote{Remote: west}))(t)
	p.narad(wait+"50ms", 1, "the parent was not drained")
	p.source.stored(t)
	p.produce("after") // the target's to work off
	p.narad(wait+patience.String(), 0, "")
	p.arrived("after")
}

// Both survivors are asked, so at least one that does not lead.
func TestREM2EveryNodeNamesAMemberThatDoesNotAnswer(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	r := launch(t, 3)
	r.open(t)
	r.nodes[2].Kill()
	for _, n := range r.nodes[:2] {
		c := n.Client(client.WithBasicAuth("admin", password))
		testutil.Eventually(t, patience, func() bool {
			list, err := c.Remotes(t.Context())
			return err == nil && slices.Equal(list.NotAnswering, []string{"n3"})
		}, n.ID+" to name n3 alone")
	}
}
