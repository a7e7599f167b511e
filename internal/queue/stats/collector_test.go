package stats

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/peer"
	"github.com/narad-mq/narad/internal/testing/clocktest"
	"github.com/narad-mq/narad/internal/testing/testutil"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// The clock of n2 is far from the collector's, and at the start of beat 1000.
const remoteNow = 5_000_000

// rig is a collector on n1, which leads nothing. n2 leads topic "t", and responds as the test says.
type rig struct {
	*Collector
	t   *testing.T
	clk *clocktest.Fake

	mu       sync.Mutex
	status   model.MemberStatus
	respond  func(context.Context) (model.StatsReport, error)
	requests []model.StatsRequest
}

func (r *rig) ListTopics(string, int) ([]*model.TopicView, bool) {
	return []*model.TopicView{{Topic: model.Topic{Name: "t", ID: "id", Partitions: 1}, Owners: []string{"n2"}}}, false
}
func (r *rig) TopicsVersion() uint64 { return 0 }
func (r *rig) CaughtUp() bool        { return true }
func (r *rig) Members() []model.Member {
	return []model.Member{{ID: "n2", Status: r.status}}
}

func newRig(t *testing.T) *rig {
	r := &rig{t: t, clk: clocktest.NewFake(time.Unix(1_800_000_000, 0)), status: model.MemberAlive}
	r.Collector = New(Options{
		Node: "n1", Directory: r, Clock: r.clk,
		Local: func(model.StatsRequest) model.StatsReport { return model.StatsReport{} },
		Remote: func(ctx context.Context, _ string, req model.StatsRequest) (model.StatsReport, error) {
			r.mu.Lock()
			respond := r.respond
			r.requests = append(r.requests, req)
			r.mu.Unlock()
			return respond(ctx)
		},
	})
	t.Cleanup(func() { r.Close() })
	return r
}

// next sets the response of n2, and ends the sharing of the last collection.
func (r *rig) next(respond func(context.Context) (model.StatsReport, error)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.respond, r.requests = respond, nil
	r.clk.Advance(shareFor)
}

func (r *rig) reports(process uint64, topics ...model.TopicStats) {
	r.next(func(context.Context) (model.StatsReport, error) {
		return model.StatsReport{NowMS: remoteNow, Next: model.StatsCursor{Process: process, Version: 1}, Topics: topics}, nil
	})
}

func (r *rig) view() (f Figures, missing []Missing) {
	r.t.Helper()
	if err := r.View(r.t.Context(), func(t *Table) { f, missing = t.Row("t").Figures, t.Missing }); err != nil {
		r.t.Fatal(err)
	}
	return f, missing
}

var busy = model.TopicStats{
	Topic: "t", ID: "id", Counts: model.Counts{Ready: 7}, OldestReadyAt: remoteNow - 900, Before: model.Counts{Ready: 2},
	Samples: []model.Sample{{Beat: 990, Acked: 5, Ready: 1}, {Beat: 999, Produced: 10, Ready: 7}},
}

func TestQ51ReportsAreKeptUntilTheyAreVoid(t *testing.T) {
	r := newRig(t)
	want := Figures{Counts: busy.Counts, OldestReadyAgeMS: 900, Rates: Rates{Produced: 2}}
	r.reports(1, busy)
	for range 2 {
		if got, _ := r.view(); got != want || len(r.requests) != 1 {
			t.Errorf("%+v after %d requests, want %+v after one", got, len(r.requests), want)
		}
	}
	r.reports(1)
	if got, _ := r.view(); got != want || r.requests[0].Since.Version != 1 {
		t.Errorf("without a change: %+v for %+v", got, r.requests)
	}
	r.reports(2)
	if got, _ := r.view(); got != (Figures{}) {
		t.Errorf("after a restart: %+v", got)
	}
	earlier := busy
	earlier.ID = "earlier"
	r.reports(2, earlier)
	if got, _ := r.view(); got != (Figures{}) {
		t.Errorf("with the figures of a deleted topic of the same name: %+v", got)
	}
}

func TestQ51MissingMembersAreNamed(t *testing.T) {
	for reason, err := range map[string]error{ReasonNoRates: peer.ErrUnsupported, ReasonUnreachable: errors.New("timeout"), ReasonDead: nil} {
		r := newRig(t)
		r.reports(1, busy)
		r.view()
		r.next(func(context.Context) (model.StatsReport, error) { return model.StatsReport{}, err })
		if err == nil {
			r.status = model.MemberDead
		}
		if got, missing := r.view(); got != (Figures{Partial: true}) || !slices.Equal(missing, []Missing{{"n2", reason}}) {
			t.Errorf("%s: %+v, missing %v", reason, got, missing)
		}
		back := make(chan struct{})
		r.next(func(ctx context.Context) (model.StatsReport, error) {
			select {
			case <-back:
			case <-ctx.Done():
			}
			return model.StatsReport{Next: model.StatsCursor{Process: 1}, Topics: []model.TopicStats{busy}}, nil
		})
		r.view() // must not wait for a member that failed before
		close(back)
		r.status = model.MemberAlive
		testutil.Eventually(t, time.Minute, func() bool {
			r.clk.Advance(shareFor)
			got, missing := r.view()
			return got.Ready == 7 && !got.Partial && len(missing) == 0
		}, "the member to be back")
	}
}

func TestQ50HistoryFillsTheGapsBetweenSamples(t *testing.T) {
	r := newRig(t)
	r.reports(1, busy)
	views, _ := r.ListTopics("", 1)
	h, missing := r.History(t.Context(), views[0], nil)
	if want := []int64{2, 1, 1, 1, 1, 1, 1, 1, 1, 1, 7, 7}; !slices.Equal(h.Ready[108:], want) || h.Ready[0] != 2 || len(missing) != 0 {
		t.Errorf("ready %v, missing %v", h.Ready, missing)
	}
	if !slices.Equal(h.Produced[117:], []float64{0, 2, 2}) || !slices.Equal(h.Acked[108:111], []float64{0, 1, 0}) {
		t.Errorf("produced %v, acked %v", h.Produced, h.Acked)
	}
}

func TestWhatTheCollectorKeepsIsBounded(t *testing.T) {
	r := newRig(t)
	for past := range 2 {
		deleted := make([]model.TopicStats, orphansMax+past)
		for i := range deleted {
			deleted[i].Topic = fmt.Sprint("deleted", i)
		}
		r.reports(1, deleted...)
		r.view()
		r.reports(1)
		r.view()
		if over := r.requests[0].Since == (model.StatsCursor{}); over != (past == 1) {
			t.Errorf("%d deleted topics: starts over = %v", len(deleted), over)
		}
	}
	r.next(func(context.Context) (model.StatsReport, error) { return model.StatsReport{More: true}, nil })
	if r.view(); len(r.requests) != reportsMax {
		t.Errorf("%d requests to a member that always has more, want %d", len(r.requests), reportsMax)
	}
	testutil.Eventually(t, time.Minute, func() bool {
		r.clk.Advance(keepFor)
		r.Collector.mu.Lock()
		defer r.Collector.mu.Unlock()
		return r.table == nil && r.clk.Timers() == 0
	}, "the table and its timer to be freed")
}
