package ingress

import (
	"errors"
	"fmt"
	"log/slog"
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/peer"
)

// desk is a scheduler without a dispatcher: the test feeds records and lands
// commits by hand, at times of its choosing.
type desk struct {
	t     *testing.T
	w     *world
	s     *scheduler
	now   time.Time
	reads []*task // turns at the WAL that were started
}

func newDesk(t *testing.T, w *world) *desk {
	return &desk{t: t, w: w, s: newScheduler(w, w, self, 1, newReporter(newMetrics(), slog.New(slog.DiscardHandler), clock.Real()), newCommitWaiters()), now: epoch}
}

func (d *desk) fresh(topic string, partition int32, payload []byte) {
	r := &record{topic: topic, partition: partition}
	r.Payload, r.Incarnation = payload, idA
	d.s.enqueue(d.s.track.take(), r, d.now)
}

// launchAll starts everything that is due and returns the commits.
func (d *desk) launchAll() (fs []*task) {
	for f := d.s.launch(d.now); f != nil; f = d.s.launch(d.now) {
		if f.at == nil {
			d.reads = append(d.reads, f)
		} else {
			fs = append(fs, f)
		}
	}
	return fs
}

func (d *desk) land(f *task, err error) {
	d.s.finishTask(&result{task: f, err: err, ended: d.now}, d.now)
}

// deliver commits everything that is or becomes due within a second, reading what the WAL
// alone has, and returns how many records went.
func (d *desk) deliver() (n int) {
	for end := d.now.Add(time.Second); d.now.Before(end); d.now = d.now.Add(time.Millisecond) {
		for _, f := range d.launchAll() {
			n += len(f.recs)
			d.land(f, nil)
		}
		d.landReads()
	}
	return n
}

// landReads ends the turns at the WAL, which find all they were to read.
func (d *desk) landReads() {
	for _, f := range d.reads {
		r := &result{task: f, ended: d.now}
		for _, it := range f.items {
			for i := range it.n {
				rec := &record{topic: f.from.topic.name, partition: f.from.partition}
				rec.Incarnation = idA
				r.got = append(r.got, item{seq: it.seq + i, n: 1, bytes: int64(rec.Size()), rec: rec})
			}
		}
		d.s.finishTask(r, d.now)
	}
	d.reads = nil
}

func TestOneCommitPerDestinationAndSixteenInAll(t *testing.T) {
	w := newWorld()
	w.create("t", idA, 40)
	d := newDesk(t, w)
	for p := range int32(40) {
		d.fresh("t", p, nil)
		d.fresh("t", p, nil)
	}
	fs := d.launchAll()
	if len(fs) != slotsMax {
		t.Fatalf("%d commits in flight, want %d", len(fs), slotsMax)
	}
	seen := map[*destination]bool{}
	for _, f := range fs {
		if seen[f.at] || len(f.recs) != 2 {
			t.Fatalf("%d records to %v, seen before: %v", len(f.recs), f.at.partition, seen[f.at])
		}
		seen[f.at] = true
	}
	d.fresh("t", fs[0].at.partition, nil)
	d.now = d.now.Add(hungAfter + 1)
	d.s.tick(d.now)
	if d.s.load.slots != 0 {
		t.Fatalf("hung commits hold %d slots", d.s.load.slots)
	}
	for _, f := range d.launchAll() {
		if seen[f.at] {
			t.Fatal("a second commit left for a destination with one in flight")
		}
	}
}

// A destination keeps as many records in memory as its queue may have; the WAL has the
// others, and another topic's find room.
func TestQueueCap(t *testing.T) {
	w := newWorld()
	w.create("t", idA, 3)
	w.create("u", idA, 3)
	d := newDesk(t, w)
	d.fresh("t", 0, nil)
	f := d.launchAll()[0]
	for range queueMin + 10 {
		d.fresh("t", 0, nil)
	}
	d.fresh("u", 0, nil)
	if d.s.load.records != queueMin+2 {
		t.Fatalf("%d records in memory, want %d", d.s.load.records, queueMin+2)
	}
	d.land(f, nil)
	if n := d.deliver(); n != queueMin+11 || d.s.track.open != 0 {
		t.Fatalf("%d records left, %d are not done", n, d.s.track.open)
	}
}

// Past 256 MiB what comes stays in the WAL, and leaves from there.
func TestHeldBytesCap(t *testing.T) {
	w := newWorld()
	w.create("t", idA, 3)
	d := newDesk(t, w)
	d.fresh("t", 0, nil)
	d.launchAll()
	for range 400 {
		d.fresh("t", 0, make([]byte, 1<<20))
	}
	if d.s.load.bytes < heldBytesMax || d.s.load.bytes > heldBytesMax+2<<20 {
		t.Fatalf("%d bytes held, the cap is %d", d.s.load.bytes, heldBytesMax)
	}
	before := d.s.load.records
	d.fresh("t", 1, make([]byte, 1<<20))
	d.fresh("t", 1, make([]byte, 1<<20))
	if got := d.s.load.records - before; got != 0 {
		t.Fatalf("another destination has %d records in memory past the cap", got)
	}
	d.now = d.now.Add(lingerMax)
	d.launchAll()
	d.landReads()
	if fs := d.launchAll(); len(fs) != 1 || fs[0].at.partition != 1 {
		t.Errorf("%d commits, want one of the other destination", len(fs))
	}
}

// More than a million records wait, and what goes elsewhere leaves as ever.
func TestMillionsMayWait(t *testing.T) {
	w := newWorld()
	w.create("stuck", idA, 1)
	w.create("well", idA, 1)
	w.setUnowned("stuck", 0, true)
	d := newDesk(t, w)
	for range 1200 {
		for range 1000 {
			d.fresh("stuck", 0, nil)
		}
		d.launchAll()
		d.fresh("well", 0, nil)
		d.now = d.now.Add(cooldownMax)
		d.s.surveyIfDue(d.now)
		if fs := d.launchAll(); len(fs) != 1 || !d.s.room() {
			t.Fatalf("%d commits with %d records waiting", len(fs), d.s.track.open)
		} else {
			d.land(fs[0], nil)
		}
	}
	if n := d.s.load.records; n != 0 {
		t.Errorf("%d records are in memory", n)
	}
}

// With too many runs waiting in the WAL nothing more is taken on, and they are put
// together before it comes to that.
func TestRunsBound(t *testing.T) {
	w := newWorld()
	w.create("t", idA, 1)
	w.setUnowned("t", 0, true)
	d := newDesk(t, w)
	d.fresh("t", 0, nil)
	d.launchAll()
	q := &d.s.destination(d.s.topic("t"), 0).queue
	fill := func(n int) {
		for q.len() < n {
			d.s.track.done(d.s.track.take()) // another's, between two of this one
			q.push(item{seq: d.s.track.take(), n: 1})
		}
		d.now = d.now.Add(surveyEvery)
		d.s.surveyIfDue(d.now)
	}
	if fill(runsMax / 2); len(d.s.reappend.left) != 0 || !d.s.room() {
		t.Fatalf("%d runs are too many already", q.len())
	}
	if fill(runsMax/2 + 1); len(d.s.reappend.left) != 1 || !d.s.room() {
		t.Fatalf("%d runs are not put together", q.len())
	}
	if fill(runsMax); d.s.room() {
		t.Fatalf("more is taken on with %d runs", q.len())
	}
}

func TestRemoteCommitIsCut(t *testing.T) {
	w := newWorld()
	w.create("t", idA, 1)
	w.node("n1")
	w.own("t", 0, "n1")
	d := newDesk(t, w)
	for range 20 {
		d.fresh("t", 0, make([]byte, 1<<20))
	}
	for range 3 {
		fs := d.launchAll()
		if len(fs) != 1 {
			t.Fatalf("%d commits", len(fs))
		}
		n := 0
		for i := range fs[0].recs {
			n += peer.CommitSize(&fs[0].recs[i])
		}
		if n > peer.CommitBytesMax {
			t.Fatalf("remote commit of %d bytes, at most %d", n, peer.CommitBytesMax)
		}
		d.land(fs[0], nil)
		d.now = d.now.Add(time.Second)
	}
	if d.s.track.base != 21 {
		t.Fatalf("checkpoint %d after three commits, want 21", d.s.track.base)
	}
	d.fresh("t", 0, make([]byte, peer.CommitBytesMax+1))
	if fs := d.launchAll(); len(fs) != 1 {
		t.Fatal("a record larger than a remote commit never leaves")
	}
}

// A commit has 30 s, one that finds out whether a partition is well again 5 s.
func TestBudgets(t *testing.T) {
	w := newWorld()
	w.create("t", idA, 1)
	d := newDesk(t, w)
	d.fresh("t", 0, nil)
	for _, budget := range []time.Duration{commitBudget, probeBudget, probeBudget} {
		fs := d.launchAll()
		if len(fs) != 1 || fs[0].budget != budget {
			t.Fatalf("%d commits in flight, want 1 with %v", len(fs), budget)
		}
		d.now = d.now.Add(budget)
		d.s.tick(d.now)
		if !fs[0].hung {
			t.Fatal("a commit that takes its whole budget does not count as hung")
		}
		d.land(fs[0], model.ErrUnavailable)
		d.now = d.now.Add(failureBackoff)
	}
}

// twoOwners is a desk over a topic of 40 partitions at n1 and one of 4 here.
func twoOwners(t *testing.T) *desk {
	w := newWorld()
	w.create("there", idA, 40)
	w.create("here", idA, 4)
	w.node("n1")
	for p := range 40 {
		w.own("there", p, "n1")
	}
	d := newDesk(t, w)
	for p := range int32(40) {
		d.fresh("there", p, nil)
	}
	return d
}

// DSP-4: of the slots one other node gets a share, and few when a commit to it hangs; this
// node's own partitions find room at once.
func TestDSP4OneOwnerLeavesRoom(t *testing.T) {
	d := twoOwners(t)
	if there := d.launchAll(); len(there) != ownerSlotsMax {
		t.Fatalf("%d commits to one node, want %d", len(there), ownerSlotsMax)
	}
	for p := range int32(4) {
		d.fresh("here", p, nil)
	}
	if here := d.launchAll(); len(here) != 4 {
		t.Fatalf("%d of 4 commits here left", len(here))
	}
	for range 2 {
		d.now = d.now.Add(hungAfter + 1)
		d.s.tick(d.now) // what is here hangs as well
		more := d.launchAll()
		d.landReads() // once some hang nothing of the others is in memory
		if more = append(more, d.launchAll()...); len(more) != stuckSlotsMax {
			t.Fatalf("%d commits to a node where some hang, want %d", len(more), stuckSlotsMax)
		}
	}
}

// What waits for its owner's turn leaves as others land, and nothing is forgotten.
func TestTurnsOfOneOwner(t *testing.T) {
	d := twoOwners(t)
	landed := 0
	for flights := d.launchAll(); len(flights) > 0; landed++ {
		d.land(flights[0], nil)
		d.now = d.now.Add(time.Millisecond) // past the linger
		flights = append(flights[1:], d.launchAll()...)
		if n := d.s.load.slots; n != len(flights) || n > ownerSlotsMax {
			t.Fatalf("%d slots for %d commits", n, len(flights))
		}
	}
	if landed != 40 || d.s.track.base != 41 {
		t.Fatalf("%d commits landed, checkpoint %d", landed, d.s.track.base)
	}
	d.now = d.now.Add(time.Minute)
	d.s.tick(d.now)
	if at := d.s.wakeAt(d.now); !at.IsZero() {
		t.Errorf("nothing is left, and yet due at %v", at)
	}
}

// A node where the last commit failed gets few until one succeeds.
func TestFailingOwnerGetsFew(t *testing.T) {
	w := newWorld()
	w.create("there", idA, 40)
	w.node("n1")
	for p := range 40 {
		w.own("there", p, "n1")
	}
	d := newDesk(t, w)
	d.fresh("there", 0, nil)
	d.land(d.launchAll()[0], errors.New("connection refused"))
	for p := range int32(20) {
		d.fresh("there", p+1, nil)
	}
	fs := d.launchAll()
	if len(fs) != stuckSlotsMax {
		t.Fatalf("%d commits to a node that failed, want %d", len(fs), stuckSlotsMax)
	}
	d.land(fs[0], nil)
	d.now = d.now.Add(time.Millisecond) // past the linger
	more := len(d.launchAll())
	for len(d.reads) > 0 { // the WAL alone has what waited for the node
		d.landReads()
		more += len(d.launchAll())
	}
	if more != ownerSlotsMax-stuckSlotsMax+1 {
		t.Fatalf("%d more after one succeeded, want %d", more, ownerSlotsMax-stuckSlotsMax+1)
	}
}

// What waits for the turn of a node that is reported dead does not wait on: it goes to
// partitions of the living.
func TestTurnsOfTheDead(t *testing.T) {
	d := twoOwners(t)
	d.w.own("there", 39, self)
	first := len(d.launchAll())
	d.now = d.now.Add(100 * time.Millisecond) // nothing hangs yet
	d.w.node("n1").set(func(n *node) { n.alive = false })
	gone := 0
	for range 10 {
		for _, f := range d.launchAll() {
			if f.owner.node != self {
				t.Fatalf("a commit to %s more", f.owner.node)
			}
			gone += len(f.recs)
			d.land(f, nil)
		}
		d.now = d.now.Add(cooldownMax)
	}
	if gone != 40-first {
		t.Errorf("%d of %d records went to the living", gone, 40-first)
	}
}

// A silent node with many partitions delays nothing that goes elsewhere, at any time.
func TestDSP4SilentNodeWithManyPartitions(t *testing.T) {
	const partitions = 200
	w := newWorld()
	w.create("good", idA, 3)
	w.create("bad", idB, partitions)
	bad := w.node("n1")
	for p := range partitions {
		w.own("bad", p, "n1")
	}
	bad.set(func(n *node) { n.silent = true })
	run(t, w, func(t *testing.T, in *Ingress) {
		for i := range 600 {
			for range 4 {
				mustAccept(t, in, "bad", Message{Content: model.Content{Payload: text("b")}, Partition: AnyPartition})
			}
			mustAccept(t, in, "good", Message{Content: model.Content{Payload: text("g%d", i)}, Partition: i % 3})
			after(50 * time.Millisecond)
			if got := w.all()[fmt.Sprintf("g%d", i)]; got != 1 {
				t.Fatalf("g%d stored %d times 50 ms after its 202", i, got)
			}
		}
		bad.set(func(n *node) { n.silent = false })
		after(5 * time.Minute)
		if n := w.all()["b"]; n < 2400 || in.Backlog() != 0 {
			t.Fatalf("%d of 2400 records arrived, backlog %d", n, in.Backlog())
		}
	})
}

// Any number of partitions may be stuck: they take neither memory nor turns from the others.
func TestStuckPartitionsTakeNoMemory(t *testing.T) {
	w := newWorld()
	w.create("well", idA, 1)
	d := newDesk(t, w)
	payload := make([]byte, 1<<20) // shared: what counts is what the scheduler counts
	for i := range windowMax + 1 {
		name := fmt.Sprint("stuck", i)
		w.create(name, idA, 1)
		w.setUnowned(name, 0, true)
		d.fresh(name, 0, payload)
		if i%1000 == 0 {
			d.launchAll()
		}
	}
	for range 3 {
		d.now = d.now.Add(surveyEvery)
		d.s.surveyIfDue(d.now)
		d.launchAll()
	}
	if d.s.load.records != 0 || d.s.load.bytes != 0 || !d.s.room() {
		t.Errorf("%d stuck partitions hold %d records and %d bytes in memory", windowMax+1, d.s.load.records, d.s.load.bytes)
	}
	d.fresh("well", 0, nil)
	if fs := d.launchAll(); len(fs) != 1 {
		t.Errorf("%d commits of a partition that is well", len(fs))
	}
}

// While the leader does not answer, nothing is read from the WAL for records of topics that
// are unknown here; once it has, they are.
func TestUnconfirmedRecordsAreNotReadAgain(t *testing.T) {
	w := newWorld()
	d := newDesk(t, w)
	d.fresh("unknown", 0, nil)
	d.fresh("unknown", 0, nil)
	for range 10 {
		if d.launchAll(); len(d.reads) > 0 {
			t.Fatal("records are read to ask the same again")
		}
		for k, ok := d.s.confirm.next(); ok; k, ok = d.s.confirm.next() {
			d.s.answered(k, false, d.now)
		}
		d.now = d.now.Add(unconfirmedFor)
	}
	d.launchAll()
	k, ok := d.s.confirm.next()
	if !ok {
		t.Fatal("the leader is not asked again")
	}
	d.s.answered(k, true, d.now)
	if d.deliver(); d.s.track.open != 0 {
		t.Errorf("%d records of a topic that is gone are not done", d.s.track.open)
	}
}

// DSP-3: a commit that hangs for 3 s, on this node too, where nothing ends it, sends what
// comes next to the topic's other partitions.
func TestDSP3HungPartitionIsPassedBy(t *testing.T) {
	w := newWorld()
	w.create("t", idA, 3)
	d := newDesk(t, w)
	d.fresh("t", 0, nil)
	hung := d.launchAll()
	if len(hung) != 1 {
		t.Fatalf("%d commits, want 1", len(hung))
	}
	for i := range 20 {
		d.now = d.now.Add(time.Second)
		d.s.tick(d.now)
		d.fresh("t", 0, nil)
		fs := d.launchAll()
		d.landReads()
		for _, f := range append(fs, d.launchAll()...) {
			if f.at.partition == 0 || i < 2 {
				t.Fatalf("a commit to partition %d after %d s", f.at.partition, i+1)
			}
			d.land(f, nil)
		}
	}
	if d.s.track.open > 2 {
		t.Errorf("%d records wait for one partition that hangs", d.s.track.open)
	}
	d.land(hung[0], nil)
	if n := d.deliver(); d.s.track.open != 0 {
		t.Errorf("%d records went once it was back, %d are left", n, d.s.track.open)
	}
}

// Records that pass by a node in trouble leave although others follow them all the time.
func TestReroutedRecordsLeaveWhileOthersFollow(t *testing.T) {
	const partitions, second = 200, 100 // turns of the loop in one
	w := newWorld()
	w.create("t", idA, partitions+1) // the last one is here
	w.node("n1").set(func(n *node) { n.alive = false })
	for p := range partitions {
		w.own("t", p, "n1")
	}
	d := newDesk(t, w)
	var there []*task // probes of n1, none of which is answered
	for range 10 * second {
		d.now = d.now.Add(time.Second / second)
		d.landReads()
		for len(there) > 0 && d.now.Sub(there[0].launched) >= there[0].budget {
			d.land(there[0], model.ErrUnavailable)
			there = there[1:]
		}
		d.s.tick(d.now)
		for p := range int32(partitions) {
			d.fresh("t", p, nil)
		}
		for _, f := range d.launchAll() {
			if f.owner.node == self {
				d.land(f, nil)
			} else {
				there = append(there, f)
			}
		}
	}
	if n := d.s.track.open; n > partitions*second {
		t.Errorf("%d records wait, more than came in a second", n)
	}
}

// What a turn at the WAL had no room for is in the WAL only, and so it is counted when it comes back. Its
// reading is a first one: nothing of it is set aside.
func TestRestOfAMoveLeavesMemoryOnce(t *testing.T) {
	w := newWorld()
	w.create("t", idA, 3)
	d := newDesk(t, w)
	d.fresh("t", 0, []byte("held"))
	f := &task{owner: d.s.owners[0], reappend: true, buffers: buffers{items: d.s.topic("t").destinations[0].queue.popRecords(1)}}
	d.s.finishTask(&result{task: d.s.started(f, d.now), rest: f.items}, d.now)
	if f = d.s.retry(d.now); f == nil || f.again || d.s.load.records != 0 || d.s.load.bytes != 0 {
		t.Errorf("%+v with %d records and %d bytes in memory", f, d.s.load.records, d.s.load.bytes)
	}
}
