package ingress

import (
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/storage/wal"
)

// Pending records are in the WAL and not yet in their partitions. The WAL's goroutine counts
// them in, and the dispatcher counts them out. The counts drive admission and are shown as a
// part of a topic's depth.

// progress collects what the scheduler did to pending records, so that the dispatcher takes the
// admission's lock once per turn of its loop rather than once per record.
type progress struct {
	topics    []topicProgress // one for each series of changes to one topic
	exemptAll bool            // records of unknown topics cannot be read
}

type topicProgress struct {
	topic     identity
	recovered amount // accepted by an earlier process, and now read from the WAL
	stuck     amount // queued for an unavailable partition
	done      amount
	exemptAll bool // a partition became unavailable, and any pending record may be for it
	outage    bool // a partition is unavailable now
}

func (p *progress) of(topic identity) *topicProgress {
	if n := len(p.topics); n == 0 || p.topics[n-1].topic != topic {
		p.topics = append(p.topics, topicProgress{topic: topic})
	}
	return &p.topics[len(p.topics)-1]
}

// exempt notes that the pending records of d's topic must not slow its producers down.
func (p *progress) exempt(d *destination) {
	if v := d.topic.view; v != nil {
		p.of(identity{d.topic.name, v.ID}).exemptAll = true
	}
}

// noteOutages marks the topics that have an unavailable partition. Commits to their other partitions must
// not use up the exemption: the records that wait would fill the share and block the producers.
func (p *progress) noteOutages(topics map[string]*topicState) {
	for i := range p.topics {
		t := topics[p.topics[i].topic.topic]
		p.topics[i].outage = t != nil && t.stuck > 0
	}
}

func (r *record) identity() identity { return identity{r.topic, r.Incarnation} }

func identityOf(e wal.Entry) identity {
	if r, ok := e.(*record); ok {
		return r.identity()
	}
	return identity{}
}

// start sets the range of WAL records that the previous process left.
func (a *admission) start(checkpoint, end uint64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.end, a.recovering = end, checkpoint < end
}

// stored counts records that became durable under the seqs from first on.
func (a *admission) stored(first uint64, entries []wal.Entry) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.end = first + uint64(len(entries))
	for len(entries) > 0 {
		topic, n := identityOf(entries[0]), amount{}
		for ; len(entries) > 0 && identityOf(entries[0]) == topic; entries = entries[1:] {
			n.add(amount{1, int64(entries[0].Size())})
		}
		a.update(a.account(topic), func(c *account) {
			c.records, c.pending = c.records+n.records, c.pending+a.cost(n)
			if a.recovering {
				c.exempt += a.cost(n)
			}
		})
	}
}

// advance applies and empties p. checkpoint is the first seq that is not done.
func (a *admission) advance(p *progress, checkpoint uint64, recovering bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.recovering = recovering
	for _, t := range p.topics {
		a.update(a.account(t.topic), func(c *account) {
			c.records += t.recovered.records - t.done.records
			c.pending += a.cost(t.recovered) - a.cost(t.done)
			c.exempt += a.cost(t.recovered) + a.cost(t.stuck)
			if !t.outage {
				c.exempt -= a.cost(t.done) / 2
			}
			if t.exemptAll {
				c.exempt = c.pending
			}
		})
	}
	// A damaged record's topic is unknown, so its count can be cleared only when the WAL is empty.
	if empty := checkpoint == a.end; empty || p.exemptAll {
		for _, c := range a.accounts {
			a.update(c, func(c *account) {
				if c.exempt = c.pending; empty {
					c.records = 0
				}
			})
		}
	}
	clear(p.topics)
	p.topics, p.exemptAll = p.topics[:0], false
	a.grant()
}

// Pending returns, by topic id, how many messages this node has accepted that consumers cannot
// see yet. Topics without any are left out. After a start, messages of the earlier process are
// counted as the dispatcher reads them.
func (in *Ingress) Pending() map[model.Incarnation]int64 {
	a := in.admission
	a.mu.Lock()
	defer a.mu.Unlock()
	counts := map[model.Incarnation]int64{}
	for topic, c := range a.accounts {
		if c.records > 0 {
			counts[topic.id] += c.records
		}
	}
	return counts
}
