package node

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/narad-mq/narad/internal/config"
	"github.com/narad-mq/narad/internal/httpapi"
	"github.com/narad-mq/narad/internal/model"
)

var errDowngrade = errors.New("this node's cluster was secured, " + config.DowngradeRefusal)

// checkDowngrade refuses a member with security off in a cluster where one has run with it on
// (AUTH-15). It is asked until the replica has caught up, and no longer: nodes that run must outlast
// the rolling restart that turns security on.
func (n *Node) checkDowngrade(context.Context) error {
	if sec := &n.cfg.Security; sec.Enabled || sec.AllowDowngrade || n.recovered.Load() {
		return nil
	}
	if len(n.cfg.Cluster.Peers) == 0 && len(n.store.Servers()) <= 1 {
		return nil
	}
	admin, _, err := n.store.User(model.RootUsername) // only a secured node makes one, and a backup keeps it
	if admin.Root || slices.ContainsFunc(n.store.Members(), func(m model.Member) bool { return m.Secured }) {
		return errDowngrade
	}
	return err
}

// downgradeGate holds requests to checkDowngrade: a node that began empty learns that its cluster
// is secured while its routes are open.
type downgradeGate struct {
	httpapi.Forward
	n *Node
}

// Current implements httpapi.Forward.
func (g downgradeGate) Current(ctx context.Context) error {
	if err := g.Forward.Current(ctx); err != nil {
		return err
	}
	if err := g.n.checkDowngrade(ctx); err != nil {
		return fmt.Errorf("%w: %w", model.ErrUnavailable, err)
	}
	return nil
}
