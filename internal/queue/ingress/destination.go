package ingress

import (
	"container/heap"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
)

// topicState is what the dispatcher keeps per topic name that has records.
type topicState struct {
	name         string
	version      uint64           // Directory version view was read at
	view         *model.TopicView // nil = absent from the local replica
	destinations map[int32]*destination
	stuck        int // destinations that are stuck
}

// destination is one partition of a topic: the records accepted for it that are not done,
// and how it has been doing as a place to commit to. At most one commit of its records
// goes to the partition itself, and one more to another while this one's owner is dead or
// fails; one to another that hangs does not count.
type destination struct {
	health
	heapPlace
	topic     *topicState
	partition int32
	owner     *owner // last known; nil = never looked up

	queue    queue
	queuedAt time.Time // when the oldest queued record was queued
	urgent   bool      // a producer waits for one that is queued
	home     *flight   // commit of its records to the partition itself
	away     *flight   // commit of its records to another
	reading  bool      // records of it are on their way from the WAL, or there again

	stuck bool          // nothing can leave now; the WAL alone has its records
	again time.Time     // nothing is tried before
	pause time.Duration // between two looks for an owner while there is none

	unconfirmed model.Incarnation // of the first record, while the topic is unknown here and the leader was asked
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

// heapPlace is a destination's place in a dueHeap.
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

// buffers are a flight's records, as the scheduler and as the owner knows them.
type buffers struct {
	items []item
	recs  []model.Record
}

// flight is one commit, or one turn at the WAL's own files. Between launch and landing
// recs, and all of the latter, belong to its goroutine; the rest to the dispatcher.
type flight struct {
	from  *destination // whose records these are; nil = not known yet
	at    *destination // the partition they go to; nil = a turn at the WAL
	to    Owner
	owner *owner
	buffers
	urgent   bool // a producer waits for one of them
	move     bool // append them to the WAL again
	handOn   bool // to another node's, that is
	ahead    bool // read those at the frontier
	again    bool // they could not be read before
	launched time.Time
	oldest   int64 // accept time of the first record, Unix ms
	since    int64 // accept time of the first that may be stored already, Unix ms; 0 = none may
	budget   time.Duration
	hung     bool
}

// fresh returns how many records of a commit count in load.records.
func (f *flight) fresh() (n int) {
	for i := range f.items {
		if !f.items[i].rec.reread {
			n++
		}
	}
	return n
}
