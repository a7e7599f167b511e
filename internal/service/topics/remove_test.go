package topics

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/peer"
)

// handingOn are two members with one record, which "leaves" gives to "stays" if that answers first.
type handingOn struct {
	RemoteStore
	Nodes
	draining bool // as it is known before "stays" answers
	answered chan struct{}
}

func (h handingOn) Members() []model.Member {
	select {
	case <-h.answered:
		h.draining = true
	default:
	}
	return []model.Member{{ID: "stays"}, {ID: "leaves", Draining: h.draining}}
}

func (h handingOn) Backlog(_ context.Context, m model.Member, _ string) (int64, error) {
	if m.ID == "stays" {
		close(h.answered)
		return 0, nil
	}
	select {
	case <-h.answered:
		return 0, nil
	case <-time.After(time.Second):
		return 1, nil
	}
}

func (handingOn) Cursors(context.Context, *model.TopicView) map[string][]*peer.CursorLag {
	return map[string][]*peer.CursorLag{"stub": {{}}}
}

func TestRC12ARecordThatIsHandedOnIsNotMissed(t *testing.T) {
	for _, draining := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			h := handingOn{draining: draining, answered: make(chan struct{})}
			m := new(Manager)
			m.Remote = RemoteOptions{Store: h, Nodes: h}
			if u := m.unshipped(t.Context(), &model.TopicView{}, []string{"stub"}); u.none() || draining && u.Backlog["leaves"] != 1 {
				t.Errorf("draining from the start: %v; %+v misses the record", draining, u)
			}
		})
	}
}
