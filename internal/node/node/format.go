package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/base/telemetry"
	"github.com/narad-mq/narad/internal/cluster/catalog"
	"github.com/narad-mq/narad/internal/cluster/peer"
	"github.com/narad-mq/narad/internal/storage/disk"
	"github.com/narad-mq/narad/internal/storage/identity"
)

// followFormatEvery bounds how long an idle node's mark trails its metadata. A node that writes or
// receives data is marked at once.
const followFormatEvery = time.Second

// formatMark is the data format in the identity file of a running node. Older releases reject a
// directory by it, so it is durable before any data of that format reaches the node (FMT-22).
type formatMark struct {
	fs        disk.FS
	dir, node string
	log       *slog.Logger

	current atomic.Uint32 // a model.DataFormat; zero means format 2
	saving  sync.Mutex    // held while the identity file is replaced
}

func (m *formatMark) get() model.DataFormat {
	return max(model.DataFormat(m.current.Load()), model.DataFormat2)
}

// raise marks the directory with a format that the cluster has committed to. It never lowers the mark.
func (m *formatMark) raise(f model.DataFormat) error {
	if f <= m.get() {
		return nil
	}
	if f > model.NewestDataFormat {
		return fmt.Errorf("%w: the cluster uses data format %d, and node %q reads up to %d: upgrade it",
			model.ErrUnavailable, f, m.node, model.NewestDataFormat)
	}
	m.saving.Lock()
	defer m.saving.Unlock()
	if f <= m.get() {
		return nil
	}
	id, err := identity.Read(m.fs, m.dir, m.node)
	if err == nil {
		id.Format = f
		err = id.Save(m.fs, m.dir)
	}
	if err != nil {
		return fmt.Errorf("%w: mark the data directory of node %q with data format %d: %w", model.ErrUnavailable, m.node, f, err)
	}
	m.current.Store(uint32(f))
	m.log.Info("data directory marked with a newer data format; older releases no longer open it", "format", int(f))
	return nil
}

// Format returns the newest data format that this node may write. Background work that can do
// without a newer format asks this, so that it does not end the chance to roll back.
func (n *Node) Format() model.DataFormat { return n.replica.mark.get() }

// RequireFormat returns nil once this node may write data format f, and raises the cluster's format
// if it is the first to need it (FMT-21). From then on it costs one atomic load. The error matches
// model.ErrHeldBack and names the member while one is too old; otherwise model.ErrUnavailable.
func (n *Node) RequireFormat(ctx context.Context, f model.DataFormat) error {
	if f <= n.Format() {
		return nil
	}
	raise := catalog.RaiseFormat{Format: f}
	if catalog.TypeOf(raise) == 0 {
		return fmt.Errorf("data format %d has no raft entry type", f)
	}
	// Rejections come from the local replica, so that they put no load on the leader.
	if err := n.store.Applies(raise); err != nil {
		return err
	}
	select {
	case n.raising <- struct{}{}:
		defer func() { <-n.raising }()
	case <-ctx.Done():
		return fmt.Errorf("%w: %w", model.ErrUnavailable, ctx.Err())
	}
	if f > max(n.Format(), n.store.Format()) {
		if err := n.proposeFormat(ctx, raise); err != nil {
			return err
		}
	}
	return n.replica.mark.raise(f)
}

// formatHeldBack returns the error that RequireFormat has while a member is too old for f. It raises nothing.
func (n *Node) formatHeldBack(f model.DataFormat) error {
	if f <= n.store.Format() {
		return nil
	}
	return n.store.Applies(catalog.RaiseFormat{Format: f})
}

// proposeFormat commits the entry through the leader. A failure is never model.ErrOutcomeUnknown:
// the entry may still be applied, but the request that needed it has stored nothing.
func (n *Node) proposeFormat(ctx context.Context, raise catalog.RaiseFormat) error {
	leader, addr := n.members.Hint()
	var err error
	switch {
	case n.store.IsLeader():
		err = n.store.Propose(ctx, raise)
	case addr == "":
		err = errors.New("no raft leader is known")
	default:
		err = n.peers.RaiseFormat(ctx, addr, raise.Format)
	}
	switch {
	case err == nil, errors.Is(err, model.ErrHeldBack):
		return err
	case errors.Is(err, peer.ErrUnsupported): // it was rolled back, and its member record does not show that yet
		return &model.HeldBackError{Format: raise.Format, Members: []string{leader}, Reason: "the raft leader runs an older release"}
	}
	n.log.Warn("failed to raise the cluster's data format", "format", int(raise.Format), "err", err)
	return fmt.Errorf("%w: data format %d could not be enabled; nothing was stored", model.ErrUnavailable, raise.Format)
}

// followFormat keeps the directory's mark up with the metadata, however a newer format arrives
// there: by the log, a snapshot or a restore. Once the mark is the newest format, nothing runs.
func (n *Node) followFormat(context.Context) error {
	mark := n.replica.mark
	n.reg.MustRegister(telemetry.GaugeFunc("narad_data_format", "Data format that this node's data directory is marked with.",
		func() float64 { return float64(mark.get()) }))
	if err := mark.raise(n.store.Format()); err != nil || mark.get() == model.NewestDataFormat {
		return err
	}
	ctx, cancel := context.WithCancel(context.Background())
	var following sync.WaitGroup
	n.stopFollowing = func() { cancel(); following.Wait() }
	following.Go(func() {
		for logged := false; mark.get() < model.NewestDataFormat && clock.SleepUntil(ctx, n.clk, clock.NextBeat(n.clk, followFormatEvery)); {
			err := mark.raise(n.store.Format())
			if err != nil && !logged {
				n.log.Error("failed to mark the data directory; retrying", "err", err)
			}
			logged = err != nil
		}
	})
	return nil
}

// openFormatMark reads the mark from the identity that the node started with.
func (n *Node) openFormatMark(context.Context) error {
	n.replica.mark = &formatMark{fs: disk.OS{}, dir: n.dataDir(), node: n.dir.Node, log: n.log}
	n.replica.mark.current.Store(uint32(n.dir.Format))
	n.raising = make(chan struct{}, 1)
	return nil
}

// learnCluster is saveCluster for a node whose mark may have risen since it read its identity.
func (n *Node) learnCluster(cluster model.ID) error {
	n.replica.mark.saving.Lock()
	defer n.replica.mark.saving.Unlock()
	n.dir.Format = n.Format()
	return n.saveCluster(cluster)
}
