package sqsqueue

import (
	"cmp"
	"strings"

	"github.com/narad-mq/narad/internal/base/model"
)

const (
	fifoSuffix        = ".fifo"
	fifoDedupWindowMS = 300_000 // SQS-114
	inFlightMax       = 120_000 // messages of one queue (SQS-110)
)

// New computes a new queue from the attributes and tags of a change (SQS-40). It returns the topic's settings and labels,
// and its number of partitions, given the server's default. The caller must still call CheckDeadLetterQueue.
func New(name string, c Request, defaultPartitions int) (_ *Edit, partitions int, err error) {
	stem, fifo := strings.CutSuffix(name, fifoSuffix)
	switch {
	case !isName(stem) || len(name) > nameMax:
		return nil, 0, reject(CodeParameterValue, "invalid queue name %.100q: want 1 to %d letters, digits, hyphens and underscores, which for a FIFO queue end in %s", name, nameMax, fifoSuffix)
	case fifo != isTrue(c.Attributes["FifoQueue"]):
		return nil, 0, reject(CodeParameterValue, "a FIFO queue needs both a name that ends in %s and the attribute FifoQueue=true, and %s has only one of them", fifoSuffix, name)
	}
	blank := model.Topic{Name: name, Partitions: 1}
	if fifo {
		blank.Ordering = model.OrderingKey
	}
	e, err := Of(&blank).edit(c)
	if err != nil {
		return nil, 0, err
	}
	if e.Settings.VisibilityTimeoutMS == nil {
		e.setVisibility(visibilityRange().byDefault)
	}
	if e.Settings.MaxAgeMS == nil {
		e.setRetention(retentionRange().byDefault)
	}
	partitions = defaultPartitions
	if fifo {
		e.Settings.Ordering, e.Settings.DedupWindowMS = &blank.Ordering, new(int64(fifoDedupWindowMS))
		if !e.after().DeduplicatesByGroup() {
			partitions = 1 // SQS-115
		}
	}
	share := (inFlightMax + partitions - 1) / partitions
	e.Settings.MaxInFlight, e.Settings.MaxAckedAhead = &share, &share
	return e, partitions, nil
}

// CheckNew rejects a new queue that is invalid whatever queues exist.
func CheckNew(name string, c Request) error {
	_, _, err := New(name, c, model.PartitionsMin)
	return err
}

// CheckSame returns nil if each of the attributes, which CheckNew accepted, has that value already (SQS-42). It
// compares meanings: "True" equals "true", and the white space of a policy does not count.
func (q Queue) CheckSame(values map[string]string) error {
	e, err := q.edit(Request{Attributes: values})
	if err != nil {
		return reject(CodeExists, "the queue %s exists already, with other attributes: %v", q.t.Name, err)
	}
	after := e.after()
	for _, a := range attributes {
		if _, given := values[a.name]; !given {
			continue
		}
		if is, asked := a.get(q, ""), a.get(after, ""); is != asked && (a.same == nil || !a.same(is, asked)) {
			return reject(CodeExists, "the queue %s exists already, and its %s is %.200s; give that value, leave the attribute out, or change it with SetQueueAttributes",
				q.t.Name, a.name, cmp.Or(is, "not set"))
		}
	}
	return nil
}
