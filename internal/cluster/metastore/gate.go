package metastore

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"math"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/base/telemetry"
	"github.com/narad-mq/narad/internal/cluster/catalog"
)

// The newest entry type of each release level.
const (
	newest30 = catalog.EntryType(22)
	newest31 = catalog.EntryType(32)
	newest32 = catalog.EntryType(37)
)

// newestOf returns the newest entry type that a release level can apply.
func newestOf(l model.ReleaseLevel) catalog.EntryType {
	switch l {
	case model.Level30:
		return newest30
	case model.Level31:
		return newest31
	case model.Level32:
		return newest32
	}
	return catalog.NewestType
}

// gateLineEvery is how often a held-back entry type is logged.
const gateLineEvery = time.Minute

// gate decides which entry types a leader may propose.
type gate struct {
	level  model.ReleaseLevel
	newest catalog.EntryType  // the newest type that level can apply
	lines  *telemetry.Limiter // once a minute per type, and per joiner

	mu   sync.Mutex                 // guards used
	used map[catalog.EntryType]bool // types this process has proposed
}

// Applies returns nil if every server and member can apply the command's entry type, so that the leader may propose
// it. Otherwise it returns a *model.HeldBackError.
func (s *Store) Applies(c catalog.Command) error {
	t := catalog.TypeOf(c)
	if t <= newest30 {
		return nil
	}
	if t > newest32 && t <= min(s.machine.Newest(), s.gate.newest) {
		// The log already has such entries, so every node that follows it can apply them (see CheckJoiner). These
		// types have no older fallback, so a joiner that never reports its release would otherwise block every
		// failover.
		return nil
	}
	held := &model.HeldBackError{EntryType: int(t), Name: t.String(), Remotes: t > newest31 && t <= newest32, Format: formatOf(c)}
	for _, h := range supportByNode(s.Servers(), s.Members(), s.self.NodeID, s.gate.newest) {
		if h.newest >= t {
			continue
		}
		if held.Members == nil {
			held.Reason = h.why
		}
		held.Members = append(held.Members, h.id)
	}
	if held.Members == nil {
		return nil
	}
	return held
}

// nodeSupport is a server or member and the newest entry type that it is known to apply.
type nodeSupport struct {
	id, why string
	newest  catalog.EntryType
}

// supportByNode lists every server (voter or not) and every member (alive, dead or draining), sorted by id, each
// according to its last report, however old. The leader, self, counts as its own release. A server without a member
// record counts as the oldest release.
func supportByNode(servers []Server, members []model.Member, self string, own catalog.EntryType) []nodeSupport {
	out := []nodeSupport{{self, fmt.Sprintf("this node applies entry types up to %d", own), own}}
	recorded := map[string]bool{self: true}
	for _, m := range members {
		if m.ID == self {
			continue
		}
		recorded[m.ID] = true
		build := m.Build
		build = cmp.Or(build, "not reported")
		out = append(out, nodeSupport{m.ID, fmt.Sprintf("member %q (build %s) applies entry types up to %d", m.ID, build, reported(m)), reported(m)})
	}
	for _, server := range servers {
		if !recorded[server.ID] {
			out = append(out, nodeSupport{server.ID, fmt.Sprintf("raft server %q has no member record yet", server.ID), newest30})
		}
	}
	slices.SortFunc(out, func(a, b nodeSupport) int { return strings.Compare(a.id, b.id) })
	return out
}

// reported returns the newest entry type that a member says it applies. No report means release 3.0.
func reported(m model.Member) catalog.EntryType {
	return catalog.EntryType(min(max(m.EntryTypes, int(newest30)), math.MaxUint8))
}

// proposeBase commits a command's fallback entries, those of an older release, one after the other. If a later step
// of a topic creation fails, the creation is rolled back.
func (s *Store) proposeBase(ctx context.Context, c catalog.Command, steps []catalog.Command, held error) error {
	for i, step := range steps {
		if err := s.propose(ctx, step); err != nil {
			if i > 0 {
				s.rollBackCreate(ctx, steps[0])
			}
			return err
		}
	}
	if gone, ok := c.(catalog.RemoveUser); ok {
		s.logOwnerless(gone.Username, held)
	}
	return nil
}

// rollBackCreate deletes a new topic whose schema or parent link could not be committed.
func (s *Store) rollBackCreate(ctx context.Context, first catalog.Command) {
	created, ok := first.(catalog.CreateTopic)
	if !ok {
		return
	}
	if err := s.propose(ctx, catalog.DeleteTopic{Name: created.Topic.Name, ID: created.Topic.ID}); err != nil {
		s.log.Error("metastore: a topic is left without its schema or its link to a parent", "topic", created.Topic.Name, "err", err)
	}
}

// logHeld logs why an entry type is not used yet, once a minute per type.
func (s *Store) logHeld(t catalog.EntryType, reason error) {
	if s.gate.lines.Allow(t.String()) {
		s.log.Info("metastore: not using a new raft entry type yet; proposing the entries every member applies",
			"entry_type", int(t), "name", t.String(), "reason", reason)
	}
}

// logUse logs the first use of an entry type by this process.
func (s *Store) logUse(t catalog.EntryType) {
	s.gate.mu.Lock()
	first := !s.gate.used[t]
	s.gate.used[t] = true
	s.gate.mu.Unlock()
	if first {
		s.log.Info(fmt.Sprintf("metastore: every member applies raft entry type %d; using %s", uint8(t), t))
	}
}

// ownerlessNamed is the most topics that logOwnerless lists.
const ownerlessNamed = 20

// logOwnerless logs the topics that still name a deleted user as their owner. The fallback delete leaves them to the
// next user with that name (AZ-23).
func (s *Store) logOwnerless(username string, held error) {
	var topics []string
	s.Range(func(v *model.TopicView) bool {
		if v.Owner == username {
			topics = append(topics, v.Name)
		}
		return true
	})
	slices.Sort(topics)
	if len(topics) > 0 {
		s.log.LogAttrs(context.Background(), slog.LevelWarn, "user deleted, but its topics still name it as owner",
			slog.String("component", "audit"), slog.String("user", username),
			slog.Any("topics", topics[:min(len(topics), ownerlessNamed)]), slog.Int("topic_count", len(topics)), slog.Any("reason", held))
	}
}
