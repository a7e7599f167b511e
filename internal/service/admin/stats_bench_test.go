package admin

import (
	"encoding/json"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/base/access"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/queue/broker"
	"github.com/narad-mq/narad/internal/queue/stats"
	"github.com/narad-mq/narad/internal/service/request"
	"github.com/narad-mq/narad/internal/testing/clocktest"
	"github.com/narad-mq/narad/internal/testing/disktest"
)

// polledTopics is the metadata of a single node.
type polledTopics struct {
	sorted []*model.TopicView
	byName map[string]*model.TopicView
}

func (d *polledTopics) Topic(name string) (*model.TopicView, bool) {
	v, ok := d.byName[name]
	return v, ok
}
func (d *polledTopics) ListTopics(string, int) ([]*model.TopicView, bool) { return d.sorted, false }
func (d *polledTopics) TopicsVersion() uint64                             { return 1 }
func (d *polledTopics) Members() []model.Member                           { return nil }
func (d *polledTopics) CaughtUp() bool                                    { return true }

// BenchmarkStatsPoll is one poll of a page sorted by age, from the broker to the JSON, with 10,000 topics that each
// hold a message. No poll shares a collection with another.
func BenchmarkStatsPoll(b *testing.B) {
	const topics = 10_000
	dir, clk := &polledTopics{byName: map[string]*model.TopicView{}}, clocktest.NewFake(time.Unix(1_800_000_000, 0))
	for i := range topics {
		v := &model.TopicView{Owners: []string{"n1", "n1", "n1"}, Topic: model.Topic{
			Name: fmt.Sprintf("topic-%05d", i), ID: model.NewIncarnation(), Partitions: 3, MaxInFlight: 1024, MaxAckedAhead: 1024,
		}}
		dir.sorted, dir.byName[v.Name] = append(dir.sorted, v), v
	}
	node, err := broker.Open(broker.Options{FS: disktest.NewSim(1), DataDir: "/data", Node: "n1", Topics: dir, Clock: clk, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		b.Fatal(err)
	}
	defer node.Close()
	for _, i := range rand.Perm(topics) {
		clk.Advance(time.Millisecond)
		if _, err := node.Commit(b.Context(), dir.sorted[i].Name, 0, []model.Record{{Content: model.Content{Payload: []byte("1")}}}); err != nil {
			b.Fatal(err)
		}
	}
	s := &Service{Options: Options{Figures: stats.New(stats.Options{Node: "n1", Directory: dir, Local: node.Stats, Clock: clk})}}
	defer s.Figures.Close()
	poll := func() {
		clk.Advance(time.Second)
		page, err := s.ListStats(b.Context(), request.Caller{Caller: access.SecurityOff()}, StatsQuery{Sort: "oldest", Limit: StatsLimitDefault})
		if _, encodeErr := json.Marshal(page); err != nil || encodeErr != nil || page.Totals.Ready != topics {
			b.Fatalf("%+v, %v, %v", page.Totals, err, encodeErr)
		}
	}
	poll() // the first one reads every topic's age
	b.ReportAllocs()
	for b.Loop() {
		poll()
	}
}
