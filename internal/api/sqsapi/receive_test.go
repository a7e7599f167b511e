package sqsapi

import (
	"context"
	"io"
	"net/http/httptest"
	"strconv"
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/base/config"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/service/queue"
)

func TestSQS75AttemptsAreBounded(t *testing.T) {
	var a attempts
	now := time.Unix(1_700_000_000, 0)
	key := func(i int) attemptKey { return attemptKey{topic: "t", id: strconv.Itoa(i)} }
	remember := func(i int, at time.Time) {
		a.remember(key(i), []model.Delivery{{Handle: model.Handle{Nonce: int64(i)}, Count: 1}}, at)
	}
	known := func(k attemptKey, at time.Time) bool {
		got, _ := a.lookup(k, at)
		return len(got) > 0
	}
	for i := range attemptsMax {
		remember(i, now)
	}
	remember(2, now) // replaces its own entry
	if !known(key(0), now.Add(attemptWindow-1)) || known(key(0), now.Add(attemptWindow)) {
		t.Error("an attempt is not known for exactly its window")
	}
	if known(attemptKey{topic: "t", user: "other", id: "0"}, now) {
		t.Error("another user gets the attempt")
	}
	if remember(attemptsMax, now); known(key(0), now) || !known(key(1), now) || len(a.byHandle) != attemptsMax {
		t.Errorf("past the bound, %d attempts are left, and not just the oldest is gone", len(a.byHandle))
	}
	if remember(-1, now.Add(attemptWindow)); len(a.byKey) != 1 || len(a.byHandle) != 1 {
		t.Errorf("%d attempts are kept past their window", len(a.byKey)-1)
	}
}

func TestSQS64BoundsOfAChange(t *testing.T) {
	for _, c := range []struct {
		elapsedMS, seconds, maxAgeMS int64
		ok                           bool
	}{
		{999, 43_200, 0, true}, {1000, 43_200, 0, false}, {1000, 43_199, 0, true}, {-5000, 43_201, 0, false},
		{43_200_000, 1, 0, false}, {50_000_000, 0, 0, true},
		{59_999, 1, 60_000, true}, {60_000, 1, 60_000, false},
	} {
		s := settling{view: &model.TopicView{Topic: model.Topic{MaxAgeMS: c.maxAgeMS}}, now: c.elapsedMS}
		if _, err := s.newTimeout(new(receipt), &c.seconds); (err == nil) != c.ok {
			t.Errorf("%+v: %v", c, err)
		}
	}
}

// endlessQueue is a router and a directory with one queue, which always has a message.
type endlessQueue struct {
	queue.Router
	view     *model.TopicView
	consumed func()
	released int
}

func (q *endlessQueue) Topic(string) (*model.TopicView, bool) { return q.view, true }

func (q *endlessQueue) Consume(context.Context, model.ConsumeRequest) ([]model.Delivery, error) {
	q.consumed()
	return []model.Delivery{{Handle: model.Handle{Nonce: 1}, Count: 1}}, nil
}

func (q *endlessQueue) Release(_ context.Context, _ string, ds []model.Delivery) {
	q.released += len(ds)
}

// brokenConnection is a response that cannot be written.
type brokenConnection struct{ *httptest.ResponseRecorder }

func (brokenConnection) Write([]byte) (int, error) { return 0, io.ErrClosedPipe }

func TestSQS63MessagesThatReachNoClientAreReleased(t *testing.T) {
	for fault, want := range map[string]int{"none": 0, "write fails": 1, "client leaves": 1, "queue is recreated": 1} {
		ctx, leave := context.WithCancel(t.Context())
		q := &endlessQueue{view: &model.TopicView{Topic: goldenTopic}}
		q.consumed = func() {
			switch fault {
			case "client leaves":
				leave()
			case "queue is recreated":
				q.view = &model.TopicView{Topic: model.Topic{Name: goldenTopic.Name, ID: model.NewIncarnation()}}
			}
		}
		p, w := startingPipeline(), httptest.NewRecorder()
		p.Begin(Backends{Directory: q, Queue: queue.New(queue.Options{Config: config.Default().HTTP, Directory: q, Router: q})})
		r := probeRequest(`{"QueueUrl":"jobs"}`, nil).WithContext(ctx)
		if r.Header.Set(targetHeader, targetPrefix+"ReceiveMessage"); fault == "write fails" {
			p.ServeHTTP(brokenConnection{w}, r)
		} else {
			p.ServeHTTP(w, r)
		}
		if leave(); q.released != want || want == 0 && w.Code != 200 {
			t.Errorf("%s: %d messages released, want %d: %s", fault, q.released, want, w.Body)
		}
	}
}
