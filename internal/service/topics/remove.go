package topics

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/narad-mq/narad/internal/base/access"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/peer"
	"github.com/narad-mq/narad/internal/remote/remote"
)

// identifyBudget bounds asking the targets before a delete. A node that forwarded the request waits 10 s, and
// counting the backlogs may take the rest.
const identifyBudget = 2 * time.Second

// Delete removes a topic from the metadata and passes its incarnation to OnDeleted (TD-1). Its children become
// standalone (TD-2). Remote children are deleted too, provided that they have sent everything (RC-12).
func (m *Manager) Delete(ctx context.Context, name string, caller access.Identity) error {
	return m.delete(ctx, name, caller, false)
}

// Abandon is Detach, or Delete if child is "", even if remote children have unsent messages (RC-13), or the
// topic is a dead-letter topic.
func (m *Manager) Abandon(ctx context.Context, topic, child string, caller access.Identity) error {
	if child == "" {
		return m.delete(ctx, topic, caller, true)
	}
	return m.detach(ctx, topic, child, caller, true)
}

func (m *Manager) delete(ctx context.Context, name string, caller access.Identity, force bool) error {
	unlock, err := m.locks.lock(ctx, foldName(name))
	if err != nil {
		return err
	}
	defer unlock()
	return m.compareAndSet(name, caller, func(v *model.TopicView) error { return m.remove(ctx, v, caller, force) })
}

// remove deletes a topic or a stub that the caller may manage.
func (m *Manager) remove(ctx context.Context, v *model.TopicView, caller access.Identity, force bool) error {
	var left unshipped
	parent, stubs := Managed(m.Store, v), Stubs(m.Store, v)
	if len(stubs) > 0 {
		if left = m.unshipped(ctx, parent, stubs); !force && !left.none() {
			return left.refusal(stubs)
		}
	}
	if !force {
		if err := m.checkTargetsRemain(ctx, stubs, v.Remote == nil); err != nil {
			return err
		}
	}
	if err := m.proposeRemove(ctx, v, force); err != nil {
		return err
	}
	if len(stubs) > 0 && !left.none() {
		m.Logger.Warn("audit", "component", "audit", "event", "remote_child.abandon", "actor", caller.Username, "target", parent.Name, "children", stubs,
			"abandoned_lag_messages", left.Lag, "lag_complete", left.LagComplete, "abandoned_dispatch_backlog", left.Backlog, "not_answering", left.NotAnswering)
	}
	m.OnDeleted(v.Name, v.ID)
	return nil
}

// Directory is a node's view of the topics.
type Directory interface {
	Topic(name string) (*model.TopicView, bool)
}

// Managed returns the topic whose owner manages v: the parent of a remote child, otherwise v itself.
func Managed(d Directory, v *model.TopicView) *model.TopicView {
	if parent, ok := d.Topic(v.Parent); ok && v.Remote != nil {
		return parent
	}
	return v
}

// Stubs returns the names of the remote children that are deleted together with v.
func Stubs(d Directory, v *model.TopicView) (names []string) {
	if v.Remote != nil {
		return []string{v.Name}
	}
	for _, name := range v.Children {
		if child, ok := d.Topic(name); ok && child.Remote != nil {
			names = append(names, name)
		}
	}
	return names
}

// unshipped counts the messages that a parent has accepted and that its remote children's targets may lack.
type unshipped struct {
	Lag          int64            `json:"lag_messages"`
	LagComplete  bool             `json:"lag_complete"`
	Backlog      map[string]int64 `json:"dispatch_backlog"` // by member, if not 0
	NotAnswering []string         `json:"not_answering,omitempty"`
}

// unshipped asks every member for its backlog, and then the partition leaders for the lag. This order misses no
// record, because a record leaves a backlog only once it counts as lag.
func (m *Manager) unshipped(ctx context.Context, parent *model.TopicView, stubs []string) unshipped {
	u := unshipped{Backlog: map[string]int64{}}
	rounds := model.BacklogRoundsOf(m.Remote.Store.Members())
	both, cancel := context.WithTimeout(ctx, peer.BacklogBudget)
	defer cancel()
	first, cancel := context.WithTimeout(both, peer.BacklogBudget/2)
	defer cancel()
	m.countBacklogs(first, rounds.Leaving, parent, &u)
	m.countBacklogs(both, rounds.Staying, parent, &u)
	slices.Sort(u.NotAnswering)
	u.LagComplete = rounds.HoldFor(m.Remote.Store.Members())
	cursors := m.Remote.Nodes.Cursors(ctx, parent)
	for _, name := range stubs {
		lag, complete := peer.TotalLag(cursors[name])
		u.Lag, u.LagComplete = u.Lag+lag, u.LagComplete && complete
	}
	return u
}

func (m *Manager) countBacklogs(ctx context.Context, members []model.Member, parent *model.TopicView, u *unshipped) {
	var mu sync.Mutex // guards u
	var group sync.WaitGroup
	for _, member := range members {
		group.Go(func() {
			n, err := m.Remote.Nodes.Backlog(ctx, member, parent.Name)
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				m.Logger.Warn("a member did not report its backlog for a topic", "member", member.ID, "topic", parent.Name, "err", err)
				u.NotAnswering = append(u.NotAnswering, member.ID)
			} else if n > 0 {
				u.Backlog[member.ID] = n
			}
		})
	}
	group.Wait()
}

func (u unshipped) none() bool {
	return u.Lag == 0 && u.LagComplete && len(u.Backlog) == 0 && len(u.NotAnswering) == 0
}

func (u unshipped) refusal(stubs []string) error {
	total := u.Lag
	for _, n := range u.Backlog {
		total += n
	}
	count := fmt.Sprint(total)
	switch {
	case len(u.NotAnswering) > 0:
		count += " and those of " + strings.Join(u.NotAnswering, ", ") + ", which did not answer"
	case !u.LagComplete:
		count += " and those of a partition that did not report, or of a member that joined or left meanwhile"
	}
	return &model.Refusal{Status: 409, Code: "unshipped_records", Details: u, Text: fmt.Sprintf(
		"remote child %q has unshipped records (%s): stop the producers and wait for a lag of 0, or detach it with force to abandon them",
		strings.Join(stubs, ", "), count)}
}

// checkTargetsRemain rejects a delete or detach if a target reports that its topic is gone, because a lag of 0
// then proves nothing. If the change destroys messages, the target must also confirm that the topic exists. A
// detach destroys none, and must stay possible when a remote is down for good.
func (m *Manager) checkTargetsRemain(ctx context.Context, stubs []string, destroys bool) error {
	ctx, cancel := context.WithTimeout(ctx, identifyBudget)
	defer cancel()
	var group errgroup.Group
	for _, name := range stubs {
		stub, ok := m.Store.Topic(name)
		if !ok || stub.Remote == nil {
			continue
		}
		group.Go(func() error {
			to := stub.Remote
			client, err := m.Remote.Registry.Client(to.Name)
			if err == nil {
				err = client.Identify(ctx, to.Topic, to.TargetID)
			}
			class, why := remote.ClassOf(err), ""
			switch {
			case class == remote.TargetMissing, class == remote.TargetReplaced:
				why = "it lacks what remote child %q has sent; detach that with force, and attach it from earliest to send again what is still here"
			case err != nil && destroys:
				why = "it does not confirm that it is still the target of remote child %q; try again, or detach that first"
			default:
				return nil
			}
			return &model.Refusal{Status: 409, Code: "remote_check_failed", Details: map[string]any{"class": class},
				Text: fmt.Sprintf("topic %q on remote %s: %s: "+why, to.Topic, to.Name, class, name)}
		})
	}
	return group.Wait()
}
