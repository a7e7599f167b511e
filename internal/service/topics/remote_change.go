package topics

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"unicode"

	"github.com/narad-mq/narad/internal/base/access"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/catalog"
	"github.com/narad-mq/narad/internal/remote/remote"
)

// pauseReasonMax bounds the reason of a pause, in bytes.
const pauseReasonMax = 256

// RemoteChange is a Pause, a Resume or a Skip, as its client sent it.
type RemoteChange interface {
	// Audit returns the change's attributes for its audit line.
	Audit() []slog.Attr
	// entry checks the change and builds its Raft entry, without the fields that name the link.
	entry(ctx context.Context, m *Manager, parent *model.TopicView, stub model.Topic, by string) (catalog.ChangeRemoteChild, error)
}

// ChangeRemote changes a remote child and returns its stub. It takes no lock, so that a pause never waits for the
// checks of a target. The entry applies only to the attach epoch that was checked.
func (m *Manager) ChangeRemote(ctx context.Context, parent, child string, caller access.Identity, change RemoteChange) (model.Topic, error) {
	p, err := m.remoteParent(caller, parent)
	if err != nil {
		return model.Topic{}, err
	}
	stub, err := m.stub(parent, child)
	if err != nil {
		return model.Topic{}, err
	}
	entry, err := change.entry(ctx, m, p, stub, caller.Username)
	if err != nil {
		return model.Topic{}, err
	}
	entry.Parent, entry.Child, entry.Epoch = parent, child, stub.AttachEpoch
	if err := m.Store.Propose(ctx, entry); err != nil {
		return model.Topic{}, err
	}
	return m.stub(parent, child)
}

// stub returns the record of a remote child as admins see it.
func (m *Manager) stub(parent, child string) (model.Topic, error) {
	v, ok := m.Store.Topic(child)
	if !ok || v.Remote == nil || v.Parent != parent {
		return model.Topic{}, fmt.Errorf("%w: %q is not a remote child of %q", model.ErrNotLinked, child, parent)
	}
	stub := v.Topic
	stub.Role = stub.LinkRole()
	return stub, nil
}

// Pause stops sending and keeps the cursors' positions (RC-9).
type Pause struct {
	Reason string `json:"reason"`
}

// Audit implements RemoteChange. It omits the reason, which is not validated yet and is stored in the stub.
func (Pause) Audit() []slog.Attr { return nil }

func (p Pause) entry(_ context.Context, m *Manager, _ *model.TopicView, _ model.Topic, by string) (c catalog.ChangeRemoteChild, err error) {
	if len(p.Reason) > pauseReasonMax || strings.ContainsFunc(p.Reason, func(r rune) bool { return !unicode.IsPrint(r) }) {
		return c, invalid("reason of %d bytes, want printable text of at most %d", len(p.Reason), pauseReasonMax)
	}
	c.Pause = &catalog.PauseMark{Reason: p.Reason, By: by, At: m.Clock.Now().UnixMilli()}
	return c, nil
}

// Resume checks the target as an attach does, and restarts sending at once (RC-10).
type Resume struct {
	AcceptTarget bool `json:"accept_target"` // even if the target topic was recreated
}

// Audit implements RemoteChange.
func (r Resume) Audit() []slog.Attr { return []slog.Attr{slog.Bool("accept_target", r.AcceptTarget)} }

func (r Resume) entry(ctx context.Context, m *Manager, parent *model.TopicView, stub model.Topic, _ string) (c catalog.ChangeRemoteChild, err error) {
	v, err := m.checkTarget(ctx, parent.Name, stub.Name, stub.Remote, true)
	if err != nil {
		return c, err
	}
	if v.TargetID != stub.Remote.TargetID && !r.AcceptTarget {
		return c, checkFailed(stub.Remote, remote.TargetReplaced, v.Checks)
	}
	c.Resume, c.TargetID = true, &v.TargetID
	return c, nil
}

// Skip drops the record that blocks a partition (RC-11).
type Skip struct {
	Partition *int   `json:"partition"`
	Offset    *int64 `json:"offset"`
}

// Audit implements RemoteChange.
func (s Skip) Audit() []slog.Attr {
	if s.Partition == nil || s.Offset == nil {
		return nil
	}
	return []slog.Attr{slog.Int("partition", *s.Partition), slog.Int64("offset", *s.Offset)}
}

func (s Skip) entry(ctx context.Context, m *Manager, parent *model.TopicView, stub model.Topic, _ string) (c catalog.ChangeRemoteChild, err error) {
	if s.Partition == nil || s.Offset == nil {
		return c, invalid("partition and offset are required")
	}
	p, offset := *s.Partition, *s.Offset
	if err := checkRange("partition", p, 0, parent.Partitions-1); err != nil {
		return c, err
	}
	cursors := m.Remote.Nodes.Cursors(ctx, parent)[stub.Name]
	if cursors == nil || cursors[p] == nil || cursors[p].Remote == nil {
		return c, fmt.Errorf("%w: the leader of %s/%d did not report", model.ErrUnavailable, parent.Name, p)
	}
	at := cursors[p].Remote.BlockedAt
	if at == nil || at.Offset != offset {
		text := fmt.Sprintf("remote child %q is not blocked on offset %d of partition %d", stub.Name, offset, p)
		if at != nil {
			text += fmt.Sprintf(", but on %d", at.Offset)
		}
		return c, &model.Refusal{Status: 409, Code: "not_blocked", Text: text, Details: map[string]any{"blocked_at": at}}
	}
	c.Skip = &catalog.SkipMark{Partition: p, Offset: offset, CommittedAt: at.CommittedAt}
	return c, nil
}
