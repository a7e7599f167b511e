package catalog

import (
	"maps"
	"slices"

	"github.com/narad-mq/narad/internal/base/model"
)

// AttachRemote (type 33) creates the stub of a remote child and links it to its parent. The parent
// must be the given incarnation, must not be a child itself, must retain messages for at least 24
// hours or forever, and must have room for another child and another remote child. The name must be
// unused in any letter case. The remote must have the given id, and no other remote child may send
// to the same topic through it.
//
// It is rejected with ErrTopicNotFound, ErrTopicChanged, ErrTopicExists, ErrNameTaken,
// ErrRemoteNotFound, ErrRemoteChanged, ErrConflict or ErrInvalid.
type AttachRemote struct {
	Parent   string            `json:"parent"`
	ParentID model.Incarnation `json:"parent_id"`
	Child    string            `json:"child"`
	ChildID  model.Incarnation `json:"child_id"`
	RemoteID string            `json:"remote_id"` // of the remote that Remote names
	Remote   model.RemoteChild `json:"remote"`    // pause and skips are ignored
	Epoch    string            `json:"epoch"`     // 16 hex, made by the proposer
	DelayMS  int64             `json:"delay_ms,omitempty"`
	Offsets  []int64           `json:"offsets,omitempty"` // start offset per parent partition
	At       int64             `json:"at"`                // Unix seconds
}

func (c AttachRemote) apply(t *txn) error {
	parent, err := t.topicOf(c.Parent, c.ParentID)
	if err != nil {
		return err
	}
	stub := c.stub()
	if err := t.checkStub(&parent, &stub); err != nil {
		return err
	}
	if _, err := t.remote(c.Remote.Name, c.RemoteID); err != nil {
		return err
	}
	if err := t.clearName(c.Child); err != nil {
		return err
	}
	parent.Children = append(parent.Children, c.Child)
	if err := t.putTopic(parent); err != nil {
		return err
	}
	stub.Parent = c.Parent
	return t.putTopic(stub)
}

// stub returns the child's record without its parent.
func (c AttachRemote) stub() model.Topic {
	remote := c.Remote
	remote.Paused, remote.PauseReason, remote.PausedBy, remote.PausedAtMS = false, "", "", 0
	remote.Skip, remote.SkipCommittedAt = nil, nil
	return model.Topic{
		Name: c.Child, ID: c.ChildID, CreatedAt: c.At, AttachEpoch: c.Epoch, FanoutDelayMS: c.DelayMS, AttachOffsets: c.Offsets, Remote: &remote,
	}
}

// checkStub rejects a remote child that is invalid or cannot be linked to its parent.
func (t *txn) checkStub(parent, stub *model.Topic) error {
	if err := model.PathElement(stub.Name); err != nil {
		return rejectf(model.ErrInvalid, "%w", err)
	}
	if _, err := model.ParseIncarnation(string(stub.ID)); err != nil {
		return rejectf(model.ErrInvalid, "%w", err)
	}
	if stub.Remote.Topic == "" || stub.Remote.Lanes < 1 || stub.Remote.Lanes > model.RemoteLanesMax {
		return rejectf(model.ErrInvalid, "remote child %q of topic %q with %d lanes, want 1 to %d", stub.Name, stub.Remote.Topic, stub.Remote.Lanes, model.RemoteLanesMax)
	}
	if t.tx.Bucket(bucketTopics).Get([]byte(stub.Name)) != nil {
		return reject(model.ErrTopicExists)
	}
	if twin, taken := t.caseTwin(stub.Name); taken {
		return rejectf(model.ErrNameTaken, "%q exists", twin)
	}
	return checkRoom(parent, stub, t.eachStub)
}

// Fits makes the checks of apply that concern the parent and the existing remote children.
func (c AttachRemote) Fits(parent *model.Topic, stubs []*model.Topic) error {
	return checkRoom(parent, new(c.stub()), func(f func(*model.Topic) error) error {
		for _, other := range stubs {
			if err := f(other); err != nil {
				return err
			}
		}
		return nil
	})
}

func checkRoom(parent, stub *model.Topic, eachStub func(func(*model.Topic) error) error) error {
	if err := linkable(parent, stub); err != nil {
		return err
	}
	if parent.RetentionMS != 0 && parent.RetentionMS < model.RemoteRetentionMin {
		return rejectf(model.ErrConflict, "retention of %q is %d ms, a parent of remote children needs %d or forever", parent.Name, parent.RetentionMS, model.RemoteRetentionMin)
	}
	siblings := 0
	return eachStub(func(other *model.Topic) error {
		if other.Parent == parent.Name {
			siblings++
		}
		switch {
		case siblings >= model.RemoteChildrenMax:
			return rejectf(model.ErrConflict, "%q has %d remote children, at most %d", parent.Name, siblings, model.RemoteChildrenMax)
		case other.Remote.Name == stub.Remote.Name && other.Remote.Topic == stub.Remote.Topic:
			return rejectf(model.ErrConflict, "remote child %q sends to topic %q through remote %q already", other.Name, stub.Remote.Topic, stub.Remote.Name)
		}
		return nil
	})
}

// eachStub calls f with every remote child, in name order, until f returns an error.
func (t *txn) eachStub(f func(stub *model.Topic) error) error {
	candidates := map[string]struct{}{}
	for name := range t.touched {
		candidates[name] = struct{}{}
	}
	for name := range t.before.stubNames() {
		candidates[name] = struct{}{}
	}
	for _, name := range slices.Sorted(maps.Keys(candidates)) {
		rec, ok, err := getJSON[model.Topic](t.tx, bucketTopics, []byte(name))
		if err != nil {
			return err
		}
		if !ok || rec.Remote == nil {
			continue
		}
		if err := f(&rec); err != nil {
			return err
		}
	}
	return nil
}

// ChangeRemoteChild (type 34) pauses or resumes a remote child, or marks an offset as skipped. It
// is rejected with ErrTopicChanged if the link's epoch is not Epoch. It can also be rejected with
// ErrTopicNotFound or ErrInvalid.
type ChangeRemoteChild struct {
	Parent   string     `json:"parent"`
	Child    string     `json:"child"`
	Epoch    string     `json:"epoch"`
	Pause    *PauseMark `json:"pause,omitempty"`
	Resume   bool       `json:"resume,omitempty"`
	TargetID *string    `json:"target_id,omitempty"` // with Resume: the id of the target to accept
	Skip     *SkipMark  `json:"skip,omitempty"`
}

// PauseMark is why and by whom a remote child is paused.
type PauseMark struct {
	Reason string `json:"reason,omitempty"`
	By     string `json:"by,omitempty"`
	At     int64  `json:"at"` // Unix milliseconds
}

func (p *PauseMark) put(on *model.RemoteChild) {
	on.Paused, on.PauseReason, on.PausedBy, on.PausedAtMS = true, p.Reason, p.By, p.At
}

// SkipMark identifies a record of the parent that must not be sent.
type SkipMark struct {
	Partition   int   `json:"partition"`
	Offset      int64 `json:"offset"`
	CommittedAt int64 `json:"committed_at_ms,omitempty"`
}

func (c ChangeRemoteChild) apply(t *txn) error {
	rec, err := t.topic(c.Child)
	if err != nil {
		return err
	}
	if rec.Remote == nil || rec.Parent != c.Parent {
		return reject(model.ErrTopicNotFound)
	}
	if rec.AttachEpoch != c.Epoch {
		return reject(model.ErrTopicChanged)
	}
	parent, err := t.topic(c.Parent)
	if err != nil {
		return err
	}
	switch {
	case c.Pause != nil && !c.Resume && c.Skip == nil && c.TargetID == nil:
		c.Pause.put(rec.Remote)
	case c.Resume && c.Pause == nil && c.Skip == nil:
		rec.Remote.Paused, rec.Remote.PauseReason, rec.Remote.PausedBy, rec.Remote.PausedAtMS = false, "", "", 0
		setIf(&rec.Remote.TargetID, c.TargetID)
	case c.Skip != nil && c.Pause == nil && !c.Resume && c.TargetID == nil:
		if c.Skip.Partition < 0 || c.Skip.Partition >= parent.Partitions || c.Skip.Offset < 0 {
			return rejectf(model.ErrInvalid, "no record %d in partition %d of %q", c.Skip.Offset, c.Skip.Partition, c.Parent)
		}
		addSkip(rec.Remote, *c.Skip)
	default:
		return rejectf(model.ErrInvalid, "a change of remote child %q pauses, resumes or skips", c.Child)
	}
	return t.putTopic(rec)
}

// addSkip adds a mark, replacing any earlier one for the same offset. At the limit, it drops the
// lowest of the other marks.
func addSkip(r *model.RemoteChild, s SkipMark) {
	if r.SkipCommittedAt == nil {
		r.Skip, r.SkipCommittedAt = map[int][]int64{}, map[int]map[int64]int64{}
	}
	marks := map[int64]int64{}
	maps.Copy(marks, r.SkipCommittedAt[s.Partition])
	delete(marks, s.Offset)
	if len(marks) >= model.RemoteSkipsMax {
		delete(marks, slices.Min(slices.Collect(maps.Keys(marks))))
	}
	marks[s.Offset] = s.CommittedAt
	r.Skip[s.Partition], r.SkipCommittedAt[s.Partition] = slices.Sorted(maps.Keys(marks)), marks
}
