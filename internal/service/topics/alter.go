package topics

import (
	"context"
	"fmt"

	"github.com/narad-mq/narad/internal/base/access"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/base/schema"
	"github.com/narad-mq/narad/internal/cluster/catalog"
)

// AlterRequest changes a topic (TA-1 to TA-18); nil fields stay. A timeout, a cap or replicas of 0 set the
// server's default, MinInSync of 0 most of the replicas, and partitions of 0 count as absent.
type AlterRequest struct {
	RetentionMS   *int64
	VisibilityMS  *int64
	MaxInFlight   *int
	MaxAckedAhead *int
	Replicas      *int
	MinInSync     *int
	Partitions    *int
	Schema        []byte // the next version of its JSON Schema; nil = none, JSON null removes it
	SchemaBase    *int   // the version Schema was made from; 0 = there is none
	Caller        access.Identity
}

// group is one step of an alter: it commits on its own.
type group func(ctx context.Context, v *model.TopicView, r AlterRequest) error

// Alter applies retention, visibility, caps, replicas, partitions and schema, in this order, each its own
// commit: the first failure answers and the earlier groups stay (TA-15). It returns
// the topic after the change.
func (m *Manager) Alter(ctx context.Context, name string, r AlterRequest) (*model.TopicView, error) {
	unlock, err := m.locks.lock(ctx, foldName(name))
	if err != nil {
		return nil, err
	}
	defer unlock()
	groups := m.groups(r)
	if len(groups) == 0 {
		if _, ok := m.Store.Topic(name); !ok {
			return nil, model.ErrTopicNotFound
		}
		return nil, invalid("no field to change")
	}
	for _, apply := range groups {
		err := m.compareAndSet(name, r.Caller, func(v *model.TopicView) error {
			if err := v.CheckLocal(); err != nil {
				return err
			}
			return apply(ctx, v, r)
		})
		if err != nil {
			return nil, err
		}
	}
	v, ok := m.Store.Topic(name)
	if !ok {
		return nil, model.ErrTopicNotFound
	}
	return v, nil
}

func (m *Manager) groups(r AlterRequest) (groups []group) {
	if r.RetentionMS != nil {
		groups = append(groups, m.alterRetention)
	}
	if r.VisibilityMS != nil {
		groups = append(groups, m.alterVisibility)
	}
	if r.MaxInFlight != nil || r.MaxAckedAhead != nil {
		groups = append(groups, m.alterCaps)
	}
	if r.Replicas != nil || r.MinInSync != nil {
		groups = append(groups, m.alterReplicas)
	}
	if r.Partitions != nil && *r.Partitions != 0 {
		groups = append(groups, m.alterPartitions)
	}
	if r.Schema != nil {
		groups = append(groups, m.alterSchema)
	}
	return groups
}

func (m *Manager) alterRetention(ctx context.Context, v *model.TopicView, r AlterRequest) error {
	if err := checkRetention(*r.RetentionMS); err != nil {
		return err
	}
	if err := m.checkChildren(v, *r.RetentionMS); err != nil {
		return err
	}
	return m.Store.Propose(ctx, catalog.AlterTopic{Name: v.Name, ID: v.ID, RetentionMS: r.RetentionMS})
}

func (m *Manager) alterVisibility(ctx context.Context, v *model.TopicView, r AlterRequest) error {
	ms := orDefault(*r.VisibilityMS, m.Defaults.DefaultVisibilityMS)
	if err := checkRange("visibility_timeout_ms", ms, 1, model.VisibilityMSMax); err != nil {
		return err
	}
	return m.propose(ctx, catalog.AlterVisibility{Name: v.Name, ID: v.ID, TimeoutMS: ms})
}

func (m *Manager) alterCaps(ctx context.Context, v *model.TopicView, r AlterRequest) error {
	update := catalog.AlterTopic{Name: v.Name, ID: v.ID}
	if r.MaxInFlight != nil {
		n := orDefault(*r.MaxInFlight, m.Defaults.DefaultMaxInFlight)
		if err := checkCap("max_in_flight_per_partition", n); err != nil {
			return err
		}
		update.MaxInFlight = &n
	}
	if r.MaxAckedAhead != nil {
		n := orDefault(*r.MaxAckedAhead, m.Defaults.DefaultMaxAckedAhead)
		if err := checkCap("max_acked_ahead_per_partition", n); err != nil {
			return err
		}
		update.MaxAckedAhead = &n
	}
	return m.Store.Propose(ctx, update)
}

// alterReplicas changes the topic's record alone; its partitions follow (RS-13). More copies
// need members to hold them now (TA-18), fewer or as many as before do not.
func (m *Manager) alterReplicas(ctx context.Context, v *model.TopicView, r AlterRequest) error {
	replicas, minInSync := v.Copies(), v.MinInSync
	if r.Replicas != nil {
		replicas = orDefault(*r.Replicas, m.Defaults.DefaultReplicas)
	}
	if r.MinInSync != nil {
		minInSync = *r.MinInSync
	}
	if err := checkReplicas(replicas, minInSync); err != nil {
		return err
	}
	if replicas == 1 {
		minInSync = 0
	}
	if replicas == v.Copies() && minInSync == v.MinInSync {
		return nil
	}
	if replicas > v.Copies() {
		_, done, err := m.Placer.Place(ctx, 0, replicas, nil)
		if err != nil {
			return err
		}
		defer done()
	}
	return m.propose(ctx, catalog.AlterReplicas{Name: v.Name, ID: v.ID, Replicas: replicas, MinInSync: minInSync})
}

func (m *Manager) alterPartitions(ctx context.Context, v *model.TopicView, r AlterRequest) error {
	n := *r.Partitions
	if n <= v.Partitions {
		return invalid("partitions %d, must be greater than the current %d", n, v.Partitions)
	}
	if err := checkRange("partitions", n, model.PartitionsMin, m.Defaults.MaxPartitions); err != nil {
		return err
	}
	placed, done, err := m.place(ctx, &v.Topic, n-v.Partitions, m.parentOwners(v), grownUnplaced)
	if err != nil {
		return err
	}
	defer done()
	if v.Copies() > 1 {
		return m.propose(ctx, catalog.GrowReplicatedTopic{Name: v.Name, ID: v.ID, First: v.Partitions, Copies: placed})
	}
	return m.Store.Propose(ctx, catalog.AlterTopic{
		Name: v.Name, ID: v.ID, Partitions: &n, PartitionsFrom: v.Partitions, Owners: owners(placed),
	})
}

// parentOwners are the owners of the parent's partitions past the ones a child has, nil
// for a topic without parent.
func (m *Manager) parentOwners(v *model.TopicView) []string {
	if v.Parent == "" {
		return nil
	}
	parent, ok := m.Store.Topic(v.Parent)
	if !ok || parent.Partitions <= v.Partitions {
		return nil
	}
	return parent.Owners[v.Partitions:]
}

// alterSchema registers the next version (SC-1 to SC-7). What says the same as the
// current one is no new version (TA-6).
func (m *Manager) alterSchema(ctx context.Context, v *model.TopicView, r AlterRequest) error {
	if v.Parent != "" {
		return fmt.Errorf("%w: the schema of %q is that of its parent %q", model.ErrConflict, v.Name, v.Parent)
	}
	current, version, err := m.Store.LatestSchema(v.Name)
	if err != nil {
		return err
	}
	if r.SchemaBase != nil && *r.SchemaBase != version {
		return fmt.Errorf("%w: schema_base_version %d does not match the current version %d of %q", model.ErrSchemaVersion, *r.SchemaBase, version, v.Name)
	}
	constrained := version > 0 && string(current) != schema.Removed
	if string(r.Schema) == "null" {
		if !constrained {
			return nil
		}
		r.Schema, constrained = []byte(schema.Removed), false
	}
	_, doc, err := schema.Register(v.Name, version+1, r.Schema)
	if err != nil {
		return err
	}
	if constrained {
		if schema.Equivalent(current, doc) {
			return nil
		}
		if err := schema.Compatible(current, doc); err != nil {
			return err
		}
	}
	return m.Store.Propose(ctx, catalog.PutSchemaVersion{Topic: v.Name, ID: v.ID, Version: version + 1, Schema: doc})
}
