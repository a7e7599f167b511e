package httpapi

import (
	"encoding/json"
	"fmt"
	"testing"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/catalog"
)

// TG-9: a topic shows how many copies it is to have, each partition who has one.
func TestTG9PartitionsShowTheirCopies(t *testing.T) {
	n := newNode(t, nil)
	_ = n.duties.Close() // it would take over and repair what is to be shown
	propose := func(c catalog.Command) {
		t.Helper()
		if err := n.store.Propose(t.Context(), c); err != nil {
			t.Fatal(err)
		}
	}
	propose(catalog.RegisterMember{ID: "n2", Addr: "127.0.0.1:1", At: 1, EntryTypes: int(catalog.NewestType), Zone: "east"})
	n.do(t, "POST", "/v1/topics", `{"name":"t","replicas":2}`).expect(t, 201, `"replicas":2,"min_in_sync":2}`)
	n.do(t, "GET", "/v1/topics", "").expect(t, 200, `"replicas":2,"min_in_sync":2,"role":"standalone"}`)
	n.do(t, "GET", "/v1/cluster/members", "").expect(t, 200, `"zone":"east"`)
	type copies struct {
		Owner    string `json:"owner_node"`
		Status   string
		Replicas []string
		InSync   []string `json:"in_sync"`
		Epoch    uint64
	}
	describe := func() (out []copies, partial bool) {
		t.Helper()
		a := n.do(t, "GET", "/v1/topics/t", "")
		a.expect(t, 200, `"partition_stats"`)
		var d struct {
			Stats   []copies `json:"partition_stats"`
			Partial bool
		}
		if err := json.Unmarshal([]byte(a.body), &d); err != nil {
			t.Fatal(err)
		}
		return d.Stats, d.Partial
	}
	check := func(what string, want map[string]string, inSync int) {
		t.Helper()
		stats, _ := describe()
		for p, s := range stats {
			if s.Status != want[s.Owner] || s.Epoch == 0 || len(s.Replicas) != 2 || s.Replicas[0] != s.Owner || len(s.InSync) != inSync || s.InSync[0] != s.Owner {
				t.Errorf("%s: partition %d: %+v, want %s", what, p, s, want[s.Owner])
			}
		}
	}
	propose(catalog.MarkDead{ID: "n2"})
	check("n2 is dead", map[string]string{nodeName: "ok", "n2": "waiting_for_leader"}, 2)
	v, _ := n.store.Topic("t")
	for p, set := range v.Sets {
		next := *set
		next.InSync = set.InSync[:1]
		propose(catalog.ChangeReplicas{Changes: []catalog.ReplicaChange{{Topic: "t", ID: v.ID, Partition: p, Epoch: set.Epoch, Set: next}}})
	}
	check("copies fell behind", map[string]string{nodeName: "under_replicated", "n2": "waiting_for_leader"}, 1)

	// A partition that never had another copy shows none, and that the topic wants more.
	propose(catalog.RegisterMember{ID: "n2", Addr: "127.0.0.1:1", At: 2, EntryTypes: int(catalog.NewestType)})
	propose(catalog.CreateTopic{Topic: model.Topic{Name: "one", ID: model.NewIncarnation(), Partitions: 1}, Owners: []string{nodeName}})
	ok := fmt.Sprintf(`"owner_node":%q,"status":"ok",`+noMessages+`}]}`, nodeName)
	n.do(t, "GET", "/v1/topics/one", "").expect(t, 200, ok)
	n.do(t, "PATCH", "/v1/topics/one", `{"replicas":2,"min_in_sync":1}`).expect(t, 200, `"replicas":2,"min_in_sync":1`)
	n.do(t, "GET", "/v1/topics/one", "").expect(t, 200, fmt.Sprintf(`"owner_node":%q,"status":"under_replicated",`+noMessages+`}]}`, nodeName))
}
