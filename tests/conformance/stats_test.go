package conformance

import (
	"slices"
	"strings"

	"github.com/narad-mq/narad/client"
)

var statsChecks = map[string]check{
	"Q-50": func(p *probe) {
		topicHistory(p)
		statsFlags(p)
	},
	"Q-51": statsPages,
}

func (p *probe) stats(s *server, query string) (page client.Stats) {
	p.ask(s, "GET /v1/stats?"+query, "").is(200, "").decode(&page)
	return page
}

func (p *probe) topicStats(s *server, topic string) (got client.TopicStats) {
	p.ask(s, "GET /v1/topics/"+topic+"/stats", "").is(200, "").decode(&got)
	return got
}

// statsSay waits until the statistics of a topic contain text.
func (p *probe) statsSay(s *server, topic, text string) {
	p.Helper()
	p.eventually(func() bool {
		return strings.Contains(p.ask(s, "GET /v1/topics/"+topic+"/stats", "").is(200, "").body, text)
	}, "the statistics of "+topic+" to contain "+text)
}

// statsFlags shows the fields that only some topics have. RC-8 and the scenario of a lost leader show the rest.
func statsFlags(p *probe) {
	s := p.server()
	parent, child := p.pair(s)
	p.statsSay(s, child, `"parent":"`+parent+`"`)
	p.statsSay(s, p.newTopic(s, `"paused":true`), `"paused":true`)

	from := p.filled(s, "1")
	p.redriven(s, from, `{"to":"`+parent+`"}`)
	p.statsSay(s, from, `"redriven":true`)

	full := p.newTopic(s, `"visibility_timeout_ms":600000`, `"max_in_flight_per_partition":1`)
	for range 2 {
		p.produce(s, full, "?partition=0", "1")
	}
	p.take(s, full, "")
	p.statsSay(s, full, `"blocked_by":"max_in_flight_per_partition"`)
}

func topicHistory(p *probe) {
	s := p.secured()
	topic, ms := p.leased(s, 2, `"visibility_timeout_ms":600000`)
	p.settle(s, topic, ms[0].Handle, "").is(204, "")
	p.produce(s, topic, "?partition=1", "1")
	reader := p.newUser(s, grant("read", topic))
	var got client.TopicStats
	p.eventually(func() bool {
		got = p.topicStats(reader, topic)
		h := got.History
		return got.Ready == 1 && got.Leased == 1 && !got.Partial && h.Ready[119] == 1 && h.Leased[119] == 1 &&
			slices.Max(h.Produced) > 0 && slices.Max(h.Delivered) > 0 && slices.Max(h.Acked) > 0
	}, "the depth and the traffic to be in the history")
	if h := got.History; len(h.Ready) != 120 || len(h.Acked) != 120 || h.Ready[0] != 0 || h.Produced[0] != 0 || got.StepMS != 5000 || *got.Dead != 0 {
		p.Errorf("%+v, want 120 steps of 5 s that begin empty", got)
	}
	p.ask(p.newUser(s, grant("read", "other")), "GET /v1/topics/"+topic+"/stats", "").is(403, "")
	p.ask(s, "GET /v1/topics/"+p.name()+"/stats", "").is(404, "")
}

func statsPages(p *probe) {
	s := p.secured()
	dead, empty := p.newTopic(s), p.newTopic(s)
	older, deeper := p.newTopic(s, `"dead_letter_topic":"`+dead+`"`), p.newTopic(s, `"dead_letter_topic":"`+dead+`"`)
	p.produce(s, older, "?partition=0", "1")
	p.stored(s, older, 0, 1)
	p.parked()
	for _, topic := range []string{deeper, deeper, dead, dead, dead} {
		p.produce(s, topic, "?partition=1", "1")
	}
	user := p.newUser(s, grant("read", dead), grant("read", empty), grant("read", older), grant("read", deeper))
	p.eventually(func() bool {
		page := p.stats(user, "limit=0")
		t := page.Totals
		return t.Topics == 4 && t.Ready == 3 && t.Dead == 3 && slices.Max(t.Spark.Produced) > 0 && !page.Partial && len(page.Topics) == 0
	}, "totals of the readable topics, with the shared dead letters counted once")

	byName := slices.Sorted(slices.Values([]string{dead, empty, older, deeper}))
	for query, want := range map[string][]string{
		"":                                 byName,
		"order=desc&limit=2":               {byName[3], byName[2]},
		"offset=3&limit=200":               byName[3:],
		"offset=4":                         nil,
		"sort=ready":                       {dead, deeper, older, empty},
		"sort=ready&order=asc&limit=2":     {empty, older},
		"sort=oldest&filter=waiting":       {older, deeper},
		"sort=dead&limit=2":                {min(older, deeper), max(older, deeper)},
		"filter=dead&sort=ready":           {deeper, older},
		"filter=dead_letter_topics":        {dead},
		"search=" + strings.ToUpper(older): slices.DeleteFunc(slices.Clone(byName), func(n string) bool { return !strings.Contains(n, older) }),
	} {
		p.eventually(func() bool {
			return slices.EqualFunc(p.stats(user, query).Topics, want, func(r client.StatsRow, name string) bool { return r.Name == name })
		}, "the topics of ?"+query+" to be "+strings.Join(want, ", "))
	}

	few := p.newUser(s, grant("read", older))
	if page := p.stats(few, ""); page.Totals.Topics != 1 || page.Totals.Dead != 0 || len(page.Topics) != 1 || page.Topics[0].Dead != nil {
		p.Errorf("%+v, want one topic, and nothing of its dead-letter topic", page)
	}
	if page := p.stats(few, "filter=dead"); page.Matched != 0 {
		p.Errorf("%+v: a filter reveals dead letters that the caller may not read", page)
	}
	for _, query := range []string{"limit=201", "limit=-1", "offset=-1", "sort=size", "order=up", "filter=all", "sort=name&sort=dead"} {
		p.ask(user, "GET /v1/stats?"+query, "").is(400, "")
	}
}
