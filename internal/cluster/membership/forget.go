package membership

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/narad-mq/narad/internal/base/access"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/metastore"
)

// refusal is an error with its own message that wraps a sentinel error.
type refusal struct {
	is   error // sentinel of package model
	text string
}

func (r *refusal) Error() string { return r.text }

func (r *refusal) Unwrap() error { return r.is }

func refusef(is error, format string, args ...any) error {
	return &refusal{is: is, text: fmt.Sprintf(format, args...)}
}

// Forget removes a server that never became a member from the Raft configuration, and reports whether it was a voter
// (FG-1 to FG-9). It runs on the leader, on behalf of caller, who must be an admin.
//
// Forget touches no data. It returns model.ErrConflict for a server that has a member record in any state or is named
// by an assignment, and for a voter without which the cluster might have no quorum. It returns model.ErrInvalid for
// the leader itself and model.ErrMemberNotFound for an unknown id.
func (m *Membership) Forget(ctx context.Context, id string, caller access.Identity) (voter bool, err error) {
	err = m.withConfigLock(ctx, func() error {
		if err := m.MayAdminister(ctx, caller); err != nil {
			return err
		}
		servers := m.store.Servers()
		server := find(servers, id)
		if err := m.forgettable(ctx, servers, server, id); err != nil {
			return err
		}
		voter = server.Voter
		if err := m.store.Remove(ctx, id); err != nil {
			return err
		}
		m.log.Warn("forgot a raft server with no member record", "component", "audit", "id", id, "voter", voter, "actor", caller.Username)
		return nil
	})
	return voter, err
}

// forgettable returns nil if the server may be removed (FG-2 to FG-7).
func (m *Membership) forgettable(ctx context.Context, servers []metastore.Server, server *metastore.Server, id string) error {
	switch {
	case id == m.self.ID:
		return refusef(model.ErrInvalid, "%q is the raft leader itself, which cannot forget itself", id)
	case server == nil:
		return refusef(model.ErrMemberNotFound, "no raft server %q", id)
	}
	if r := m.record(id); r != nil {
		return refusef(model.ErrConflict, "%q has a member record (%s); decommission it instead", id, r.Status)
	}
	if where := m.assigned(id); where != "" {
		return refusef(model.ErrConflict, "%q is named by the assignment of %s; forget never touches data", id, where)
	}
	if !server.Voter {
		return nil
	}
	if led := m.store.LedFor(); led < m.pace.led {
		return refusef(model.ErrConflict, "the leader %q has led for less than %s, so it cannot tell yet which voters it reaches", m.self.ID, m.pace.led)
	}
	answered, ok := m.awaitAnswers(ctx, func(answered answeredFunc) bool { return hasQuorumWithout(servers, m.self.ID, id, answered) })
	if !ok {
		return refusef(model.ErrConflict, "forgetting the voter could leave the cluster without a quorum: heartbeats to %s are failing",
			strings.Join(m.unresponsiveVoters(servers, id, answered), ", "))
	}
	return nil
}

// unresponsiveVoters returns the voters that did not respond, other than this node and the server but.
func (m *Membership) unresponsiveVoters(servers []metastore.Server, but string, answered answeredFunc) (ids []string) {
	for _, s := range servers {
		if s.Voter && s.ID != but && s.ID != m.self.ID && !answered(s) {
			ids = append(ids, s.ID)
		}
	}
	return ids
}

// assigned returns a partition whose assignment names id as its leader, move target or replica, or "" if none does.
func (m *Membership) assigned(id string) (where string) {
	m.store.Range(func(v *model.TopicView) bool {
		if p := slices.Index(v.Owners, id); p >= 0 {
			where = fmt.Sprintf("%s/%d", v.Name, p)
		} else if p := slices.Index(v.Targets, id); p >= 0 {
			where = fmt.Sprintf("%s/%d", v.Name, p)
		} else if p := slices.IndexFunc(v.Sets, func(s *model.ReplicaSet) bool { return s != nil && s.Names(id) }); p >= 0 {
			where = fmt.Sprintf("%s/%d", v.Name, p)
		}
		return where == ""
	})
	return where
}
