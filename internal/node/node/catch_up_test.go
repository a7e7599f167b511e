package node

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/base/telemetry"
)

// replicaSet has one node for each letter. A capital is that node's previous volume.
func replicaSet(replicas, inSync, eligible string) *model.ReplicaSet {
	volumes := func(ids string) (vs []model.Volume) {
		for id := range strings.SplitSeq(ids, "") {
			v := model.Volume{Node: strings.ToLower(id)}
			if v.Node != id {
				v.Instance[0] = 1
			}
			vs = append(vs, v)
		}
		return vs
	}
	return &model.ReplicaSet{Replicas: strings.Split(replicas, ""), InSync: volumes(inSync), Eligible: volumes(eligible)}
}

func TestRUN5WhichReplicasAreWaitedFor(t *testing.T) {
	for name, c := range map[string]struct {
		set     *model.ReplicaSet
		sources string
	}{
		"no replicas":               {nil, ""},
		"in sync":                   {replicaSet("abc", "ab", ""), ""},
		"out of sync":               {replicaSet("abc", "bc", ""), "bc"},
		"only an old volume is in":  {replicaSet("abc", "Abc", ""), "bc"},
		"another may take over":     {replicaSet("abc", "b", "ac"), "bc"},
		"of other nodes":            {replicaSet("bcd", "b", ""), ""},
		"the target of a move":      {replicaSet("abc", "bcd", ""), ""},
		"a single replica moves in": {replicaSet("a", "b", ""), ""},
		"the only volume is gone":   {replicaSet("a", "A", ""), ""},
	} {
		got := ""
		for _, v := range syncSources(c.set, model.Volume{Node: "a"}) {
			got += v.Node
		}
		if got != c.sources {
			t.Errorf("%s: the sources are %q, want %q", name, got, c.sources)
		}
	}
}

func TestRUN5WhenTheWaitForReplicasEnds(t *testing.T) {
	const timeout, never = time.Minute, time.Hour
	for name, c := range map[string]struct {
		timeout, inSyncAt time.Duration
		down              string
		readyAt           time.Duration
	}{
		"nothing is behind":    {timeout, 0, "", 0},
		"it catches up":        {timeout, 20 * time.Second, "", 20 * time.Second},
		"one source is down":   {timeout, 20 * time.Second, "b", 20 * time.Second},
		"all sources are down": {timeout, never, "bc", sourceDownAfter},
		"it never catches up":  {timeout, never, "", timeout},
		"the wait is off":      {0, never, "", 0},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				began := time.Now()
				var pings atomic.Int64
				up := &catchUp{
					self: model.Volume{Node: "a"}, clk: clock.Real(), log: telemetry.Discard(),
					responds: func(_ context.Context, v model.Volume) bool {
						pings.Add(1)
						return !strings.Contains(c.down, v.Node)
					},
					topics: func(yield func(*model.TopicView) bool) {
						set := replicaSet("abc", "bc", "")
						if time.Since(began) >= c.inSyncAt {
							set = replicaSet("abc", "abc", "")
						}
						yield(&model.TopicView{Sets: []*model.ReplicaSet{nil, set, set}})
					},
				}
				up.begin(c.timeout)
				if err := up.err(); (err != nil) != (c.readyAt > 0) || err != nil && !strings.Contains(err.Error(), "2 to go, for at most 1m0s") {
					t.Errorf("at the start: %v", err)
				}
				up.wait(t.Context())
				if took := time.Since(began); took != c.readyAt || up.err() != nil {
					t.Errorf("after %v: %v; want ready after %v", took, up.err(), c.readyAt)
				}
				if most := 2 * int64(c.readyAt/sourcePingEvery); pings.Load() > most {
					t.Errorf("%d pings, want at most %d", pings.Load(), most)
				}
			})
		})
	}
}
