package topics

import (
	"context"
	"errors"
	"reflect"
	"slices"
	"testing"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/catalog"
)

// recording notes the types of the entries that commit, and fails once it has seen limit of them.
type recording struct {
	Store
	types []catalog.EntryType
	limit int
}

func (r *recording) Propose(ctx context.Context, c catalog.Command) error {
	if len(r.types) == r.limit {
		return model.ErrNotLeader
	}
	err := r.Store.Propose(ctx, c)
	if err == nil {
		r.types = append(r.types, catalog.TypeOf(c))
	}
	return err
}

var everySetting = settings{
	RetentionMS: new(int64(0)), VisibilityTimeoutMS: new(int64(5)), MaxInFlight: new(0), MaxAckedAhead: new(7), Replicas: new(2), MinInSync: new(1),
}

// settingsRig has two members and a topic "t", in the given data format.
func settingsRig(t *testing.T, format model.DataFormat) *rig {
	g := newRig(t)
	g.beat(t, "narad-1")
	must(t, g.requireFormat(t.Context(), format))
	_, err := g.Create(t.Context(), CreateRequest{Name: "t", TopicSettings: settings{MaxInFlight: new(9)}})
	must(t, err)
	return g
}

func TestTA19SettingsAreOneEntryFromFormat3(t *testing.T) {
	for _, c := range []struct {
		name   string
		format model.DataFormat
		joiner bool
		want   []catalog.EntryType
	}{
		{"format 2", model.DataFormat2, false, []catalog.EntryType{43, 41, 24}},
		{"format 3", model.DataFormat3, false, []catalog.EntryType{45}},
		{"format 3 with a member of unknown release", model.DataFormat3, true, []catalog.EntryType{43, 41, 24}},
	} {
		t.Run(c.name, func(t *testing.T) {
			g := settingsRig(t, c.format)
			if c.joiner {
				g.propose(t, catalog.RegisterMember{ID: "joiner", At: 1})
			}
			store := &recording{Store: g.store, limit: -1}
			v, err := g.over(store).Alter(t.Context(), "t", AlterRequest{TopicSettings: everySetting})
			must(t, err)
			got := []any{v.RetentionMS, v.VisibilityTimeoutMS, v.MaxInFlight, v.MaxAckedAhead, v.Replicas, v.MinInSync}
			if want := []any{int64(0), int64(5), defaults.DefaultMaxInFlight, 7, 2, 1}; !slices.Equal(got, want) {
				t.Errorf("settings %v, want %v", got, want)
			}
			if !slices.Equal(store.types, c.want) || g.store.Format() != c.format {
				t.Errorf("entries %d in format %d, want %d in format %d", store.types, g.store.Format(), c.want, c.format)
			}
		})
	}
}

func TestTA15OneBadSettingChangesNone(t *testing.T) {
	for _, format := range []model.DataFormat{model.DataFormat2, model.DataFormat3} {
		g := settingsRig(t, format)
		before, _ := g.store.Topic("t")
		for replicas, want := range map[int]error{6: model.ErrInvalid, 3: model.ErrConflict} {
			s := everySetting
			s.Replicas = &replicas
			_, err := g.Alter(t.Context(), "t", AlterRequest{TopicSettings: s, Partitions: 9})
			if after, _ := g.store.Topic("t"); !errors.Is(err, want) || !reflect.DeepEqual(after, before) {
				t.Errorf("format %d, replicas %d: %v, and the topic is %+v", format, replicas, err, after.Topic)
			}
		}
	}
}

func TestTA19LeaderChangeBetweenTheEntriesOfFormat2(t *testing.T) {
	g := settingsRig(t, model.DataFormat2)
	for limit, unknown := range []bool{false, true} {
		_, err := g.over(&recording{Store: g.store, limit: limit}).Alter(t.Context(), "t", AlterRequest{TopicSettings: everySetting})
		if !errors.Is(err, model.ErrUnavailable) || errors.Is(err, model.ErrOutcomeUnknown) != unknown {
			t.Errorf("after %d entries: %v", limit, err)
		}
	}
}

func TestFMT21AnOldMemberHoldsBackTheFormatOfASetting(t *testing.T) {
	g := newRig(t)
	g.propose(t, catalog.RegisterMember{ID: "old", At: 1, EntryTypes: 43})
	err := g.requireFormat(t.Context(), model.DataFormat3)
	if held, ok := errors.AsType[*model.HeldBackError](err); !ok || held.Format != model.DataFormat3 || g.store.Format() != model.DataFormat2 {
		t.Errorf("%v, in format %d", err, g.store.Format())
	}
}

// A stored min_in_sync of 1 would stay in force once the topic is replicated.
func TestAnUnreplicatedTopicStoresNoMinInSync(t *testing.T) {
	for _, format := range []model.DataFormat{model.DataFormat2, model.DataFormat3} {
		g := settingsRig(t, format)
		_, err := g.Alter(t.Context(), "t", AlterRequest{TopicSettings: settings{MinInSync: new(1)}})
		must(t, err)
		v, err := g.Alter(t.Context(), "t", AlterRequest{TopicSettings: settings{Replicas: new(2)}})
		must(t, err)
		if v.MinCopies() != 2 {
			t.Errorf("format %d: a commit needs %d of 2 replicas, want a majority", format, v.MinCopies())
		}
	}
}
