package admin

import (
	"testing"

	"github.com/narad-mq/narad/internal/base/model"
)

func TestMV2ExchangedVolumeIsNotInSync(t *testing.T) {
	a, b := model.Volume{Node: "a", Instance: model.ID{1}}, model.Volume{Node: "b", Instance: model.ID{2}}
	v := &model.TopicView{Sets: []*model.ReplicaSet{{Leader: "a", InSync: []model.Volume{a, b}}}}
	if got := placeOf(v, 0, "a", map[string]model.ID{"a": {1}, "b": {3}}).InSync; len(got) != 1 || got[0] != "a" {
		t.Errorf("in sync: %v", got)
	}
}
