package fanout

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/peer"
	"github.com/narad-mq/narad/internal/remote/sender"
)

// Bounds of a listing (FO-10).
const (
	reportTimeout = 2 * time.Second // total time to wait for the parent's other leaders
	reportsAtOnce = 16
)

// Peers queries the cursors of other nodes; node is a member id. A call to a dead or unknown node fails at once.
type Peers interface {
	Cursors(ctx context.Context, node, parent, child string) ([]peer.CursorLag, error)
}

// Child is one child of a parent, as shown in a listing. The JSON output keeps this field order (FO-10).
type Child struct {
	Name    string `json:"name"`
	DelayMS int64  `json:"delay_ms"`
	// LagMessages is the parent's high watermark minus the cursor position, summed over the partitions that report. If
	// some do not report, LagComplete is false and the sum is a lower bound.
	LagMessages int64 `json:"lag_messages"`
	LagComplete bool  `json:"lag_complete"`

	*RemoteStatus // nil for a local child
}

// Children lists a parent's children in attach order. It neither opens a log nor keeps one from going idle, on any
// node. Leaders that do not respond within 2 s are left out.
func (e *Engine) Children(ctx context.Context, parent *model.TopicView) []Child {
	out := make([]Child, 0, len(parent.Children))
	reports := e.Reports(ctx, parent)
	for _, view := range e.childrenOf(parent) {
		cursors, ok := reports[view.Name]
		if !ok {
			continue
		}
		child := Child{Name: view.Name, DelayMS: view.FanoutDelayMS}
		child.LagMessages, child.LagComplete = peer.TotalLag(cursors)
		if view.Remote != nil {
			child.RemoteStatus = remoteStatus(parent, view, cursors)
		}
		out = append(out, child)
	}
	return out
}

// Reports returns the cursors of a parent on all nodes, by child and partition. An entry is nil if the partition's
// leader did not report.
func (e *Engine) Reports(ctx context.Context, parent *model.TopicView) map[string][]*peer.CursorLag {
	out, others := map[string][]*peer.CursorLag{}, e.askOwners(ctx, parent)
	for _, child := range e.childrenOf(parent) {
		cursors := make([]*peer.CursorLag, parent.Partitions)
		for p := range cursors {
			if parent.OwnerOf(p) == e.opts.Node {
				cursors[p] = e.lag(parent, child, p)
			} else if l, ok := others[cursorKey{parent.Name, p, child.Name}]; ok && l.Epoch == child.AttachEpoch {
				cursors[p] = &l
			}
		}
		out[child.Name] = cursors
	}
	return out
}

// childrenOf returns the children whose views agree with the parent's view, in attach order.
func (e *Engine) childrenOf(parent *model.TopicView) (views []*model.TopicView) {
	for _, name := range parent.Children {
		if v, ok := e.opts.Replica.Topic(name); ok && v.Parent == parent.Name {
			views = append(views, v)
		}
	}
	return views
}

// Cursors reports this node's cursors of a parent to another node: of one child, or of
// all when child is "". Cursors whose lag is not known are left out.
func (e *Engine) Cursors(_ context.Context, parent, child string) ([]peer.CursorLag, error) {
	view, ok := e.opts.Replica.Topic(parent)
	if !ok {
		return nil, fmt.Errorf("%w: %s", model.ErrTopicNotFound, parent)
	}
	var out []peer.CursorLag
	for _, of := range e.childrenOf(view) {
		if child != "" && child != of.Name {
			continue
		}
		for p := range view.Partitions {
			if l := e.lag(view, of, p); l != nil {
				out = append(out, *l)
			}
		}
	}
	return out, nil
}

// lag reports one cursor of this node, or nil if its lag is unknown. The lag of a remote child is known before its
// cursor runs, so that the child can be detached right after it was attached.
func (e *Engine) lag(parent, child *model.TopicView, p int) *peer.CursorLag {
	k := cursorKey{parent.Name, p, child.Name}
	l := &peer.CursorLag{Child: child.Name, Epoch: child.AttachEpoch, Partition: p, Next: notStarted}
	var hangs bool
	var high int64
	c := e.set.get(k)
	if u, ok := e.set.notStarted()[k]; ok && u.epoch == child.AttachEpoch && parent.OwnerOf(p) == e.opts.Node {
		l.Remote = new(u.report(e.opts.Clock.Now()))
	} else if c != nil && c.link.same(parent, child) {
		if c.ended() { // its position may refer to a log that was lost
			return nil
		}
		l.Next, l.OldestPendingMS = c.next.Load(), c.head.Load() // read before the high watermark, which only grows
		high = c.high.Load()
		if c.stream != nil {
			hangs = c.stream.SourceHangs()
			l.Remote = new(c.report())
		}
	}
	if !hangs && e.measure(l, parent, child) {
		return l
	}
	if l.Remote == nil || l.Remote.State != string(sender.SourceFailing) {
		return nil
	}
	l.Next, l.HighWatermark, l.Inexact = max(l.Next, 0), high, true // an operator must see the failure (RC-28)
	return l
}

// measure completes l with the values that may need the disk. It returns false if they are unavailable.
func (e *Engine) measure(l *peer.CursorLag, parent, child *model.TopicView) bool {
	p := l.Partition
	if l.Next == notStarted && child.Remote != nil && parent.OwnerOf(p) == e.opts.Node {
		l.Next = e.startOf(cursorKey{parent.Name, p, child.Name}, child)
		l.Remote = cmp.Or(l.Remote, &model.StreamReport{State: string(sender.Running)})
	}
	if l.Next == notStarted {
		return false
	}
	high, exact, err := e.opts.Parents.Tail(parent.Name, parent.ID, p)
	if !exact || err != nil {
		return false
	}
	l.HighWatermark = high
	if high == 0 { // nothing to copy; if the directory was lost, the cursor is rewound only at the next commit
		l.Next = 0
	}
	if l.Remote != nil {
		if frontier, err := e.opts.Remote.FirstUnsettled(parent, p); err == nil {
			l.Remote.AckFrontier = &frontier
		}
	}
	return true
}

// askOwners collects the reports of the other leaders of a parent's partitions, with one request per node for all
// children.
func (e *Engine) askOwners(ctx context.Context, parent *model.TopicView) map[cursorKey]peer.CursorLag {
	var owners []string
	for p := range parent.Partitions {
		if o := parent.OwnerOf(p); o != "" && o != e.opts.Node && !slices.Contains(owners, o) {
			owners = append(owners, o)
		}
	}
	if len(owners) == 0 || e.opts.Peers == nil || len(parent.Children) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, reportTimeout)
	defer cancel()
	var mu sync.Mutex // guards found
	found := map[cursorKey]peer.CursorLag{}
	var group sync.WaitGroup
	slots := make(chan struct{}, reportsAtOnce)
	for _, owner := range owners {
		slots <- struct{}{}
		group.Go(func() {
			defer func() { <-slots }()
			cursors, err := e.opts.Peers.Cursors(ctx, owner, parent.Name, "")
			if err != nil {
				e.log.Debug("fanout: a partition leader did not report its cursors", "parent", parent.Name, "owner", owner, "err", err)
				return
			}
			mu.Lock()
			defer mu.Unlock()
			for _, l := range cursors {
				if parent.OwnerOf(l.Partition) == owner {
					found[cursorKey{parent.Name, l.Partition, l.Child}] = l
				}
			}
		})
	}
	group.Wait()
	return found
}
