package metastore

import (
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

// newestOf is the newest entry type a level applies.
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

// gateLineEvery is how often a type that is held back says so.
const gateLineEvery = time.Minute

// gate decides which entry types a leader may propose.
type gate struct {
	level  model.ReleaseLevel
	newest catalog.EntryType  // of the level
	lines  *telemetry.Limiter // once a minute per type, and per joiner

	mu   sync.Mutex                 // guards used
	used map[catalog.EntryType]bool // types this process has proposed
}

// Applies is nil when every server and member applies the entry type of a command, so
// that the leader may propose it; otherwise it is a *model.HeldBackError.
func (s *Store) Applies(c catalog.Command) error {
	t := catalog.TypeOf(c)
	if t <= newest30 {
		return nil
	}
	if t > newest32 && t <= min(s.machine.Newest(), s.gate.newest) {
		// The log has such entries, so whoever follows it applies them (CheckJoiner). These have no older
		// ones to stand in: a joiner that never reports would stop every takeover.
		return nil
	}
	held := &model.HeldBackError{EntryType: int(t), Name: t.String(), Remotes: t > newest31 && t <= newest32, Format: formatOf(c)}
	for _, h := range holders(s.Servers(), s.Members(), s.self.NodeID, s.gate.newest) {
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

// holder is one server or member and the newest type it is known to apply.
type holder struct {
	id, why string
	newest  catalog.EntryType
}

// holders is every server (voter or not) and every member (alive, dead or draining)
// by its last report, however old, ascending by id. self, the leader, counts as its
// own release; a server without record as the oldest.
func holders(servers []Server, members []model.Member, self string, own catalog.EntryType) []holder {
	out := []holder{{self, fmt.Sprintf("this node applies entry types up to %d", own), own}}
	recorded := map[string]bool{self: true}
	for _, m := range members {
		if m.ID == self {
			continue
		}
		recorded[m.ID] = true
		build := m.Build
		if build == "" {
			build = "not reported"
		}
		out = append(out, holder{m.ID, fmt.Sprintf("member %q (build %s) applies entry types up to %d", m.ID, build, reported(m)), reported(m)})
	}
	for _, server := range servers {
		if !recorded[server.ID] {
			out = append(out, holder{server.ID, fmt.Sprintf("raft server %q has no member record yet", server.ID), newest30})
		}
	}
	slices.SortFunc(out, func(a, b holder) int { return strings.Compare(a.id, b.id) })
	return out
}

// reported is the newest type a member says it applies; no report is that of 3.0.
func reported(m model.Member) catalog.EntryType {
	return catalog.EntryType(min(max(m.EntryTypes, int(newest30)), math.MaxUint8))
}

// proposeBase commits the entries of an older release one after the other. A create
// whose later steps fail is taken back.
func (s *Store) proposeBase(ctx context.Context, c catalog.Command, steps []catalog.Command, held error) error {
	for i, step := range steps {
		if err := s.propose(ctx, step); err != nil {
			if i > 0 {
				s.takeBack(ctx, steps[0])
			}
			return err
		}
	}
	if gone, ok := c.(catalog.RemoveUser); ok {
		s.logOwnerless(gone.Username, held)
	}
	return nil
}

// takeBack deletes a topic whose schema or link could not follow it.
func (s *Store) takeBack(ctx context.Context, first catalog.Command) {
	created, ok := first.(catalog.CreateTopic)
	if !ok {
		return
	}
	if err := s.propose(ctx, catalog.DeleteTopic{Name: created.Topic.Name, ID: created.Topic.ID}); err != nil {
		s.log.Error("metastore: a topic is left without its schema or its link to a parent", "topic", created.Topic.Name, "err", err)
	}
}

// logHeld says, once a minute and type, why a type is not used yet.
func (s *Store) logHeld(t catalog.EntryType, reason error) {
	if s.gate.lines.Allow(t.String()) {
		s.log.Info("metastore: not using a new raft entry type yet; proposing the entries every member applies",
			"entry_type", int(t), "name", t.String(), "reason", reason)
	}
}

// logUse says that a type is used for the first time by this process.
func (s *Store) logUse(t catalog.EntryType) {
	s.gate.mu.Lock()
	first := !s.gate.used[t]
	s.gate.used[t] = true
	s.gate.mu.Unlock()
	if first {
		s.log.Info(fmt.Sprintf("metastore: every member applies raft entry type %d; using %s", uint8(t), t))
	}
}

// ownerlessNamed is how many topics that line names.
const ownerlessNamed = 20

// logOwnerless names the topics an older user delete left to the next user of the
// name (AZ-23).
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
