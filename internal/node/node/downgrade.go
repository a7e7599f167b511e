package node

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/config"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/noderpc"
	"github.com/narad-mq/narad/internal/cluster/peer"
)

const (
	askSecurityEvery = time.Second // while a member with security off is unconfirmed
	warnOfOpenEvery  = time.Minute
)

var (
	errDowngrade = errors.New("this node's cluster was secured, " + config.DowngradeRefusal)
	errShutOut   = errors.New("security is off, but a peer that may have it on uses a different cluster secret: " +
		"NARAD_CLUSTER_SECRET and security.enabled must be the same on every node")
)

// security is what a member with security off has learned from the others (AUTH-15). Finding no sign of security
// proves nothing, so the member is unconfirmed until a majority of voters report that they have security off too.
// After that it stops asking, so that it survives the rolling restart that turns security on.
type security struct {
	open           atomic.Bool // confirmed: the cluster has security off
	secured        atomic.Bool // a peer reported that it has security on
	secretRejected atomic.Bool // a peer rejected this node's cluster secret
}

func (n *Node) unconfirmed() bool {
	return !n.cfg.Security.Enabled && !n.cfg.Security.AllowDowngrade && !n.security.open.Load()
}

// checkDowngrade returns why an unconfirmed member must stop, based on its peers' responses and its metadata.
func (n *Node) checkDowngrade() error {
	if !n.unconfirmed() || len(n.cfg.Cluster.Peers) == 0 && len(n.store.Servers()) <= 1 {
		return nil
	}
	admin, _, err := n.store.User(model.RootUsername) // only a secured node creates root, and a backup keeps it
	if n.security.secured.Load() || admin.Root || slices.ContainsFunc(n.store.Members(), func(m model.Member) bool { return m.Secured }) {
		return errDowngrade
	}
	return err
}

// askSecurity runs one round of asking the peers.
func (n *Node) askSecurity(ctx context.Context) error {
	if !n.unconfirmed() {
		return nil
	}
	caughtUp := n.store.CaughtUp() // read first, so that the voters are current and their responses are newer
	answers, refused := n.askOthers(ctx)
	if refused && !n.security.secretRejected.Swap(true) {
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

// askOthers returns the status of the other peers and members by id, and whether one rejected the secret. It uses
// its own client, because the backoff after a failed dial would hide a peer that has just started.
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

// watchSecurity repeats askSecurity until the outcome is known. On a secured node it warns about members with
// security off.
func (n *Node) watchSecurity(ctx context.Context) {
	for n.unconfirmed() {
		if err := n.askSecurity(ctx); err != nil {
			n.fail(err)
			return
		}
		if !n.unconfirmed() || !clock.Sleep(ctx, n.clk, askSecurityEvery) {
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

// openMembers returns the other members that run with security off.
func (n *Node) openMembers(ctx context.Context) (ids []string) {
	answers, _ := n.askOthers(ctx)
	for id, s := range answers {
		if !s.SecurityEnabled && !s.Process.IsZero() { // a release that reports no process id may not report security either
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	return ids
}

// current is httpapi.Backends.Current. It also holds requests back while the member is unconfirmed, because the routes are
// already open then.
func (n *Node) current(ctx context.Context) error {
	if err := n.members.Current(ctx); err != nil {
		return err
	}
	err := n.checkDowngrade()
	if err == nil && n.unconfirmed() && n.security.secretRejected.Load() {
		err = errShutOut
	}
	if err != nil {
		return fmt.Errorf("%w: %w", model.ErrUnavailable, err)
	}
	return nil
}
