package topics

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/narad-mq/narad/internal/base/access"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/base/schema"
	"github.com/narad-mq/narad/internal/cluster/catalog"
)

// AlterRequest changes a topic (TA-1 to TA-18). Its JSON is the body of the API request, which is also
// what a node forwards to the Raft leader.
type AlterRequest struct {
	model.TopicSettings
	Partitions int             `json:"partitions,omitempty"`          // 0 = unchanged
	Schema     json.RawMessage `json:"schema,omitempty"`              // the next version; JSON null removes the schema
	SchemaBase *int            `json:"schema_base_version,omitempty"` // the version that must be current; 0 = none
	Caller     access.Identity `json:"-"`
	AllowCycle bool            `json:"-"` // as in CreateRequest
}

// SchemaGroup is the name that Groups has for a change of the schema.
const SchemaGroup = "schema"

// Check rejects a request that is invalid for any topic and any caller.
func (r AlterRequest) Check() error {
	switch {
	case r.SchemaBase != nil && r.Schema == nil:
		return invalid("schema_base_version goes with schema")
	case r.SchemaBase != nil && *r.SchemaBase < 0:
		return invalid("schema_base_version must be an integer of at least 0")
	case len(r.Steps()) == 0:
		return invalid("no field to change")
	}
	return nil
}

// Steps splits the request into the parts that commit one after the other: the settings, the
// partitions and the schema (TA-15).
func (r AlterRequest) Steps() (steps []AlterRequest) {
	if r.TopicSettings != (model.TopicSettings{}) {
		steps = append(steps, AlterRequest{TopicSettings: r.TopicSettings, Caller: r.Caller, AllowCycle: r.AllowCycle})
	}
	if r.Partitions != 0 {
		steps = append(steps, AlterRequest{Partitions: r.Partitions, Caller: r.Caller})
	}
	if r.Schema != nil {
		steps = append(steps, AlterRequest{Schema: r.Schema, SchemaBase: r.SchemaBase, Caller: r.Caller})
	}
	return steps
}

// Groups names what the request changes, for audit lines, in the order of its steps.
func (r AlterRequest) Groups() []string {
	names := r.TopicSettings.Groups()
	if r.Partitions != 0 {
		names = append(names, "partitions")
	}
	if r.Schema != nil {
		names = append(names, SchemaGroup)
	}
	return names
}

// Alter commits the request's steps and returns the changed topic. If a step fails, the earlier ones
// stay applied (TA-15).
func (m *Manager) Alter(ctx context.Context, name string, r AlterRequest) (*model.TopicView, error) {
	unlock, err := m.locks.lock(ctx, foldName(name))
	if err != nil {
		return nil, err
	}
	defer unlock()
	for _, step := range r.Steps() {
		err := m.compareAndSet(name, r.Caller, func(v *model.TopicView) error {
			switch err := v.CheckLocal(); {
			case err != nil:
				return err
			case step.Partitions != 0:
				return m.alterPartitions(ctx, v, step.Partitions)
			case step.Schema != nil:
				return m.alterSchema(ctx, v, step)
			}
			return m.alterWithDeadLetters(ctx, v, step, nil)
		})
		if err != nil {
			return nil, err
		}
	}
	v, err := m.current(name)
	if err == nil && len(r.Steps()) == 0 {
		return nil, r.Check()
	}
	return v, err
}

// alterSettings checks all the settings and labels before it changes any. From data format 3 on, one entry
// changes them. In format 2 that entry would end the chance to roll back, so the older ones are used.
func (m *Manager) alterSettings(ctx context.Context, v *model.TopicView, s model.TopicSettings, labels model.LabelChange) error {
	after, err := v.Altered(s, m.lookup)
	after.Labels = v.Labels.With(labels)
	if err := cmp.Or(err, after.Labels.Check()); err != nil {
		return err
	}
	if after.Copies() > v.Copies() {
		// More replicas need enough members now (TA-18). The partitions get them later (RS-13).
		_, done, err := m.Placer.Place(ctx, 0, after.Copies(), nil)
		if err != nil {
			return err
		}
		defer done()
	}
	if err := m.requireFormat(ctx, after.Format()); err != nil {
		return err
	}
	if m.Store.Format() > model.DataFormat2 {
		err := m.Store.Propose(ctx, catalog.AlterSettings{Name: v.Name, ID: v.ID, Settings: s, Labels: labels})
		// A joiner that has not reported its release holds the entry's first use back. The older entries pass.
		if !errors.Is(err, model.ErrHeldBack) || max(v.Format(), after.Format()) > model.DataFormat2 {
			return err
		}
	}
	for i, entry := range format2Entries(&v.Topic, &after, s) {
		if err := m.propose(ctx, entry); err != nil {
			if i > 0 && errors.Is(err, model.ErrUnavailable) {
				return fmt.Errorf("%w: some of the settings may have changed: %w", model.ErrOutcomeUnknown, err)
			}
			return err
		}
	}
	return nil
}

// format2Entries returns the entries that change settings in data format 2. The newest entry type
// comes first, so that a member of an older release holds back all of them or none.
func format2Entries(before, after *model.Topic, s model.TopicSettings) (entries []catalog.Command) {
	if s.VisibilityTimeoutMS != nil {
		entries = append(entries, catalog.AlterVisibility{Name: after.Name, ID: after.ID, TimeoutMS: after.VisibilityTimeoutMS})
	}
	if after.Replicas != before.Replicas || after.MinInSync != before.MinInSync {
		entries = append(entries, catalog.AlterReplicas{Name: after.Name, ID: after.ID, Replicas: after.Copies(), MinInSync: after.MinInSync})
	}
	if s.RetentionMS != nil || s.MaxInFlight != nil || s.MaxAckedAhead != nil {
		entries = append(entries, catalog.AlterTopic{Name: after.Name, ID: after.ID, RetentionMS: s.RetentionMS, MaxInFlight: s.MaxInFlight, MaxAckedAhead: s.MaxAckedAhead})
	}
	return entries
}

func (m *Manager) alterPartitions(ctx context.Context, v *model.TopicView, n int) error {
	if err := v.CheckGrowth(m.lookup); err != nil {
		return err
	}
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

// parentOwners returns the leaders of the parent's partitions past the child's last one, or nil without a parent.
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

// alterSchema registers the next version (SC-1 to SC-7). A schema that is equivalent to the current one adds no
// version (TA-6).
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
