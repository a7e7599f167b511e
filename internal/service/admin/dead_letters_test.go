package admin

import (
	"context"
	"errors"
	"testing"

	"github.com/narad-mq/narad/internal/base/access"
	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/noderpc"
	"github.com/narad-mq/narad/internal/cluster/peer"
	"github.com/narad-mq/narad/internal/service/request"
	"github.com/narad-mq/narad/internal/service/topics"
)

// following forwards each change to the service of a Raft leader.
type following struct {
	alone
	leader *Service
}

func (following) LeaderIsHere() bool { return false }

func (f following) Change(ctx context.Context, op noderpc.Op, ch peer.Change) (peer.Answer, error) {
	return f.leader.Change(ctx, op, ch), nil
}

// cyclesOnly accepts only the creates and alters that allow a cycle. It has no topics.
type cyclesOnly struct {
	Topics
	Directory
}

func (cyclesOnly) Topic(string) (*model.TopicView, bool)  { return nil, false }
func (cyclesOnly) CheckCreate(topics.CreateRequest) error { return nil }

func (c cyclesOnly) Create(ctx context.Context, r topics.CreateRequest) (*model.TopicView, error) {
	return c.Alter(ctx, r.Name, topics.AlterRequest{AllowCycle: r.AllowCycle})
}

func (cyclesOnly) Alter(_ context.Context, _ string, r topics.AlterRequest) (*model.TopicView, error) {
	if !r.AllowCycle {
		return nil, model.ErrConflict
	}
	return &model.TopicView{}, nil
}

func TestQ7AllowCycleReachesTheRaftLeader(t *testing.T) {
	leader, follower := serviceOver(nil, nil, false, clock.Real()), serviceOver(nil, nil, false, clock.Real())
	leader.Topics, follower.Topics, follower.Directory, follower.Leader = cyclesOnly{}, cyclesOnly{}, cyclesOnly{}, following{leader: leader}
	by, settings := request.Caller{Caller: access.SecurityOff()}, model.TopicSettings{DeadLetterTopic: new("t")}
	for _, allow := range []bool{false, true} {
		_, created := follower.CreateTopic(ctx, by, CreateTopicRequest{CreateRequest: topics.CreateRequest{Name: "t", TopicSettings: settings, AllowCycle: allow}})
		_, altered := follower.AlterTopic(ctx, by, "t", topics.AlterRequest{TopicSettings: settings, AllowCycle: allow})
		if (created == nil) != allow || (altered == nil) != allow {
			t.Errorf("with AllowCycle %t: %v", allow, errors.Join(created, altered))
		}
	}
}
