package node

import (
	"testing"

	"github.com/narad-mq/narad/internal/base/model"
)

func TestRUN6AStopWaitsOnlyForCopiesThatItNeeds(t *testing.T) {
	for _, c := range []struct {
		inSync, dead string
		waits        bool
	}{{"abc", "", false}, {"ab", "", true}, {"ab", "c", false}, {"bc", "", false}, {"a", "", false}} {
		set := &model.ReplicaSet{Replicas: []string{"a", "b", "c"}}
		for _, id := range c.inSync {
			set.InSync = append(set.InSync, model.Volume{Node: string(id)})
		}
		v := &model.TopicView{Topic: model.Topic{Replicas: 3, MinInSync: 2}, Sets: []*model.ReplicaSet{nil, set}}
		if got := awaitsReplica(v, "a", func(node string) bool { return node != c.dead }); got != c.waits {
			t.Errorf("%+v: waits %v", c, got)
		}
	}
}
