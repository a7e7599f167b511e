package stats

import (
	"cmp"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
)

// Table is the figures of every topic.
type Table struct {
	At      time.Time // when the nodes were asked
	Rows    []Row     // ascending by name
	Missing []Missing // ascending by node

	sources map[string]*source // by member id
	byName  map[string]*Row    // nil until the topics are listed
	version uint64             // of the topics in Rows
	summed  bool               // Rows and Missing reflect the sources
}

// Row is the figures of one topic.
type Row struct {
	View        *model.TopicView
	Folded      string // the name in lower case
	DeadLetters *Row   // its dead-letter topic, or nil
	TakesDead   bool   // it is another topic's dead-letter topic
	Figures

	unassigned bool  // a partition has no leader
	parts      *part // a list
}

// Figures are sums over the nodes that responded.
type Figures struct {
	model.Counts
	OldestReadyAgeMS int64  `json:"oldest_ready_age_ms"`
	BlockedBy        string `json:"blocked_by,omitempty"`
	Rates            Rates  `json:"rates"`
	Partial          bool   `json:"partial,omitempty"` // a partition is not counted
}

// part is one node's share of a topic.
type part struct {
	model.TopicStats
	source *source
	row    *Row   // nil if the topic is deleted
	linked uint64 // one more than the table's version when row was looked up
	next   *part  // of the same row
}

// update brings the rows up to date with the topics and the reports.
func (t *Table) update(dir Directory) {
	if version := dir.TopicsVersion(); t.byName == nil || version != t.version {
		t.version, t.summed = version, false
		t.list(dir)
	}
	if !t.summed {
		t.sum()
		t.summed = true
	}
}

func (t *Table) list(dir Directory) {
	views, _ := dir.ListTopics("", math.MaxInt)
	t.Rows, t.byName = make([]Row, len(views)), make(map[string]*Row, len(views))
	for i, v := range views {
		t.Rows[i] = Row{View: v, Folded: strings.ToLower(v.Name)}
		t.Rows[i].unassigned = v.Remote == nil && (len(v.Owners) < v.Partitions || slices.Contains(v.Owners, ""))
		t.byName[v.Name] = &t.Rows[i]
	}
	for i, v := range views {
		if dead := t.byName[v.DeadLetterTopic]; dead != nil {
			t.Rows[i].DeadLetters, dead.TakesDead = dead, true
		}
	}
}

func (t *Table) sum() {
	t.Missing = []Missing{}
	for id, s := range t.sources {
		if s.missing != "" {
			t.Missing = append(t.Missing, Missing{id, s.missing})
		}
	}
	slices.SortFunc(t.Missing, func(a, b Missing) int { return cmp.Compare(a.Node, b.Node) })
	for i := range t.Rows {
		r := &t.Rows[i]
		r.Figures, r.parts = Figures{Partial: r.unassigned}, nil
		for _, m := range t.Missing {
			r.Partial = r.Partial || slices.Contains(r.View.Owners, m.Node)
		}
	}
	for _, s := range t.sources {
		s.orphans = 0
		for _, p := range s.parts {
			if p.linked != t.version+1 {
				if p.row, p.linked = t.byName[p.Topic], t.version+1; p.row != nil && p.row.View.ID != p.ID {
					p.row = nil
				}
			}
			if p.row == nil {
				s.orphans++
				continue
			}
			p.row.add(p)
		}
	}
}

func (r *Row) add(p *part) {
	p.next, r.parts = r.parts, p
	r.Counts.Add(p.Counts)
	r.Rates.Add(ratesAt(p.Samples, p.source.nowMS))
	r.BlockedBy = max(r.BlockedBy, p.BlockedBy) // the same whatever the order of the parts
	r.Partial = r.Partial || p.Partial
	if p.OldestReadyAt != 0 {
		r.OldestReadyAgeMS = max(r.OldestReadyAgeMS, p.source.nowMS-p.OldestReadyAt)
	}
}

// Row returns the row of a topic, or nil.
func (t *Table) Row(name string) *Row { return t.byName[name] }

// AddTo adds the row's recent traffic to a series that NewSeries made, and reports whether there was any.
func (r *Row) AddTo(s *Series) (active bool) {
	for p := r.parts; p != nil; p = p.next {
		active = s.add(p.Samples, p.source.nowMS) || active
	}
	return active
}
