package catalog

import "github.com/narad-mq/narad/internal/base/model"

// LinkChild (type 27) is AttachChild for specific incarnations. Schema histories are compared as
// JSON values, and a history that the child adopts must fit the byte budgets. It is rejected with
// ErrTopicChanged, ErrConflict or the errors of AttachChild.
type LinkChild struct {
	Parent   string            `json:"parent"`
	ParentID model.Incarnation `json:"parent_id"`
	Child    string            `json:"child"`
	ChildID  model.Incarnation `json:"child_id"`
	Epoch    string            `json:"epoch"` // 16 hex, made by the proposer
	DelayMS  int64             `json:"delay_ms,omitempty"`
	Offsets  []int64           `json:"offsets,omitempty"` // start offset per parent partition
}

func (c LinkChild) apply(t *txn) error {
	parent, child, err := t.pair(c.Parent, c.ParentID, c.Child, c.ChildID)
	if err != nil {
		return err
	}
	return t.link(parent, child, c.attach(), sameJSON, true)
}

// attach returns the equivalent command that every release applies.
func (c LinkChild) attach() AttachChild {
	return AttachChild{Parent: c.Parent, Child: c.Child, Epoch: c.Epoch, DelayMS: c.DelayMS, Offsets: c.Offsets}
}

// pair reads the given incarnations of both ends of a link.
func (t *txn) pair(parent string, parentID model.Incarnation, child string, childID model.Incarnation) (p, c model.Topic, err error) {
	if p, err = t.topicOf(parent, parentID); err != nil {
		return p, c, err
	}
	c, err = t.topicOf(child, childID)
	return p, c, err
}

// UnlinkChild (type 28) is DetachChild for specific incarnations.
type UnlinkChild struct {
	Parent   string            `json:"parent"`
	ParentID model.Incarnation `json:"parent_id"`
	Child    string            `json:"child"`
	ChildID  model.Incarnation `json:"child_id"`
}

func (c UnlinkChild) apply(t *txn) error {
	parent, child, err := t.pair(c.Parent, c.ParentID, c.Child, c.ChildID)
	if err != nil {
		return err
	}
	return t.unlink(parent, child)
}
