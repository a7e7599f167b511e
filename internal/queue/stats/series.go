package stats

import (
	"context"
	"math"
	"slices"
	"strings"
	"sync"

	"github.com/narad-mq/narad/internal/base/model"
)

// Rates are messages per second.
type Rates struct {
	Produced  float64 `json:"produced"`
	Delivered float64 `json:"delivered"`
	Acked     float64 `json:"acked"`
}

// Add adds other rates.
func (r *Rates) Add(o Rates) {
	r.Produced += o.Produced
	r.Delivered += o.Delivered
	r.Acked += o.Acked
}

// Rounded returns the rates with two decimals, which is enough to show a single message.
func (r Rates) Rounded() Rates { return Rates{round(r.Produced), round(r.Delivered), round(r.Acked)} }

func round(rate float64) float64 { return math.Round(rate*100) / 100 }

func ratesOf(s model.Sample, seconds float64) Rates {
	return Rates{float64(s.Produced) / seconds, float64(s.Delivered) / seconds, float64(s.Acked) / seconds}
}

// ratesAt returns the rates since the start of the previous beat. The current beat alone may be too short.
func ratesAt(samples []model.Sample, nowMS int64) (r Rates) {
	from := model.BeatAt(nowMS) - 1
	for i := len(samples) - 1; i >= 0 && int64(samples[i].Beat) >= from; i-- {
		r.Add(ratesOf(samples[i], float64(nowMS-from*model.StatsStep.Milliseconds())/1000))
	}
	return r
}

// Series are rates by beat, oldest first. The last point is the current rate.
type Series struct {
	Produced  []float64 `json:"produced"`
	Delivered []float64 `json:"delivered"`
	Acked     []float64 `json:"acked"`
}

// NewSeries returns a series of zeros.
func NewSeries(points int) Series {
	return Series{make([]float64, points), make([]float64, points), make([]float64, points)}
}

// add adds one node's samples, and reports whether any traffic was recent enough. Beats are counted back from
// the node's own time, so clocks need not agree.
func (s *Series) add(samples []model.Sample, nowMS int64) (active bool) {
	last := int64(len(s.Produced) - 1)
	first := model.BeatAt(nowMS) - last
	put := func(i int64, r Rates) {
		s.Produced[i] += r.Produced
		s.Delivered[i] += r.Delivered
		s.Acked[i] += r.Acked
		active = active || r != Rates{}
	}
	for _, sample := range samples {
		if i := int64(sample.Beat) - first; i >= 0 && i < last {
			put(i, ratesOf(sample, model.StatsStep.Seconds()))
		}
	}
	put(last, ratesAt(samples, nowMS))
	return active
}

// Round rounds every point as Rates.Rounded does.
func (s *Series) Round() {
	for _, points := range [][]float64{s.Produced, s.Delivered, s.Acked} {
		for i, rate := range points {
			points[i] = round(rate)
		}
	}
}

// History is the depth and the rates of a topic, in model.HistoryPoints beats that end with the current one.
type History struct {
	StartMS int64   `json:"start_ms"` // the start of the first beat
	Ready   []int64 `json:"ready"`
	Leased  []int64 `json:"leased"`
	Delayed []int64 `json:"delayed"`
	Series
}

func newHistory(nowMS int64) History {
	const n = model.HistoryPoints
	return History{
		StartMS: (model.BeatAt(nowMS) - (n - 1)) * model.StatsStep.Milliseconds(),
		Ready:   make([]int64, n), Leased: make([]int64, n), Delayed: make([]int64, n), Series: NewSeries(n),
	}
}

func (h *History) add(t *model.TopicStats, nowMS int64) {
	h.Series.add(t.Samples, nowMS)
	depth, samples, first := t.Before, t.Samples, model.BeatAt(nowMS)-(model.HistoryPoints-1)
	for i := range model.HistoryPoints {
		for ; len(samples) > 0 && int64(samples[0].Beat) <= first+int64(i); samples = samples[1:] {
			depth = samples[0].Counts()
		}
		h.Ready[i] += depth.Ready
		h.Leased[i] += depth.Leased
		h.Delayed[i] += depth.Delayed
	}
}

// History returns the history of a topic, and the members that are not in it. It asks every member that is not
// known to be missing, because a former leader of a partition still has its part of the past.
func (c *Collector) History(ctx context.Context, topic *model.TopicView, known []Missing) (History, []Missing) {
	h, missing := newHistory(c.opts.Clock.Now().UnixMilli()), slices.Clone(known)
	addrs := map[string]string{c.opts.Node: ""}
	for _, m := range c.opts.Directory.Members() {
		addrs[m.ID] = m.Addr
	}
	for _, m := range known {
		delete(addrs, m.Node)
	}
	var mu sync.Mutex // guards h and missing
	var calls sync.WaitGroup
	for id, addr := range addrs {
		calls.Go(func() {
			report, err := c.ask(ctx, id, addr, model.StatsRequest{Topic: topic.Name})
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				missing = append(missing, Missing{id, reasonOf(err)})
			} else if len(report.Topics) == 1 && report.Topics[0].ID == topic.ID {
				h.add(&report.Topics[0], report.NowMS)
			}
		})
	}
	calls.Wait()
	h.Round()
	slices.SortFunc(missing, func(a, b Missing) int { return strings.Compare(a.Node, b.Node) })
	return h, missing
}
