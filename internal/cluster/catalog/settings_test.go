package catalog

import (
	"errors"
	"maps"
	"strings"
	"testing"

	"github.com/narad-mq/narad/internal/base/model"
)

func TestAlterSettingsChangesAllOrNone(t *testing.T) {
	m := newMachine(t, t.TempDir())
	parent := create("t")
	m.ok(parent, create("c"), AttachChild{Parent: "t", Child: "c", Epoch: "e", DelayMS: 1})
	id, before := parent.Topic.ID, m.hash()
	for _, c := range []struct {
		name string
		do   AlterSettings
		want error
	}{
		{"no such topic", AlterSettings{Name: "x", ID: id}, model.ErrTopicNotFound},
		{"another incarnation", AlterSettings{Name: "t", ID: "ffffffffffffffff"}, model.ErrTopicChanged},
		{"out of range", AlterSettings{Name: "t", ID: id, Settings: model.TopicSettings{MaxInFlight: new(5), Replicas: new(6)}}, model.ErrInvalid},
		{"too short for the child", AlterSettings{Name: "t", ID: id, Settings: model.TopicSettings{MaxInFlight: new(5), RetentionMS: new(model.RetentionMSMin)}}, model.ErrConflict},
	} {
		if err := m.do(c.do); !errors.Is(err, c.want) || m.hash() != before {
			t.Errorf("%s: %v, want %v and no change", c.name, err, c.want)
		}
	}
	m.ok(AlterSettings{Name: "t", ID: id, Settings: model.TopicSettings{MaxInFlight: new(5), RetentionMS: new(model.RetentionMSMin + 1), Replicas: new(3)}})
	v, _ := m.Topic("t")
	if v.MaxInFlight != 5 || v.RetentionMS != model.RetentionMSMin+1 || v.Replicas != 3 || v.MaxAckedAhead != parent.Topic.MaxAckedAhead || len(v.Children) != 1 {
		t.Errorf("%+v", v.Topic)
	}
}

func TestAStoredTopicWithAnUnknownSettingDoesNotLoad(t *testing.T) {
	_, err := loadView([]byte("t"), []byte(`{"name":"t","partitions":3,"newer":1}`))
	if !errors.Is(err, model.ErrFormatVersion) || errors.Is(err, model.ErrCorrupt) {
		t.Error(err)
	}
}

func TestSQS121LabelsChangeWithTheSettings(t *testing.T) {
	m := newMachine(t, t.TempDir())
	topic := create("t")
	alter := func(inFlight int, labels model.LabelChange) AlterSettings {
		return AlterSettings{"t", topic.Topic.ID, model.TopicSettings{MaxInFlight: &inFlight}, labels}
	}
	m.ok(topic, alter(5, model.LabelChange{"a": new("1"), "b": new("2")}), alter(6, model.LabelChange{"a": nil, "c": new("")}))
	for _, bad := range []AlterSettings{alter(-1, model.LabelChange{"d": new("")}), alter(7, model.LabelChange{"d": new(strings.Repeat("x", model.LabelsBytesMax))})} {
		if err := m.do(bad); !errors.Is(err, model.ErrInvalid) {
			t.Errorf("%v, want ErrInvalid", err)
		}
	}
	if v, _ := m.Topic("t"); v.MaxInFlight != 6 || !maps.Equal(v.Labels, model.Labels{"b": "2", "c": ""}) {
		t.Errorf("%+v", v.Topic)
	}
}
