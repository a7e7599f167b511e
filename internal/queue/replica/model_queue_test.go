//go:build !race

package replica

import (
	"fmt"
	"slices"
	"testing"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/queue/lease"
	"github.com/narad-mq/narad/internal/testing/testutil"
)

// The other half of the protocol: who serves consumers, and from which queue (RS-8, RS-9). The log is
// left out, and any node may lead, so all states are gone through. Leases, counts, positions and cursors
// go in one request and are one thing here: a queue is current until a lease or an ack changes another.
// Leader.Leads and left.at decide.
//
// Time is an order: a node knows that it is out of touch before it is taken for silent. A takeover from
// one that still hears the Raft leader is not in it; what that may cost, RS-10 says.

// handed is a queue on its way to a successor, or on its disk.
type handed struct {
	epoch   uint8 // by which it is to lead; 0 = there is none
	current bool
	passed  bool // somebody has served since it was sent
}

func (h *handed) pass() { h.current, h.passed = false, h.epoch != 0 }

// server is a node as consumers meet it.
type server struct {
	epoch, heard uint8 // as in member
	silent       bool  // it and the Raft leader do not hear each other
	current      bool  // it leads by its record, and has the current queue
	frozen       bool  // it waits for what becomes of its hand-over, and acks wait with it
	undecided    bool
	stored       handed
}

// service is one state of everything.
type service struct {
	servers  [nodes]server
	leaders  [epochsMax]uint8 // by epoch
	newest   uint8
	proposed uint8  // 1 + the successor in a change that may still be applied
	late     handed // a request that the network keeps
	lateTo   uint8
	excused  bool // something failed since the last lease or ack: messages may be delivered again
}

// key is the same for states that differ only in the names of nodes, or in what can no longer matter.
func (s *service) key() (key [nodes]uint32) {
	for i := range uint8(nodes) {
		n, late, k := &s.servers[i], handed{}, uint32(1)
		if s.lateTo == i && s.late.epoch > n.epoch {
			late = s.late
		}
		add := func(bit bool) {
			if k <<= 1; bit {
				k++
			}
		}
		for _, leader := range s.leaders[n.epoch : s.newest+1] {
			add(leader == i)
		}
		for _, bit := range [...]bool{
			n.silent, n.current, n.frozen, n.undecided, n.stored.current, n.stored.passed, late.current, late.passed, s.proposed == 1+i, s.excused,
		} {
			add(bit)
		}
		for _, epoch := range [...]uint8{n.epoch, n.heard, n.stored.epoch, late.epoch} {
			k = k*epochsMax + uint32(epoch)
		}
		key[i] = k
	}
	slices.Sort(key[:])
	return key
}

// lapse is a rule that is left out.
type lapse string

const (
	servesRestarted lapse = "RS3a who starts again serves at once"
	servesSilent    lapse = "RS8 who hears nothing serves"
	oldWord         lapse = "RS8 old word from the Raft leader counts"
	hasty           lapse = "RS8 a takeover does not wait for silence"
	servesFrozen    lapse = "RS9 who hands over serves meanwhile"
	recordFirst     lapse = "RS9 the record changes before the queue is there"
	unsynced        lapse = "RS9 the queue is not on the disk"
	goesOnUnheard   lapse = "RS9 who got no answer from the successor goes on"
	goesOnByTimer   lapse = "RS9 who does not hear the outcome goes on"
	acksThatWaited  lapse = "RS9 acks that waited are taken whatever the outcome"
	anyQueue        lapse = "RS9 a queue is taken up at any epoch"
	takenTwice      lapse = "RS9 a queue is taken up twice"
	lateQueue       lapse = "RS9 a late queue replaces a newer one"
	successorAlone  lapse = "RS9 who hears nothing is handed a queue"
)

// queueSearch goes through the states of a service, the nearest first.
type queueSearch struct {
	found
	without lapse
	epochs  uint8
	seen    map[[nodes]uint32]struct{} // by key
	all     []reached
	at      int // the one whose steps are made

	leader Leader // stands for each in turn
	silent bool   // is it
}

// reached is a state, and the step that led there first.
type reached struct {
	service
	from int
	who  uint8
	tale string
}

func searchQueues(without lapse, epochs uint8) found {
	q := &queueSearch{without: without, epochs: epochs, seen: map[[nodes]uint32]struct{}{}}
	q.leader.lead.Self = diskOf("a")
	q.leader.n = &Node{opts: Options{
		Metadata: &pair{view: &model.TopicView{Owners: []string{"a"}}},
		InTouch:  func() bool { return !q.silent || without == servesSilent },
	}}
	q.emit(service{newest: 1, servers: [nodes]server{{epoch: 1, current: true}, {epoch: 1}, {epoch: 1}}}, 0, "leads", "")
	for ; q.at < len(q.all) && q.bad == ""; q.at++ {
		s := q.all[q.at].service
		for i := range uint8(nodes) {
			q.hear(s, i)
			q.restart(s, i)
			if s.leads(i) {
				q.lead(s, i)
			}
		}
		if t := s; q.store(&t, s.lateTo, s.late) {
			q.emit(t, s.lateTo, "stores a late queue", "")
		}
		q.change(s)
	}
	q.states = len(q.all)
	return q.found
}

func (q *queueSearch) emit(s service, who uint8, tale, bad string) {
	q.steps++
	r := reached{s, q.at, who, tale}
	if bad != "" && q.bad == "" {
		for on := r; on != q.all[0]; on = q.all[on.from] {
			q.path = slices.Insert(q.path, 0, fmt.Sprint(names[on.who], " ", on.tale))
		}
		q.bad, q.deepest = bad, len(q.path)
	}
	key := s.key()
	if _, ok := q.seen[key]; !ok {
		q.seen[key], q.all = struct{}{}, append(q.all, r)
	}
}

// leads reports whether a node does by the record that it knows.
func (s *service) leads(i uint8) bool { return s.leaders[s.servers[i].epoch] == i }

// lead is what a leader may do.
func (q *queueSearch) lead(s service, i uint8) {
	n := &s.servers[i]
	q.silent = n.silent
	q.leader.leadershipCertain.Store(!n.undecided)
	if q.leader.Leads() && (!n.frozen || q.without == servesFrozen) {
		q.serve(s, i)
	}
	switch {
	case n.frozen:
		n.frozen, n.undecided = false, q.without != goesOnByTimer
		q.emit(s, i, "waits no longer", "")
		if q.without == acksThatWaited {
			q.serve(s, i)
		}
	case !n.undecided && n.epoch < q.epochs:
		q.handOver(s, i, (i+1)%nodes)
		q.handOver(s, i, (i+2)%nodes)
	}
}

// serve has a node hand out a lease or settle one.
func (q *queueSearch) serve(s service, i uint8) {
	bad := ""
	switch {
	case s.leaders[s.newest] != i:
		bad = "a node serves while another leads"
	case !s.servers[i].current && !s.excused:
		bad = "leases or acks are forgotten, and nothing failed"
	}
	for k := range uint8(nodes) {
		s.servers[k].current = k == i
		s.servers[k].stored.pass()
	}
	s.late.pass()
	s.excused = false
	q.emit(s, i, "serves", bad)
}

func (q *queueSearch) handOver(s service, i, to uint8) {
	n := &s.servers[i]
	queue := handed{epoch: n.epoch + 1, current: n.current}
	t := s
	t.late, t.lateTo, t.servers[i].undecided = queue, to, q.without != goesOnUnheard
	q.emit(t, i, "sends its queue, and gets no answer", "")
	if q.without == recordFirst {
		s.late, s.lateTo = queue, to
	} else if !q.store(&s, to, queue) {
		return
	}
	if n.frozen = true; n.epoch == s.newest {
		s.proposed = 1 + to
	}
	q.emit(s, to, "is handed the queue, and proposed", "")
}

// store has a successor keep a queue; false if it refuses.
func (q *queueSearch) store(s *service, i uint8, queue handed) bool {
	n := &s.servers[i]
	if queue.epoch <= n.epoch || s.leads(i) || queue.epoch <= n.heard && q.without != lateQueue || n.silent && q.without != successorAlone {
		return false
	}
	n.stored, n.heard = queue, queue.epoch-1
	return true
}

// hear has a node see newer records, lose touch, and find it again.
func (q *queueSearch) hear(s service, i uint8) {
	n := &s.servers[i]
	for e := n.epoch + 1; e <= s.newest; e++ {
		t := s
		bad := q.see(&t, i, e, s.leads(i))
		q.emit(t, i, "sees a newer record", bad)
	}
	if n.silent = !n.silent; n.silent {
		q.emit(s, i, "falls silent", "")
	} else if n.epoch == s.newest || q.without == oldWord {
		q.emit(s, i, "is in touch again", "")
	}
}

// see has a node see the record of an epoch, and open the partition if it leads and has it not open.
func (q *queueSearch) see(s *service, i, epoch uint8, open bool) (bad string) {
	n := &s.servers[i]
	n.epoch, n.frozen, n.undecided = epoch, false, false
	if n.heard <= epoch {
		n.heard = 0
	}
	n.current = n.current && open && s.leads(i)
	if open || !s.leads(i) || n.stored.epoch == 0 {
		return ""
	}
	file := transferState{Epoch: uint64(n.stored.epoch), Queue: &lease.State{}}
	if file.at(uint64(epoch)) != nil || q.without == anyQueue {
		if n.current = n.stored.current; n.stored.passed && epoch == s.newest {
			bad = "a queue is taken up that was changed since"
		}
	}
	if q.without != takenTwice {
		n.stored = handed{}
	}
	return bad
}

// restart costs a leader its queue, and nobody what is on the disk.
func (q *queueSearch) restart(s service, i uint8) {
	n := &s.servers[i]
	s.excused = s.excused || n.current
	if q.without == unsynced {
		n.stored = handed{}
	}
	bad := q.see(&s, i, s.newest, false)
	n.undecided = s.leads(i) && q.without != servesRestarted
	q.emit(s, i, "starts again", bad)
}

// change has the record change: by a hand-over, a takeover, or in something else than its leader.
func (q *queueSearch) change(s service) {
	if s.newest == q.epochs {
		return
	}
	leader := s.leaders[s.newest]
	apply := func(to uint8, excuses bool, tale string) {
		t := s
		t.newest++
		t.leaders[t.newest], t.proposed, t.excused = to, 0, s.excused || excuses
		q.emit(t, to, tale, "")
	}
	if s.proposed != 0 {
		apply(s.proposed-1, false, "leads by the hand-over")
	}
	// A successor that misses the epoch of its queue cannot tell whether the hand-over failed (RS-9).
	apply(leader, s.servers[leader].stored.epoch == s.newest, "leads by a newer record")
	if s.servers[leader].silent || q.without == hasty {
		apply((leader+1)%nodes, true, "takes over")
		apply((leader+2)%nodes, true, "takes over")
	}
}

func TestRS8AndRS9HoldInEveryState(t *testing.T) {
	epochs := uint8(3)
	if testutil.LongRun() {
		epochs = 4
	}
	f := searchQueues("", epochs)
	t.Logf("%d states, %d steps", f.states, f.steps)
	if f.bad != "" || f.states < 1e4 {
		t.Error(f)
	}
}

func TestRS8AndRS9AreNeededInEachPart(t *testing.T) {
	for _, without := range []lapse{
		servesRestarted, servesSilent, oldWord, hasty, servesFrozen, recordFirst, unsynced,
		goesOnUnheard, goesOnByTimer, acksThatWaited, anyQueue, takenTwice, lateQueue, successorAlone,
	} {
		t.Run(string(without), func(t *testing.T) {
			epochs := uint8(3)
			if without == successorAlone { // it takes two takeovers before the hand-over
				testutil.Long(t)
				epochs++
			}
			f := searchQueues(without, epochs)
			if t.Log(f); f.bad == "" {
				t.Error("nothing is seen to go wrong")
			}
		})
	}
}
