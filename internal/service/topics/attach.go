package topics

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"

	"golang.org/x/sync/errgroup"

	"github.com/narad-mq/narad/internal/base/access"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/catalog"
)

// Tails asks a partition's leader, on any node, for its high watermark. An attach records it as the offset at
// which the child starts. An error means that the leader could not be asked.
type Tails interface {
	HighWatermark(ctx context.Context, parent *model.TopicView, partition int) (int64, error)
}

// Bounds of a link (AC-7, LIM-13). Milliseconds.
const (
	delayMSMax    int64 = 31_536_000_000 // one year
	tailsInFlight int   = 16             // leaders asked at once
)

// AttachRequest links an existing child under an existing parent (AC-1 to AC-12).
type AttachRequest struct {
	Parent, Child string
	DelayMS       int64 // fixed while the link exists; 0 = immediate
	Caller        access.Identity
}

// CheckAttach rejects a request that is invalid whatever topics exist and whoever calls (AC-2).
func (m *Manager) CheckAttach(r AttachRequest) error {
	switch {
	case r.Child == "":
		return invalid("child is required")
	case r.Child == r.Parent:
		return invalid("child %q, must differ from its parent", r.Child)
	}
	return checkDelay("delay_ms", r.DelayMS)
}

func checkDelay(field string, ms int64) error { return checkRange(field, ms, 0, delayMSMax) }

// checkParent checks the parent and the delay of a create.
func checkParent(r CreateRequest) error {
	switch {
	case r.Parent == "" && r.DelayMS != 0:
		return invalid("fanout_delay_ms needs parent; to delay a topic's own messages, use delay_ms (narad: --default-delay)")
	case r.Parent != "" && r.Parent == r.Name:
		return invalid("parent %q, must differ from the topic", r.Parent)
	}
	return checkDelay("fanout_delay_ms", r.DelayMS)
}

// Attach links a child and returns the parent. The child receives what the parent commits from now on and nothing
// earlier, even if it was attached before (AC-11, AC-12).
func (m *Manager) Attach(ctx context.Context, r AttachRequest) (*model.TopicView, error) {
	if err := m.CheckAttach(r); err != nil {
		return nil, err
	}
	err := m.changeLink(ctx, r.Caller, r.Parent, r.Child, func(by *access.Caller, parent, child *model.TopicView) error {
		if err := mayLink(by.MayAttach(&parent.Topic, &child.Topic), parent, child); err != nil {
			return err
		}
		if err := parent.CheckChildDelay(r.DelayMS); err != nil {
			return err
		}
		offsets, err := m.attachPoint(ctx, parent)
		if err != nil {
			return err
		}
		return m.proposeLink(ctx, catalog.LinkChild{
			Parent: parent.Name, ParentID: parent.ID, Child: child.Name, ChildID: child.ID,
			Epoch: newEpoch(), DelayMS: r.DelayMS, Offsets: offsets,
		})
	})
	if err != nil {
		return nil, err
	}
	return m.current(r.Parent)
}

// Detach unlinks a child, which keeps its messages, schemas and consumers (DC-1). A remote child is deleted
// instead, provided that its target has every message (RC-12).
func (m *Manager) Detach(ctx context.Context, parent, child string, caller access.Identity) error {
	return m.detach(ctx, parent, child, caller, false)
}

func (m *Manager) detach(ctx context.Context, parent, child string, caller access.Identity, force bool) error {
	return m.changeLink(ctx, caller, parent, child, func(by *access.Caller, p, c *model.TopicView) error {
		if err := mayLink(by.MayDetach(&p.Topic, &c.Topic), p, c); err != nil {
			return err
		}
		if c.Parent != p.Name {
			return fmt.Errorf("%w: %q is not a child of %q", model.ErrNotLinked, c.Name, p.Name)
		}
		if c.Remote != nil {
			return m.remove(ctx, c, caller, force)
		}
		return m.Store.Propose(ctx, catalog.UnlinkChild{Parent: p.Name, ParentID: p.ID, Child: c.Name, ChildID: c.ID})
	})
}

// changeLink runs a change against the current parent and child. It retries once if either changed meanwhile.
func (m *Manager) changeLink(ctx context.Context, caller access.Identity, parent, child string, change func(by *access.Caller, p, c *model.TopicView) error) error {
	unlock, err := m.locks.lockBoth(ctx, foldName(parent), foldName(child))
	if err != nil {
		return err
	}
	defer unlock()
	for try := 0; ; try++ {
		by, err := m.authenticate(caller)
		if err != nil {
			return err
		}
		p, ok := m.Store.Topic(parent)
		if !ok {
			return model.ErrTopicNotFound
		}
		c, ok := m.Store.Topic(child)
		if !ok {
			return model.ErrTopicNotFound
		}
		if err := change(by, p, c); try > 0 || !errors.Is(err, model.ErrTopicChanged) {
			return err
		}
	}
}

// attachPoint asks the leaders of the parent's partitions for their high watermarks, in parallel. If one does not
// respond the attach fails, because a guessed offset would skip records or copy old ones.
func (m *Manager) attachPoint(ctx context.Context, parent *model.TopicView) ([]int64, error) {
	offsets := make([]int64, parent.Partitions)
	g, asking := errgroup.WithContext(ctx)
	g.SetLimit(tailsInFlight)
	for p := range offsets {
		g.Go(func() (err error) {
			offsets[p], err = m.Tails.HighWatermark(asking, parent, p)
			return err
		})
	}
	if err := g.Wait(); err != nil {
		// The leader's error describes this internal request, so the client does not get it.
		m.Logger.Warn("attach rejected: a leader of the parent's partitions did not report its high watermark", "parent", parent.Name, "err", err)
		return nil, errors.Join(fmt.Errorf("%w: attach point of %q", model.ErrUnavailable, parent.Name), ctx.Err())
	}
	return offsets, nil
}

// newEpoch draws the id of one attachment: 8 random bytes in hex.
func newEpoch() string {
	var b [8]byte
	rand.Read(b[:]) // never fails since Go 1.24: it crashes the program instead
	return hex.EncodeToString(b[:])
}

// createUnder is Create with a parent: topic, schema history and link in one entry
// (TC-2, TC-21).
func (m *Manager) createUnder(ctx context.Context, by *access.Caller, r CreateRequest, rec model.Topic) (*model.TopicView, error) {
	parent, ok := m.Store.Topic(r.Parent)
	if !ok {
		return nil, model.ErrTopicNotFound
	}
	if err := by.MayManageStill(&parent.Topic); err != nil {
		return nil, err
	}
	if err := cmp.Or(parent.CheckLocal(), parent.CheckChildDelay(r.DelayMS)); err != nil {
		return nil, err
	}
	if r.Partitions == 0 {
		rec.Partitions = max(parent.Partitions, rec.MinPartitions())
	}
	offsets, err := m.attachPoint(ctx, parent)
	if err != nil {
		return nil, err
	}
	placed, done, err := m.place(ctx, &rec, rec.Partitions, parent.Owners, createdUnplaced)
	if err != nil {
		return nil, err
	}
	defer done()
	err = m.proposeCreate(ctx, catalog.CreateLinkedTopic{
		Topic: rec, Schema: r.Schema,
		Parent: &catalog.ParentLink{Name: parent.Name, ID: parent.ID, Epoch: newEpoch(), DelayMS: r.DelayMS, Offsets: offsets},
	}, placed)
	if err != nil {
		return nil, err
	}
	return m.current(rec.Name)
}
