package topics

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/narad-mq/narad/internal/base/access"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/catalog"
	"github.com/narad-mq/narad/internal/cluster/peer"
	"github.com/narad-mq/narad/internal/remote/remote"
)

// RemoteOptions is what the manager needs for remote children.
type RemoteOptions struct {
	Registry *remote.Registry
	Store    RemoteStore
	Nodes    Nodes
}

// RemoteStore is the part of the metastore that remote children use in addition to Store.
type RemoteStore interface {
	Remote(name string) (r model.Remote, ok bool, err error)
	Range(f func(*model.TopicView) bool)
	Members() []model.Member
}

// Nodes collects state from other nodes.
type Nodes interface {
	// Stats describes every partition of a topic, or fails.
	Stats(ctx context.Context, topic string) ([]model.PartitionStats, error)
	// Cursors returns a parent's cursors by child and partition; nil where the leader did not report.
	Cursors(ctx context.Context, parent *model.TopicView) map[string][]*peer.CursorLag
	// Backlog returns how many of a topic's records a member has accepted and perhaps not committed yet.
	Backlog(ctx context.Context, m model.Member, topic string) (int64, error)
}

// Where a remote child begins (RC-3).
const (
	fromAttach     = "attach"
	fromUnconsumed = "unconsumed"
	fromEarliest   = "earliest"
)

// checkBudget bounds the checks of a target. A node that forwarded the request waits 10 s for the response.
const checkBudget = 8 * time.Second

// retentionAdvised is enough for the parent of a remote child to survive an outage over a weekend.
const retentionAdvised = 72 * time.Hour

// RemoteTarget has the fields that the attach of a remote child adds to an AttachRequest. Zero fields take their
// defaults.
type RemoteTarget struct {
	Remote string `json:"remote,omitempty"`
	Topic  string `json:"remote_topic,omitempty"`
	From   string `json:"from,omitempty"`
	Lanes  int    `json:"lanes,omitempty"`
	DryRun bool   `json:"dry_run,omitempty"`
}

// check rejects fields that are invalid whatever exists (RC-2).
func (t RemoteTarget) check(child string) error {
	switch {
	case t.Remote == "":
		return invalid("remote_topic, from, lanes and dry_run need remote")
	case !slices.Contains([]string{"", fromAttach, fromUnconsumed, fromEarliest}, t.From):
		return invalid("from %q, want %s, %s or %s", t.From, fromAttach, fromUnconsumed, fromEarliest)
	}
	if err := model.ValidateTopicName(child); err != nil {
		return invalid("child: %w", err)
	}
	if err := model.ValidateTopicName(t.Topic); err != nil && t.Topic != "" {
		return invalid("remote_topic: %w", err)
	}
	return checkRange("lanes", cmp.Or(t.Lanes, 1), 1, model.RemoteLanesMax)
}

// Attached is the result of AttachRemote. It has the response for a real attach or for a dry run.
type Attached struct {
	Created CreatedStub
	DryRun  DryRun
}

// CreatedStub is a newly created remote child.
type CreatedStub struct {
	model.Topic
	Warnings []string `json:"warnings,omitempty"`
}

// DryRun is what an attach would find.
type DryRun struct {
	DryRun       bool                 `json:"dry_run"`
	Offsets      []int64              `json:"attach_offsets"`
	Checks       []remote.Report      `json:"checks"`
	Warnings     []string             `json:"warnings"`
	Capabilities *remote.Capabilities `json:"capabilities,omitempty"`
}

// AttachRemote creates a remote child, once its target has passed the checks from every member (RC-1 to RC-6).
func (m *Manager) AttachRemote(ctx context.Context, r AttachRequest, t RemoteTarget) (Attached, error) {
	if err := cmp.Or(m.CheckAttach(r), t.check(r.Child)); err != nil {
		return Attached{}, err
	}
	t.Topic = cmp.Or(t.Topic, r.Parent)
	// This lock keeps two parents from getting the same target. No topic name contains a slash.
	unlockTarget, err := m.locks.lock(ctx, "/"+t.Topic)
	if err != nil {
		return Attached{}, err
	}
	defer unlockTarget()
	unlock, err := m.locks.lockBoth(ctx, foldName(r.Parent), foldName(r.Child))
	if err != nil {
		return Attached{}, err
	}
	defer unlock()
	parent, err := m.remoteParent(r.Caller, r.Parent)
	if err != nil {
		return Attached{}, err
	}
	entry := catalog.AttachRemote{
		Parent: parent.Name, ParentID: parent.ID, Child: r.Child, ChildID: model.NewIncarnation(),
		Epoch: newEpoch(), DelayMS: r.DelayMS, At: m.Clock.Now().Unix(),
		Remote: model.RemoteChild{Name: t.Remote, Topic: t.Topic, From: cmp.Or(t.From, fromAttach), Lanes: cmp.Or(t.Lanes, 1), CreatedBy: r.Caller.Username},
	}
	if err := cmp.Or(m.checkNameFree(r.Child), m.checkFits(parent, entry), parent.CheckChildDelay(r.DelayMS)); err != nil {
		return Attached{}, err
	}
	verdict, err := m.checkTarget(ctx, parent.Name, r.Child, &entry.Remote, !t.DryRun)
	if err != nil {
		return Attached{}, err
	}
	entry.RemoteID, entry.Remote.TargetID = verdict.RemoteID, verdict.TargetID
	if entry.Offsets, err = m.startPoint(ctx, parent, entry.Remote.From); err != nil {
		return Attached{}, err
	}
	if ms := parent.RetentionMS; ms != 0 && ms < retentionAdvised.Milliseconds() {
		verdict.Warnings = append(verdict.Warnings, fmt.Sprintf("%q keeps messages for %d hours: a longer outage of the link loses some; %.0f hours or more are advised",
			parent.Name, ms/time.Hour.Milliseconds(), retentionAdvised.Hours()))
	}
	if t.DryRun {
		return Attached{DryRun: DryRun{true, entry.Offsets, verdict.Checks, append([]string{}, verdict.Warnings...), verdict.Capabilities}}, nil
	}
	if err := m.Store.Propose(ctx, entry); err != nil {
		return Attached{}, err
	}
	stub, err := m.stub(r.Parent, r.Child)
	return Attached{Created: CreatedStub{stub, verdict.Warnings}}, err
}

// remoteParent returns a topic, if the caller may manage remote children.
func (m *Manager) remoteParent(caller access.Identity, name string) (*model.TopicView, error) {
	by, err := m.authenticate(caller)
	if err != nil {
		return nil, err
	}
	if err := m.Remote.Registry.MayManage(by); err != nil {
		return nil, err
	}
	parent, ok := m.Store.Topic(name)
	if !ok {
		return nil, model.ErrTopicNotFound
	}
	return parent, nil
}

// checkFits makes the entry's own checks before the target is contacted. It also rejects a second link to the
// target topic through another remote with the same address.
func (m *Manager) checkFits(parent *model.TopicView, entry catalog.AttachRemote) error {
	to, ok, err := m.Remote.Store.Remote(entry.Remote.Name)
	if err != nil || !ok {
		return cmp.Or(err, invalid("there is no remote %q: add it first", entry.Remote.Name))
	}
	stubs := m.allStubs()
	if err := entry.Fits(&parent.Topic, stubs); err != nil {
		return err
	}
	for _, stub := range stubs {
		if stub.Remote.Topic != entry.Remote.Topic {
			continue
		}
		other, ok, err := m.Remote.Store.Remote(stub.Remote.Name)
		if err != nil {
			return err
		}
		if ok && remote.Endpoint(other) == remote.Endpoint(to) {
			return targetTaken(stub)
		}
	}
	return nil
}

func (m *Manager) allStubs() (stubs []*model.Topic) {
	m.Remote.Store.Range(func(v *model.TopicView) bool {
		if v.Remote != nil {
			stubs = append(stubs, &v.Topic)
		}
		return true
	})
	return stubs
}

func targetTaken(by *model.Topic) error {
	return fmt.Errorf("%w: remote child %q sends to topic %q of that cluster already, through remote %q", model.ErrConflict, by.Name, by.Remote.Topic, by.Remote.Name)
}

// checkTarget rejects a target that fails its checks (RC-6), or that turns out to be another child's target under
// a different address (RC-5).
func (m *Manager) checkTarget(ctx context.Context, parent, child string, to *model.RemoteChild, everywhere bool) (remote.Verdict, error) {
	ctx, cancel := context.WithTimeout(ctx, checkBudget)
	defer cancel()
	v, err := m.Remote.Registry.Check(ctx, remote.CheckRequest{Remote: to.Name, Topic: to.Topic, Source: parent, Everywhere: everywhere})
	switch {
	case errors.Is(err, model.ErrRemoteNotFound):
		err = fmt.Errorf("%w: remote %q was deleted: add it again", model.ErrConflict, to.Name)
	case err == nil && v.Class != "":
		err = checkFailed(to, v.Class, v.Checks)
	case err == nil && v.TargetID != "":
		for _, stub := range m.allStubs() {
			if stub.Name != child && stub.Remote.Topic == to.Topic && stub.Remote.TargetID == v.TargetID {
				return v, targetTaken(stub)
			}
		}
	}
	return v, err
}

func checkFailed(to *model.RemoteChild, class remote.Class, checks []remote.Report) error {
	return &model.Refusal{
		Status: class.Status(), Code: "remote_check_failed",
		Text:    fmt.Sprintf("topic %q on remote %s: %s: %s", to.Topic, to.Name, class, class.Advice()),
		Details: map[string]any{"class": class, "checks": checks},
	}
}

// startPoint returns, by partition, the first offset that a remote child receives.
func (m *Manager) startPoint(ctx context.Context, parent *model.TopicView, from string) ([]int64, error) {
	if from == fromAttach {
		return m.attachPoint(ctx, parent)
	}
	stats, err := m.Remote.Nodes.Stats(ctx, parent.Name)
	if err != nil {
		return nil, err
	}
	offsets := make([]int64, len(stats))
	for p, s := range stats {
		offsets[p] = s.OldestOffset
		if from == fromUnconsumed {
			offsets[p] = s.FirstUnsettled
		}
	}
	return offsets, nil
}
