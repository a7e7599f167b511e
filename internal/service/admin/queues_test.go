package admin

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/base/access"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/queue/router"
	"github.com/narad-mq/narad/internal/service/request"
	"github.com/narad-mq/narad/internal/service/sqsqueue"
	"github.com/narad-mq/narad/internal/testing/clocktest"
)

// named is a directory of topics that were created at time 0. It counts the topics that it lists.
type named struct {
	Directory
	names  []string // sorted
	listed int
}

func (d *named) Topic(name string) (*model.TopicView, bool) {
	_, ok := slices.BinarySearch(d.names, name)
	return &model.TopicView{Topic: model.Topic{Name: name}}, ok
}

func (d *named) ListTopics(after string, limit int) (page []*model.TopicView, more bool) {
	first, _ := slices.BinarySearch(d.names, after+"\x00")
	for _, name := range d.names[first:min(first+limit, len(d.names))] {
		view, _ := d.Topic(name)
		page = append(page, view)
	}
	d.listed += len(page)
	return page, first+limit < len(d.names)
}

var anyone = request.Caller{Caller: access.SecurityOff()}

func TestSQS22PagesOfTenThousandTopics(t *testing.T) {
	d := &named{}
	for i := range 10_000 {
		d.names = append(d.names, fmt.Sprintf("q%04d", i))
	}
	s := New(Options{Directory: d})
	for i, after := 0, ""; i < 10; i++ {
		names, more := s.TopicNames(anyone, "", after, 1000)
		if !slices.Equal(names, d.names[i*1000:][:1000]) || more != (i < 9) {
			t.Fatalf("page %d has %d names, more = %t", i, len(names), more)
		}
		after = names[999]
	}
	d.listed = 0
	if names, more := s.TopicNames(anyone, "q500", "", 10); !slices.Equal(names, d.names[5000:5010]) || more || d.listed > pageDefault {
		t.Errorf("with a prefix: %q, more = %t, after reading %d topics", names, more, d.listed)
	}
}

// existingQueues is a Raft leader that has every queue already.
type existingQueues struct {
	Topics
	asked int
}

func (e *existingQueues) CreateQueue(context.Context, string, access.Identity, sqsqueue.Request) (bool, error) {
	e.asked++
	return false, nil
}

func TestSQS42OnlyANewQueueIsConfirmedByTheLeader(t *testing.T) {
	for age, want := range map[time.Duration]int{newQueueAge: 1, newQueueAge + time.Second: 0} {
		s, leader := serviceOver(nil, nil, false, clocktest.NewFake(time.Unix(0, 0).Add(age))), &existingQueues{}
		s.Directory, s.Topics = &named{names: []string{"q"}}, leader
		if err := s.CreateQueue(ctx, anyone, "q", sqsqueue.Request{}); err != nil || leader.asked != want {
			t.Errorf("after %v: %v, with %d calls of the leader", age, err, leader.asked)
		}
	}
}

func TestFMT21QueueChangesAreNotSentToAnOlderLeader(t *testing.T) {
	s := serviceOver(nil, nil, false, clocktest.NewFake(time.Unix(0, 0)))
	s.Directory = &named{names: []string{"q"}}
	s.FormatHeldBack = func(model.DataFormat) error { return model.ErrHeldBack }
	must(t, s.CreateQueue(ctx, anyone, "q", sqsqueue.Request{}))
	for _, err := range []error{s.CreateQueue(ctx, anyone, "new", sqsqueue.Request{}), s.ChangeQueue(ctx, anyone, "q", sqsqueue.Request{Untag: []string{"a"}})} {
		if !errors.Is(err, model.ErrHeldBack) {
			t.Error(err)
		}
	}
}

type counted struct {
	Stats
	router.Details
}

func (c counted) Count(context.Context, *model.TopicView) (router.Details, error) {
	return c.Details, nil
}

func TestSQS45DepthNeedsOnePartitionThatResponds(t *testing.T) {
	one := model.Depth{Ready: 1}
	for _, c := range []struct {
		details router.Details
		want    error
	}{
		{router.Details{}, nil}, // a remote child has no partitions
		{router.Details{Stats: []model.PartitionStats{{}, {Messages: &one}}, Messages: one, Partial: true}, nil},
		{router.Details{Stats: []model.PartitionStats{{}, {}}, Partial: true}, model.ErrOwnerDown},
	} {
		got, err := New(Options{Stats: counted{Details: c.details}}).Depth(ctx, &model.TopicView{})
		if !errors.Is(err, c.want) || got != c.details.Messages {
			t.Errorf("%+v: %+v, %v", c.details, got, err)
		}
	}
}
