package admin

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/queue/stats"
	"github.com/narad-mq/narad/internal/service/request"
)

// Sizes of a page of statistics.
const (
	StatsLimitDefault = 50
	StatsLimitMax     = 200
)

// StatsQuery selects and orders the topics of a StatsPage.
type StatsQuery struct {
	Search string // a part of the name, in any case
	Filter string // a key of statsFilters
	Sort   string // a key of statsSorts; "" = name
	Order  string // asc or desc; "" = asc for names, and desc for numbers
	Limit  int    // 0 to StatsLimitMax
	Offset int    // at least 0
}

// statsFilters and statsSorts take a row and the dead letters of it that the caller may know of.
var statsFilters = map[string]func(r *stats.Row, dead int64) bool{
	"":                   func(*stats.Row, int64) bool { return true },
	"waiting":            func(r *stats.Row, _ int64) bool { return r.Ready > 0 && !r.TakesDead },
	"dead":               func(_ *stats.Row, dead int64) bool { return dead > 0 },
	"dead_letter_topics": func(r *stats.Row, _ int64) bool { return r.TakesDead },
}

var statsSorts = map[string]func(r *stats.Row, dead int64) float64{
	"name":      func(*stats.Row, int64) float64 { return 0 },
	"ready":     func(r *stats.Row, _ int64) float64 { return float64(r.Ready) },
	"leased":    func(r *stats.Row, _ int64) float64 { return float64(r.Leased) },
	"delayed":   func(r *stats.Row, _ int64) float64 { return float64(r.Delayed) },
	"dead":      func(_ *stats.Row, dead int64) float64 { return float64(dead) },
	"oldest":    func(r *stats.Row, _ int64) float64 { return float64(r.OldestReadyAgeMS) },
	"produced":  func(r *stats.Row, _ int64) float64 { return r.Rates.Produced },
	"delivered": func(r *stats.Row, _ int64) float64 { return r.Rates.Delivered },
	"acked":     func(r *stats.Row, _ int64) float64 { return r.Rates.Acked },
}

// checked returns the query with its defaults filled in.
func (q StatsQuery) checked() (StatsQuery, error) {
	q.Search, q.Sort = strings.ToLower(q.Search), cmp.Or(q.Sort, "name")
	if q.Order == "" && q.Sort != "name" {
		q.Order = "desc"
	}
	switch {
	case statsFilters[q.Filter] == nil:
		return q, request.Invalid("filter must be waiting, dead or dead_letter_topics")
	case statsSorts[q.Sort] == nil:
		return q, request.Invalid("sort must be name, ready, leased, delayed, dead, oldest, produced, delivered or acked")
	case q.Order != "" && q.Order != "asc" && q.Order != "desc":
		return q, request.Invalid("order must be asc or desc")
	}
	return q, nil
}

// StatsPage is the totals of the topics that a caller may read, and a page of those topics.
type StatsPage struct {
	TimeMS  int64           `json:"time_ms"`
	StepMS  int64           `json:"step_ms"`
	Totals  StatsTotals     `json:"totals"`
	Matched int             `json:"matched"`
	Topics  []StatsRow      `json:"topics"`
	Partial bool            `json:"partial"`
	Missing []stats.Missing `json:"missing"`
}

// StatsTotals counts the messages of dead-letter topics as dead, and in no other state.
type StatsTotals struct {
	Topics int `json:"topics"`
	model.Counts
	Dead             int64        `json:"dead"`
	OldestReadyAgeMS int64        `json:"oldest_ready_age_ms"`
	Rates            stats.Rates  `json:"rates"`
	Spark            stats.Series `json:"spark"`
}

func (t *StatsTotals) add(r *stats.Row) {
	t.Topics++
	t.Rates.Add(r.Rates)
	r.AddTo(&t.Spark)
	if r.TakesDead {
		t.Dead += r.Total()
		return
	}
	t.Counts.Add(r.Counts)
	t.OldestReadyAgeMS = max(t.OldestReadyAgeMS, r.OldestReadyAgeMS)
}

// StatsRow is the figures of one topic.
type StatsRow struct {
	Name string `json:"name"`
	stats.Figures
	Dead              *int64        `json:"dead,omitempty"` // nil if the caller may not read the dead-letter topic
	DeadLetterTopic   string        `json:"dead_letter_topic,omitempty"`
	IsDeadLetterTopic bool          `json:"is_dead_letter_topic,omitempty"`
	Paused            bool          `json:"paused,omitempty"`
	Parent            string        `json:"parent,omitempty"`
	Remote            bool          `json:"remote,omitempty"`
	Redriven          bool          `json:"redriven,omitempty"` // it has redrive tasks, running or not
	Spark             *stats.Series `json:"spark,omitempty"`    // nil without recent traffic

	view, deadView *model.TopicView // deadView is nil unless Dead counts a topic
}

// deadLettersOf returns the row of a topic's dead-letter topic, if it has one that the caller may read.
func deadLettersOf(by request.Caller, r *stats.Row) *stats.Row {
	if r.DeadLetters == nil || !by.CanRead(&r.DeadLetters.View.Topic) {
		return nil
	}
	return r.DeadLetters
}

func newStatsRow(by request.Caller, r *stats.Row) StatsRow {
	v := r.View
	row := StatsRow{
		Name: v.Name, Figures: r.Figures, DeadLetterTopic: v.DeadLetterTopic, IsDeadLetterTopic: r.TakesDead,
		Paused: v.Paused, Parent: v.Parent, Remote: v.Remote != nil, Redriven: len(v.Redrives) > 0, view: v,
	}
	row.Rates = r.Rates.Rounded()
	if dead := deadLettersOf(by, r); dead != nil {
		row.Dead, row.deadView, row.Partial = new(dead.Total()), dead.View, row.Partial || dead.Partial
	} else if r.DeadLetters == nil {
		row.Dead = new(int64)
	}
	return row
}

// ListStats returns totals and a page of topics.
func (s *Service) ListStats(ctx context.Context, by request.Caller, q StatsQuery) (page StatsPage, err error) {
	if q, err = q.checked(); err != nil {
		return page, err
	}
	if err := s.Figures.View(ctx, func(t *stats.Table) { page = statsPage(by, t, q) }); err != nil {
		return page, err
	}
	return page, s.countOnOlderNodes(ctx, page.Topics, page.Missing)
}

// rankedRow is the index of a row in the table, which is also the rank of its name, and its sort key.
type rankedRow struct {
	key   float64
	index int
}

func statsPage(by request.Caller, t *stats.Table, q StatsQuery) StatsPage {
	page := StatsPage{TimeMS: t.At.UnixMilli(), StepMS: model.StatsStep.Milliseconds(), Topics: []StatsRow{}, Missing: []stats.Missing{}}
	page.Totals.Spark = stats.NewSeries(model.SparkPoints)
	filter, key := statsFilters[q.Filter], statsSorts[q.Sort]
	matched, concerned := make([]rankedRow, 0, len(t.Rows)), make([]bool, len(t.Missing))
	for i := range t.Rows {
		r := &t.Rows[i]
		if !by.CanRead(&r.View.Topic) {
			continue
		}
		page.Totals.add(r)
		if r.Partial {
			page.Partial = true
			for j, m := range t.Missing {
				concerned[j] = concerned[j] || slices.Contains(r.View.Owners, m.Node)
			}
		}
		var dead int64
		if d := deadLettersOf(by, r); d != nil {
			dead = d.Total()
		}
		if filter(r, dead) && strings.Contains(r.Folded, q.Search) {
			matched = append(matched, rankedRow{key(r, dead), i})
		}
	}
	for j, m := range t.Missing {
		if concerned[j] || by.Admin() {
			page.Missing = append(page.Missing, m)
		}
	}
	page.Matched, page.Totals.Rates = len(matched), page.Totals.Rates.Rounded()
	page.Totals.Spark.Round()
	for _, m := range selectPage(matched, q) {
		row, spark := newStatsRow(by, &t.Rows[m.index]), stats.NewSeries(model.SparkPoints)
		if t.Rows[m.index].AddTo(&spark) {
			spark.Round()
			row.Spark = &spark
		}
		page.Topics = append(page.Topics, row)
	}
	return page
}

// selectPage orders rows, which come by ascending name, and returns those that the query asks for.
func selectPage(rows []rankedRow, q StatsQuery) []rankedRow {
	switch {
	case q.Limit == 0 || q.Offset >= len(rows):
		return nil
	case q.Sort != "name":
		rows = firstSorted(rows, q.Offset+min(q.Limit, len(rows)-q.Offset), func(a, b rankedRow) int {
			switch {
			case a.key == b.key:
				return a.index - b.index
			case a.key > b.key == (q.Order == "desc"):
				return -1
			}
			return 1
		})
	case q.Order == "desc":
		slices.Reverse(rows)
	}
	rows = rows[q.Offset:]
	return rows[:min(len(rows), q.Limit)]
}

// firstSorted returns the n first of rows in the given order, and overwrites rows. It sorts only what may
// still be among them, because a page is usually a small part of the topics.
func firstSorted(rows []rankedRow, n int, order func(a, b rankedRow) int) []rankedRow {
	kept, cut := rows[:0], false
	for _, r := range rows {
		if cut && order(r, kept[n-1]) > 0 {
			continue
		}
		if kept = append(kept, r); len(kept) == 2*n {
			slices.SortFunc(kept, order)
			kept, cut = kept[:n], true
		}
	}
	slices.SortFunc(kept, order)
	return kept[:n]
}

// countOnOlderNodes replaces the depth in rows that a member of an older release leads a part of. Such a member
// has to be asked topic by topic. The rows stay partial, because their rates lack its share.
func (s *Service) countOnOlderNodes(ctx context.Context, rows []StatsRow, missing []stats.Missing) error {
	var views []*model.TopicView
	for _, r := range rows {
		for _, v := range [...]*model.TopicView{r.view, r.deadView} {
			ledByOlder := func(m stats.Missing) bool {
				return m.Reason == stats.ReasonNoRates && slices.Contains(v.Owners, m.Node)
			}
			if v != nil && slices.ContainsFunc(missing, ledByOlder) && !slices.Contains(views, v) {
				views = append(views, v)
			}
		}
	}
	if len(views) == 0 {
		return nil
	}
	details, err := s.Stats.DescribeAll(ctx, views)
	if err != nil {
		return err
	}
	counts := func(d model.Depth) model.Counts {
		return model.Counts{Ready: d.Ready, Leased: d.Leased, Delayed: d.Delayed}
	}
	for i := range rows {
		r := &rows[i]
		if j := slices.Index(views, r.view); j >= 0 {
			d := details[j].Messages
			r.Counts, r.OldestReadyAgeMS, r.BlockedBy = counts(d), d.OldestReadyAgeMS, d.BlockedBy
		}
		if j := slices.Index(views, r.deadView); j >= 0 {
			*r.Dead = counts(details[j].Messages).Total()
		}
	}
	return nil
}

// TopicStats is the figures of a topic with their history.
type TopicStats struct {
	TimeMS int64 `json:"time_ms"`
	StepMS int64 `json:"step_ms"`
	StatsRow
	Missing []stats.Missing `json:"missing"`
	History stats.History   `json:"history"`
}

// TopicStats returns the figures and the history of a topic.
func (s *Service) TopicStats(ctx context.Context, by request.Caller, name string) (out TopicStats, err error) {
	view, err := s.readable(by, name)
	if err != nil {
		return out, err
	}
	err = s.Figures.View(ctx, func(t *stats.Table) {
		if r := t.Row(name); r != nil && r.View.ID == view.ID {
			out = TopicStats{TimeMS: t.At.UnixMilli(), StepMS: model.StatsStep.Milliseconds(), StatsRow: newStatsRow(by, r), Missing: slices.Clone(t.Missing)}
		}
	})
	if err != nil || out.view == nil {
		return out, cmp.Or(err, model.ErrTopicNotFound)
	}
	out.History, out.Missing = s.Figures.History(ctx, out.view, out.Missing)
	out.Missing = slices.DeleteFunc(out.Missing, func(m stats.Missing) bool {
		leads := slices.Contains(out.view.Owners, m.Node) || out.deadView != nil && slices.Contains(out.deadView.Owners, m.Node)
		out.Partial = out.Partial || leads
		return !leads && !by.Admin()
	})
	rows := []StatsRow{out.StatsRow}
	err = s.countOnOlderNodes(ctx, rows, out.Missing)
	out.StatsRow = rows[0]
	return out, err
}
