package catalog

import (
	"bytes"
	"slices"

	"github.com/narad-mq/narad/internal/base/model"
)

// childrenMax bounds the children of one parent (LIM-12).
const childrenMax = 108

// AttachChild (type 6) links a standalone topic to a parent. A child without a schema history
// adopts the parent's. It is rejected with ErrConflict if either topic cannot be linked.
type AttachChild struct {
	Parent  string  `json:"parent"`
	Child   string  `json:"child"`
	Epoch   string  `json:"epoch"` // 16 hex, made by the proposer
	DelayMS int64   `json:"delay_ms,omitempty"`
	Offsets []int64 `json:"offsets,omitempty"` // start offset per parent partition
}

func (c AttachChild) apply(t *txn) error {
	parent, err := t.topic(c.Parent)
	if err != nil {
		return err
	}
	child, err := t.topic(c.Child)
	if err != nil {
		return err
	}
	return t.link(parent, child, c, bytes.Equal, false)
}

// link links two topics if the child's schema history is empty or equal to the parent's. A child
// with an empty history adopts the parent's, subject to the byte budgets if budgets is set.
func (t *txn) link(parent, child model.Topic, c AttachChild, same func(a, b []byte) bool, budgets bool) error {
	if err := linkable(&parent, &child); err != nil {
		return err
	}
	have, err := readSchemas(t.tx, c.Child)
	if err != nil {
		return err
	}
	history, err := t.adopt(c.Parent, c.Child, have, same)
	if err == nil && budgets {
		err = t.checkBudgetsOfNew(c.Child, history)
	}
	if err != nil {
		return err
	}
	if err := t.adoptHistory(c.Child, history); err != nil {
		return err
	}
	parent.Children = append(parent.Children, c.Child)
	child.Parent, child.AttachEpoch, child.FanoutDelayMS, child.AttachOffsets = c.Parent, c.Epoch, c.DelayMS, c.Offsets
	if err := t.putTopic(parent); err != nil {
		return err
	}
	return t.putTopic(child)
}

// linkable rejects a link that would be nested or duplicated, or would exceed childrenMax.
func linkable(parent, child *model.Topic) error {
	switch {
	case parent.Name == child.Name:
		return rejectf(model.ErrConflict, "%q cannot be its own child", child.Name)
	case parent.Parent != "":
		return rejectf(model.ErrConflict, "%q is itself a child of %q", parent.Name, parent.Parent)
	case child.Parent != "":
		return rejectf(model.ErrConflict, "%q is already a child of %q", child.Name, child.Parent)
	case len(child.Children) > 0:
		return rejectf(model.ErrConflict, "%q has %d children of its own", child.Name, len(child.Children))
	case len(parent.Children) >= childrenMax:
		return rejectf(model.ErrConflict, "%q has %d children, at most %d", parent.Name, len(parent.Children), childrenMax)
	}
	return nil
}

// DetachChild (type 7) unlinks a child; both topics and their data stay.
type DetachChild struct {
	Parent string `json:"parent"`
	Child  string `json:"child"`
}

func (c DetachChild) apply(t *txn) error {
	parent, err := t.topic(c.Parent)
	if err != nil {
		return err
	}
	child, err := t.topic(c.Child)
	if err != nil {
		return err
	}
	return t.unlink(parent, child)
}

// unlink removes a link, or rejects with ErrConflict if there is none.
func (t *txn) unlink(parent, child model.Topic) error {
	if child.Remote != nil {
		return rejectf(model.ErrConflict, "remote child %q is deleted, not detached", child.Name)
	}
	if child.Parent != parent.Name || !slices.Contains(parent.Children, child.Name) {
		return rejectf(model.ErrConflict, "%q is not a child of %q", child.Name, parent.Name)
	}
	if err := t.forgetChild(parent.Name, child.Name); err != nil {
		return err
	}
	return t.putTopic(unlinked(child))
}
