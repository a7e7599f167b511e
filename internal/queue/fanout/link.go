package fanout

import (
	"hash/fnv"
	"path"
	"slices"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/storage/datadir"
)

// cursorKey identifies a cursor: one parent partition and one child.
type cursorKey struct {
	parent    string
	partition int
	child     string
}

// link is one attachment of a child to a parent, shared by its cursors. It is immutable: a new epoch is a new link.
type link struct {
	parent, child     string
	parentID, childID model.Incarnation
	epoch             string
	origin            uint64 // hash of the epoch, used in the dedup ids of the copies
	delayMS           int64
	offsets           []int64      // attach point by parent partition; nil = not recorded
	stub              *model.Topic // of a remote child; nil = a local one
	counts            *linkCounts
}

// linkOf builds a link from the views of both topics. It returns false if they disagree, which can happen briefly
// during a change.
func linkOf(parent, child *model.TopicView) (*link, bool) {
	if child.Parent != parent.Name || child.AttachEpoch == "" || !slices.Contains(parent.Children, child.Name) {
		return nil, false
	}
	epoch := fnv.New64a()
	_, _ = epoch.Write([]byte(child.AttachEpoch)) // it never fails
	var stub *model.Topic
	if child.Remote != nil {
		stub = &child.Topic
	}
	return &link{
		parent: parent.Name, child: child.Name, parentID: parent.ID, childID: child.ID, stub: stub,
		epoch: child.AttachEpoch, origin: epoch.Sum64(), delayMS: child.FanoutDelayMS, offsets: child.AttachOffsets,
	}, true
}

// source returns the dedup id for the copy of a parent record, which is the same on every node. It includes the commit
// time, because a partition that lost all its replicas reuses offsets.
func (l *link) source(partition int, offset, committedAt int64) model.DedupID {
	return model.SequenceDedupID(l.origin+uint64(committedAt)<<16+uint64(partition), uint64(offset))
}

// copyOf returns the content for the copy of a parent record. The copy is a message of its own, and its time to
// live starts when it is due.
func (l *link) copyOf(c model.Content, committedAt int64) model.Content {
	if c.Attrs = c.Attrs.Fresh(); l.delayMS > 0 {
		c.Attrs = c.Attrs.StartTTL(committedAt + l.delayMS)
	}
	return c
}

// same reports whether the views still describe this link.
func (l *link) same(parent, child *model.TopicView) bool {
	return parent.ID == l.parentID && child.ID == l.childID && child.Parent == l.parent && child.AttachEpoch == l.epoch
}

// cursorPath returns the path of a cursor's file.
func cursorPath(dataDir string, k cursorKey) (string, error) {
	if err := model.PathElement(k.child); err != nil {
		return "", err
	}
	dir, err := datadir.PartitionDir(dataDir, k.parent, k.partition)
	if err != nil {
		return "", err
	}
	return path.Join(dir, fileName(k.child)), nil
}
