package node

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/narad-mq/narad/internal/api/httpapi"
	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/config"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/noderpc"
	"github.com/narad-mq/narad/internal/cluster/peer"
)

const (
	askSecurityEvery = time.Second // by a member with security off, until it knows its cluster to be open
	warnOfOpenEvery  = time.Minute
)

var (
	errDowngrade = errors.New("this node's cluster was secured, " + config.DowngradeRefusal)
	errShutOut   = errors.New("security is off, but a peer that may have it on uses a different cluster secret: " +
		"NARAD_CLUSTER_SECRET and security.enabled must be the same on every node")
)

// security is what a member with security off has heard from the others (AUTH-15). That nothing
// speaks of security proves nothing: it is on trial until most voters have told it that they have
// none either. After that it asks no more, to outlast the rolling restart that turns security on.
type security struct {
	open    atomic.Bool // the trial is over
	secured atomic.Bool // a peer has said that it is
	shutOut atomic.Bool // a peer has refused to say
}

func (n *Node) onTrial() bool {
	return !n.cfg.Security.Enabled && !n.cfg.Security.AllowDowngrade && !n.security.open.Load()
}

// checkDowngrade is why a member on trial must end, by what its peers said and its replica shows.
func (n *Node) checkDowngrade() error {
	if !n.onTrial() || len(n.cfg.Cluster.Peers) == 0 && len(n.store.Servers()) <= 1 {
		return nil
	}
	admin, _, err := n.store.User(model.RootUsername) // only a secured node makes one, and a backup keeps it
	if n.security.secured.Load() || admin.Root || slices.ContainsFunc(n.store.Members(), func(m model.Member) bool { return m.Secured }) {
		return errDowngrade
	}
	return err
}

// askSecurity is one round of the trial.
func (n *Node) askSecurity(ctx context.Context) error {
	if !n.onTrial() {
		return nil
	}
	caughtUp := n.store.CaughtUp() // first: it takes the voters of now, and what they say after that
	answers, refused := n.askOthers(ctx)
	if refused && !n.security.shutOut.Swap(true) {
		n.log.Warn("serving no requests until a majority of voters confirm that they have security off", "component", "audit", "err", errShutOut)
	}
	for _, s := range answers {
		if s.SecurityEnabled {
			n.security.secured.Store(true)
		}
	}
	if err := n.checkDowngrade(); err != nil {
		return err
	}
	voters, agree := 0, 0
	for _, s := range n.store.Servers() {
		if s.Voter {
			voters++
			if _, ok := answers[s.ID]; ok || s.ID == n.self.ID {
				agree++
			}
		}
	}
	n.security.open.Store(caughtUp && agree > voters/2)
	return nil
}

// askOthers returns what the other peers and members say of themselves, by id, and whether one refused
// the secret. Its client is its own: a pause after a failed dial would hide a peer that has just started.
func (n *Node) askOthers(ctx context.Context) (answers map[string]peer.NodeStatus, refused bool) {
	addrs := map[string]string{}
	for _, p := range n.cfg.Cluster.Peers {
		addrs[p.ID] = p.APIAddr
	}
	for _, m := range n.store.Members() {
		addrs[m.ID] = m.Addr
	}
	delete(addrs, n.self.ID)
	rpc, peers, err := n.newClient("security", nil)
	if err != nil {
		return nil, true // nothing is known
	}
	defer rpc.Close()
	answers = map[string]peer.NodeStatus{}
	var mu sync.Mutex // guards the results
	var asked sync.WaitGroup
	for id, addr := range addrs {
		asked.Go(func() {
			s, err := peers.NodeStatus(ctx, addr)
			mu.Lock()
			defer mu.Unlock()
			if err == nil && s.Node == id {
				answers[id] = s
			}
			refused = refused || errors.Is(err, noderpc.ErrProof)
		})
	}
	asked.Wait()
	return answers, refused
}

// watchSecurity sees the trial to its end; on a secured node it warns of members that are not.
func (n *Node) watchSecurity(ctx context.Context) {
	for n.onTrial() {
		if err := n.askSecurity(ctx); err != nil {
			n.fail(err)
			return
		}
		if !n.onTrial() || !clock.Sleep(ctx, n.clk, askSecurityEvery) {
			return
		}
	}
	for n.cfg.Security.Enabled && clock.Sleep(ctx, n.clk, warnOfOpenEvery) {
		if ids := n.openMembers(ctx); len(ids) > 0 {
			n.log.Warn("members run with security off and expose this cluster to unauthenticated clients: restart them with security.enabled on",
				"component", "audit", "members", ids)
		}
	}
}

// openMembers are the others that run with security off.
func (n *Node) openMembers(ctx context.Context) (ids []string) {
	answers, _ := n.askOthers(ctx)
	for id, s := range answers {
		if !s.SecurityEnabled && !s.Process.IsZero() { // a release that names no process may not say either
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	return ids
}

// downgradeGate holds requests to the trial, which goes on while the routes are open.
type downgradeGate struct {
	httpapi.Forward
	n *Node
}

// Current implements httpapi.Forward.
func (g downgradeGate) Current(ctx context.Context) error {
	if err := g.Forward.Current(ctx); err != nil {
		return err
	}
	err := g.n.checkDowngrade()
	if err == nil && g.n.onTrial() && g.n.security.shutOut.Load() {
		err = errShutOut
	}
	if err != nil {
		return fmt.Errorf("%w: %w", model.ErrUnavailable, err)
	}
	return nil
}
