// Package topics creates, alters, links and deletes topics. The Manager checks a change against the API's rules,
// proposes it to the metastore, and retries once if the topic changed in between. It runs on the Raft leader,
// whose metadata has every acknowledged change. The rules of each setting are in model/topic.go.
package topics

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"strings"

	"github.com/narad-mq/narad/internal/base/access"
	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/config"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/base/schema"
	"github.com/narad-mq/narad/internal/cluster/catalog"
)

// Store is the part of the metastore that the manager uses. Propose commits an entry on this node or not at all,
// so a change that was checked here never goes to a later leader. It returns once this node's metadata shows the
// change, so the manager's result can be used at once.
type Store interface {
	Topic(name string) (*model.TopicView, bool)
	Range(f func(*model.TopicView) bool)
	NameTaken(name string) (existing string, ok bool)
	// LatestSchema is the newest version of a topic's schema; version 0 = none.
	LatestSchema(topic string) (doc []byte, version int, err error)
	Format() model.DataFormat
	Writable() error
	Propose(ctx context.Context, c catalog.Command) error
}

// Placer chooses the members for new partitions. The controller implements it.
type Placer interface {
	// Place chooses members for the replicas of n partitions, the leader first. Where possible, a leader differs from
	// the leader of the parent's partition of the same index. Call done once the placement is applied or abandoned.
	// Fewer members than replicas is model.ErrConflict, even if n is 0. model.ErrNoMember, only returned for one
	// replica, leaves the partitions unassigned (TC-17).
	Place(ctx context.Context, n, copies int, parentOwners []string) (placed [][]string, done func(), err error)
}

// Options configures a Manager.
type Options struct {
	Store    Store
	Placer   Placer
	Defaults config.Topic
	// Users looks up the caller for the second check of a change (AZ-20); nil = security is off.
	Users access.Reader
	// Tails finds the offsets at which a new child starts.
	Tails  Tails
	Remote RemoteOptions
	Node   string // this node's member id, for log lines
	Clock  clock.Clock
	Logger *slog.Logger
	// OnDeleted is called for each deleted incarnation, so that its data can be removed. It must not block.
	OnDeleted func(name string, id model.Incarnation)
}

// Manager creates, alters and deletes topics. Safe for concurrent use.
type Manager struct {
	Options
	locks *nameLocks
}

// New returns a manager over the store.
func New(o Options) *Manager { return &Manager{Options: o, locks: newNameLocks()} }

// CreateRequest asks for a topic (TC-1 to TC-21). What it leaves out takes the server's default. Its
// JSON is the body of the API request, which is also what a node forwards to the Raft leader.
type CreateRequest struct {
	Name       string `json:"name"`
	Partitions int    `json:"partitions,omitempty"`
	model.TopicSettings
	Schema  json.RawMessage `json:"schema,omitempty"`          // a JSON Schema, which becomes version 1
	Parent  string          `json:"parent,omitempty"`          // the topic it becomes a child of
	DelayMS int64           `json:"fanout_delay_ms,omitempty"` // of a child
	Caller  access.Identity `json:"-"`                         // becomes the owner
	// AllowCycle accepts a dead-letter topic from which messages come back to this topic.
	AllowCycle bool `json:"-"`
}

// Create creates a topic, places its partitions and registers its schema in one entry. The topic is usable when
// Create returns. Without a parent the view has no role, like the response to a create (TC-1).
func (m *Manager) Create(ctx context.Context, r CreateRequest) (*model.TopicView, error) {
	rec, err := m.newTopic(r)
	if err != nil {
		return nil, err
	}
	if r.Schema != nil {
		if _, r.Schema, err = schema.Register(r.Name, 1, r.Schema); err != nil {
			return nil, err // TC-4
		}
	}
	unlock, err := m.locks.lockBoth(ctx, foldName(r.Name), foldName(r.Parent))
	if err != nil {
		return nil, err
	}
	defer unlock()
	return m.createLocked(ctx, r, rec)
}

// createLocked creates rec, which newTopic made of r. The caller holds the locks of the name and the parent.
func (m *Manager) createLocked(ctx context.Context, r CreateRequest, rec model.Topic) (*model.TopicView, error) {
	for try := 0; ; try++ {
		view, err := m.tryCreate(ctx, r, rec)
		if try == 0 && (errors.Is(err, model.ErrMemberRemoved) || errors.Is(err, model.ErrTopicChanged)) {
			continue // placed before a member was removed, or the parent changed
		}
		return view, err
	}
}

// CheckCreate rejects a request that is invalid whatever topics exist and whoever calls (TC-3). These checks come
// before those of grants (PIPE-9, PIPE-10).
func (m *Manager) CheckCreate(r CreateRequest) error {
	_, err := m.newTopic(r)
	return err
}

func (m *Manager) tryCreate(ctx context.Context, r CreateRequest, rec model.Topic) (*model.TopicView, error) {
	by, err := m.authenticate(r.Caller)
	if err != nil {
		return nil, err
	}
	if err := by.MayCreate(r.Name, nil); err != nil {
		return nil, err
	}
	if err := m.checkNameFree(rec.Name); err != nil {
		return nil, err
	}
	var view *model.TopicView
	create := func() (err error) {
		if r.Parent != "" {
			view, err = m.createUnder(ctx, by, r, rec)
		} else {
			view, err = m.createStandalone(ctx, rec, r.Schema)
		}
		return err
	}
	if rec.MaxDeliveries == 0 && rec.DeadLetterTopic == "" {
		err = create()
		return view, err
	}
	if parent := m.lookup(r.Parent); parent != nil && r.Partitions == 0 {
		rec.Partitions = parent.Partitions
	}
	err = m.withDeadLetterTopic(ctx, by, &rec, r.Parent, r.AllowCycle, create)
	return view, err
}

// createStandalone creates a topic without a parent. schema may be nil.
func (m *Manager) createStandalone(ctx context.Context, rec model.Topic, schema json.RawMessage) (*model.TopicView, error) {
	placed, done, err := m.place(ctx, &rec, rec.Partitions, nil, createdUnplaced)
	if err != nil {
		return nil, err
	}
	defer done()
	if err := m.proposeCreate(ctx, catalog.CreateLinkedTopic{Topic: rec, Schema: schema}, placed); err != nil {
		return nil, err
	}
	view := &model.TopicView{Topic: rec, Owners: make([]string, rec.Partitions)}
	copy(view.Owners, owners(placed))
	return view, nil
}

// defaults returns a topic with the server's default settings.
func (m *Manager) defaults() model.Topic {
	d := m.Defaults
	return model.Topic{
		RetentionMS: d.DefaultRetentionMS, VisibilityTimeoutMS: d.DefaultVisibilityMS,
		MaxInFlight: d.DefaultMaxInFlight, MaxAckedAhead: d.DefaultMaxAckedAhead, Replicas: d.DefaultReplicas,
	}
}

// newTopic checks a request and fills in the defaults (TC-3).
func (m *Manager) newTopic(r CreateRequest) (model.Topic, error) {
	rec := m.defaults()
	rec.Name, rec.ID, rec.Owner, rec.CreatedAt = r.Name, model.NewIncarnation(), r.Caller.Username, m.Clock.Now().Unix()
	rec.Partitions = cmp.Or(r.Partitions, m.Defaults.DefaultPartitions)
	if err := model.ValidateTopicName(r.Name); err != nil {
		return rec, invalid("%w", err)
	}
	settingsErr := rec.Set(r.WithDefaults(m.defaults()))
	err := cmp.Or(
		checkRange("partitions", rec.Partitions, rec.MinPartitions(), m.Defaults.MaxPartitions),
		settingsErr,
		checkParent(r),
	)
	return rec, err
}

// current returns a topic as it is now.
func (m *Manager) current(name string) (*model.TopicView, error) {
	v, ok := m.Store.Topic(name)
	if !ok {
		return nil, model.ErrTopicNotFound
	}
	return v, nil
}

// lookup is a model.TopicLookup.
func (m *Manager) lookup(name string) *model.Topic {
	if v, ok := m.Store.Topic(name); ok {
		return &v.Topic
	}
	return nil
}

// checkNameFree rejects a name that is in use, ignoring letter case.
func (m *Manager) checkNameFree(name string) error {
	switch existing, taken := m.Store.NameTaken(name); {
	case !taken:
		return nil
	case existing == name:
		return model.ErrTopicExists
	default:
		return fmt.Errorf("%w: %q exists", model.ErrNameTaken, existing)
	}
}

// compareAndSet runs a change against the current topic, if the caller may manage it. It retries once if the topic
// changed meanwhile (RT-8).
func (m *Manager) compareAndSet(name string, caller access.Identity, change func(v *model.TopicView) error) error {
	for try := 0; ; try++ {
		by, err := m.authenticate(caller)
		if err != nil {
			return err
		}
		v, ok := m.Store.Topic(name)
		if !ok {
			return model.ErrTopicNotFound
		}
		if err = by.MayManageStill(&Managed(m.Store, v).Topic); err == nil {
			err = change(v)
		}
		if try == 0 && isStale(err) {
			continue
		}
		return err
	}
}

// Warnings for changes that were made while no member was alive (TC-17).
const (
	createdUnplaced = "topic created without immediate partition assignment"
	grownUnplaced   = "topic partitions increased without immediate assignment"
)

// place chooses members for n new partitions of a topic. If no member is alive, unreplicated partitions stay
// unassigned, with a warning (TC-17).
func (m *Manager) place(ctx context.Context, t *model.Topic, n int, parentOwners []string, warning string) (placed [][]string, done func(), err error) {
	placed, done, err = m.Placer.Place(ctx, n, t.Copies(), parentOwners)
	if errors.Is(err, model.ErrNoMember) {
		m.Logger.Warn(warning, "topic", t.Name, "node", m.Node, "err", err)
		return nil, func() {}, nil
	}
	return placed, done, err
}

// propose commits a change that has no fallback for older releases. If a member's release does not know it, the
// error is a conflict that names the member.
func (m *Manager) propose(ctx context.Context, c catalog.Command) error {
	err := m.Store.Propose(ctx, c)
	if errors.Is(err, model.ErrHeldBack) {
		return fmt.Errorf("%w: %w", model.ErrConflict, err)
	}
	return err
}

// proposeCreate commits a new topic with its placement in one entry (TC-21).
func (m *Manager) proposeCreate(ctx context.Context, c catalog.CreateLinkedTopic, placed [][]string) error {
	if err := c.Topic.CheckRelated(m.lookup); err != nil {
		return err
	}
	if err := m.requireFormat(ctx, c.Topic.Format()); err != nil {
		return err
	}
	if c.Topic.Copies() > 1 {
		return m.propose(ctx, catalog.CreateReplicatedTopic{CreateLinkedTopic: c, Copies: placed})
	}
	c.Owners = owners(placed)
	return m.propose(ctx, c)
}

// requireFormat raises the cluster's data format to f if it is lower (FMT-21). From then on, every
// member knows the settings of that format.
func (m *Manager) requireFormat(ctx context.Context, f model.DataFormat) error {
	if f <= m.Store.Format() {
		return nil
	}
	return m.Store.Propose(ctx, catalog.RaiseFormat{Format: f})
}

// owners returns the leader of each placed partition.
func owners(placed [][]string) (ids []string) {
	for _, members := range placed {
		ids = append(ids, members[0])
	}
	return ids
}

// isStale reports whether a change was rejected because the state it was checked against has changed.
func isStale(err error) bool {
	return errors.Is(err, model.ErrTopicChanged) || errors.Is(err, model.ErrMemberRemoved) || errors.Is(err, model.ErrVersionExists)
}

// foldName is the key of a name's lock: names are unique ignoring letter case.
func foldName(name string) string { return strings.ToLower(name) }

// invalid returns the error for a request with a bad value (400).
func invalid(format string, args ...any) error {
	return fmt.Errorf("%w: %w", model.ErrInvalid, fmt.Errorf(format, args...))
}

func checkRange[T int | int64](field string, v, low, high T) error {
	if v < low || v > high {
		return invalid("%s %d, want %d to %d", field, v, low, high)
	}
	return nil
}
