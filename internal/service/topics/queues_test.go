package topics

import (
	"errors"
	"slices"
	"testing"

	"github.com/narad-mq/narad/internal/base/access"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/catalog"
	"github.com/narad-mq/narad/internal/service/sqsqueue"
)

var settingAndLabel = sqsqueue.Request{Attributes: map[string]string{"VisibilityTimeout": "5", "MaximumMessageSize": "2048"}}

func TestSQS121SettingsAndLabelsAreOneEntry(t *testing.T) {
	g := settingsRig(t, model.DataFormat2)
	store := &recording{Store: g.store, limit: -1}
	must(t, g.over(store).ChangeQueue(t.Context(), "t", access.Identity{}, settingAndLabel))
	v, _ := g.store.Topic("t")
	if !slices.Equal(store.types, []catalog.EntryType{44, 45}) || v.VisibilityTimeoutMS != 5000 || sqsqueue.Of(&v.Topic).MaxMessageSize() != 2048 {
		t.Errorf("entries %d gave %+v", store.types, v.Topic)
	}
}

// The entries of format 2 would apply the setting and lose the label.
func TestSQS121AnOldMemberHoldsBackTheWholeChange(t *testing.T) {
	for _, format := range []model.DataFormat{model.DataFormat2, model.DataFormat3} {
		g := settingsRig(t, format)
		g.propose(t, catalog.RegisterMember{ID: "joiner", At: 1})
		err := g.ChangeQueue(t.Context(), "t", access.Identity{}, settingAndLabel)
		if v, _ := g.store.Topic("t"); !errors.Is(err, model.ErrHeldBack) || v.VisibilityTimeoutMS == 5000 || v.Labels != nil {
			t.Errorf("format %d: %v, and the topic is %+v", format, err, v.Topic)
		}
	}
}

func TestSQS20AQueueHasTheDefaultReplicas(t *testing.T) {
	g := settingsRig(t, model.DataFormat2)
	g.Defaults.DefaultReplicas = 2
	for _, want := range []bool{true, false} {
		created, err := g.CreateQueue(t.Context(), "q", access.Identity{}, settingAndLabel)
		must(t, err)
		if v, _ := g.store.Topic("q"); created != want || v.Copies() != 2 || sqsqueue.Of(&v.Topic).MaxMessageSize() != 2048 {
			t.Errorf("created %t, want %t: %+v", created, want, v.Topic)
		}
	}
}
