package ingress

import (
	"container/heap"
	"time"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/queue/commit"
)

// topicState is what the dispatcher keeps per topic name that has records.
type topicState struct {
	name         string
	version      uint64           // Directory version view was read at
	view         *model.TopicView // nil = absent from the local metadata
	destinations map[int32]*destination
	stuck        int // destinations that are stuck
}

// destination is one partition of a topic: its unfinished records and its health. At most one commit of
// its records is in flight to the partition itself. While its leader is dead or failing, one more may be
// in flight to another partition; a rerouted commit that hangs does not count.
type destination struct {
	health
	heapPlace
	topic     *topicState
	partition int32
	owner     *owner // last known; nil = never looked up

	queue          queue
	queuedAt       time.Time // when the oldest queued record was queued
	urgent         bool      // a producer waits for a queued record
	ownCommit      *task     // commit of its records to the partition itself
	reroutedCommit *task     // commit of its records, rerouted to another partition
	reading        bool      // a WAL task holds some of its records

	stuck   bool          // nothing can be sent now, so its records are kept only in the WAL
	again   time.Time     // nothing is tried before
	backoff clock.Backoff // between leader lookups while there is no leader

	unconfirmed model.Incarnation // the first record's, while the topic is unknown here and the Raft leader was asked
}

// setStuck changes stuck, and keeps the topic's count right.
func (d *destination) setStuck(stuck bool) {
	switch {
	case stuck && !d.stuck:
		d.topic.stuck++
	case !stuck && d.stuck:
		d.topic.stuck--
	}
	d.stuck = stuck
}

// heapPlace is a destination's position in a dueHeap.
type heapPlace struct {
	heap    *dueHeap // the heap it is in; nil = none
	heapPos int
	heapDue time.Time
}

// dueHeap has the destination that is due first on top.
type dueHeap []*destination

func (h dueHeap) top() *destination {
	if len(h) == 0 {
		return nil
	}
	return h[0]
}

// set puts d into the heap, or moves it there from another, so that it is due at the
// given time.
func (h *dueHeap) set(d *destination, due time.Time) {
	if d.heap == h {
		d.heapDue = due
		heap.Fix(h, d.heapPos)
		return
	}
	d.unschedule()
	d.heap, d.heapDue = h, due
	heap.Push(h, d)
}

// unschedule takes d out of the heap it is in.
func (d *destination) unschedule() {
	if d.heap != nil {
		heap.Remove(d.heap, d.heapPos)
	}
}

// Len implements heap.Interface, like the methods below.
func (h dueHeap) Len() int           { return len(h) }
func (h dueHeap) Less(i, j int) bool { return h[i].heapDue.Before(h[j].heapDue) }
func (h dueHeap) Swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	h[i].heapPos, h[j].heapPos = i, j
}

// Push implements heap.Interface.
func (h *dueHeap) Push(x any) {
	d := x.(*destination)
	d.heapPos = len(*h)
	*h = append(*h, d)
}

// Pop implements heap.Interface.
func (h *dueHeap) Pop() any {
	last := len(*h) - 1
	d := (*h)[last]
	(*h)[last] = nil
	*h = (*h)[:last]
	d.heap = nil
	return d
}

// buffers hold a task's records in two forms: items for the scheduler, recs for the leader.
type buffers struct {
	items []item
	recs  []model.Record
}

// task is one commit or one WAL operation (a read, a re-append or a forward). While a commit runs, recs
// belongs to its goroutine and the rest to the dispatcher. A WAL task belongs entirely to its goroutine.
type task struct {
	from  *destination // whose records these are; nil = not known yet
	at    *destination // the partition they go to; nil = a WAL task
	to    commit.Leader
	owner *owner
	buffers
	urgent   bool // a producer waits for one of them
	reappend bool // re-append them to the WAL
	forward  bool // with reappend: forward them to another node's WAL instead
	ahead    bool // read those at the frontier
	again    bool // a retry of records that were unreadable
	launched time.Time
	oldest   int64 // accept time of the first record, Unix ms
	since    int64 // accept time of the first that may be stored already, Unix ms; 0 = none may
	budget   time.Duration
	hung     bool
}

// fresh returns how many records of a commit count in load.records: those not read back from the WAL.
func (f *task) fresh() (n int) {
	for i := range f.items {
		if !f.items[i].rec.reread {
			n++
		}
	}
	return n
}
