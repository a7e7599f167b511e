package replica

import (
	"errors"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/catalog"
	"github.com/narad-mq/narad/internal/cluster/peer"
	"github.com/narad-mq/narad/internal/queue/lease"
	"github.com/narad-mq/narad/internal/storage/commitlog"
	"github.com/narad-mq/narad/internal/storage/disk"
	"github.com/narad-mq/narad/internal/testing/disktest"
)

// A partition is closed while a copy is being taken in, and opened again: what was proposed may
// still be applied, so nothing is committed without that copy, nor served.
func TestRS3aProposalOutlivesItsLeader(t *testing.T) {
	inBubble(t, []string{"a", "b"}, []string{"a"}, func(p *pair) {
		hold := make(chan struct{})
		p.hold = hold
		b := p.join("b", disktest.NewSim(2), 0)
		p.lead()
		pass(time.Second)
		p.leader.End(model.ErrLogClosed)
		p.must(p.log.Close())
		p.open(0)
		p.leave("b")
		p.lead()
		if p.leader.Leads() {
			t.Error("leases are handed out while it is open who leads")
		}
		done := make(chan struct{})
		go func() { defer close(done); p.commit(1) }()
		pass(time.Second)
		if p.log.HighWatermark() > 0 {
			t.Error("committed without the copy that is being taken in")
		}
		close(hold)
		<-done
		if s := p.set(); slices.Contains(s.InSync, diskOf("b")) && b.log.End() < p.log.HighWatermark() {
			t.Errorf("%+v, and the copy of b lacks what is committed", s)
		}
		pass(time.Second)
		if !p.leader.Leads() {
			t.Error("it does not lead once that is decided")
		}
	})
}

// The record changes while the successor stores the queue: the hand-over does not undo that.
func TestRS9HandOverYieldsToANewerRecord(t *testing.T) {
	inBubble(t, []string{"a", "b", "c"}, []string{"a", "b", "c"}, func(p *pair) {
		far := disktest.NewSim(2)
		p.join("b", far, 0)
		p.join("c", disktest.NewSim(3), 0)
		p.lead()
		p.commit(1)
		changed := false
		p.hear = func(_ string, s *peer.AppendRequest) error {
			if !changed && slices.ContainsFunc(s.Files, func(f peer.Sidecar) bool { return f.Name == handOverFile }) {
				changed = true
				set := p.set()
				set.Replicas = []string{"a", "b"}
				p.must(p.ChangeReplicas(t.Context(), []catalog.ReplicaChange{{Epoch: set.Epoch, Set: set}}))
				p.leader.Update()
				pass(time.Second)
			}
			return nil
		}
		if moved, err := p.leader.TransferLeadership("b", &lease.State{}, false); moved || !errors.Is(err, model.ErrConflict) {
			t.Errorf("moved: %v, %v", moved, err)
		}
		pass(5 * time.Second)
		set := p.set()
		if set.Leader != "a" || len(set.Replicas) != 2 || len(set.InSync) != 2 {
			t.Errorf("%+v", set)
		}
		if queue, _, _ := TransferredQueue(far, partDir, set.Epoch+1); queue != nil {
			t.Error("b would take up an old queue")
		}
	})
}

// The successor has stored the queue, and the answer got lost: the old leader goes on, and that
// queue is never taken up.
func TestRS9QueueOfALostHandOverIsOutdated(t *testing.T) {
	inBubble(t, []string{"a", "b"}, []string{"a", "b"}, func(p *pair) {
		far := disktest.NewSim(2)
		b := p.join("b", far, 0)
		p.lead()
		p.commit(1)
		p.hear = func(_ string, s *peer.AppendRequest) error {
			if !slices.ContainsFunc(s.Files, func(f peer.Sidecar) bool { return f.Name == handOverFile }) {
				return nil
			}
			b.Take(s)
			return errors.New("lost")
		}
		if moved, err := p.leader.TransferLeadership("b", &lease.State{}, false); moved || err == nil {
			t.Errorf("moved: %v, %v", moved, err)
		}
		pass(time.Second)
		if queue, _, _ := TransferredQueue(far, partDir, p.set().Epoch+1); queue != nil {
			t.Error("b takes up the old queue when it takes over next")
		}
	})
}

// A copy counts as in sync only with the positions and cursors that lie beside the log, whether or
// not anybody acks, and also when they could not be listed at first.
func TestRS10NewCopyHasWhatLiesBesideTheLog(t *testing.T) {
	for _, failing := range []bool{false, true} {
		inBubble(t, []string{"a", "b"}, []string{"a"}, func(p *pair) {
			far := disktest.NewSim(2)
			p.lead()
			p.commit(1)
			p.leader.End(model.ErrLogClosed)
			for _, name := range []string{"consumer.position", "fanout-child.offset"} {
				p.must(disk.WriteFileAtomic(p.sim, partDir+"/"+name, []byte("all of it")))
			}
			if failing {
				p.sim.Fail(disktest.Rule{Op: disktest.OpList, N: 1, Err: syscall.EMFILE})
			}
			p.join("b", far, 0)
			p.lead()
			pass(5 * time.Second)
			if s := p.set(); len(s.InSync) != 2 {
				t.Fatalf("%+v", s)
			}
			for _, name := range []string{"consumer.position", "fanout-child.offset"} {
				if b, err := disk.ReadFile(far, partDir+"/"+name, 100); string(b) != "all of it" {
					t.Errorf("listing fails: %v; the copy has %q in %s: %v", failing, b, name, err)
				}
			}
		})
	}
}

// A copy comes back however many segments its leader began meanwhile.
func TestRS5CopyThatWasAwayForManySegments(t *testing.T) {
	inBubble(t, []string{"a", "b"}, []string{"a", "b"}, func(p *pair) {
		p.open(100)
		b := p.join("b", disktest.NewSim(2), 100)
		p.lead()
		for range 5 {
			p.commit(1)
		}
		p.leave("b")
		for range 5 * segmentsMax {
			p.commit(1)
		}
		p.mu.Lock()
		p.copies["b"] = b
		p.mu.Unlock()
		pass(10 * time.Second)
		if s := p.set(); b.log.End() != p.log.End() || len(s.InSync) != 2 {
			t.Errorf("the copy ends at %d, its leader at %d; %+v", b.log.End(), p.log.End(), s)
		}
	})
}

// Whatever keeps a copy from going on, its leader does not ask without a pause, and the copy comes
// back once it can.
func TestCopiesThatStandStillAreLeftAlone(t *testing.T) {
	t.Run("poisoned, and behind what its leader has", func(t *testing.T) {
		inBubble(t, []string{"a", "b"}, []string{"a", "b"}, func(p *pair) {
			p.open(100)
			far := disktest.NewSim(2)
			b := p.join("b", far, 100)
			p.lead()
			p.commit(1)
			far.Fail(disktest.Rule{Op: disktest.OpSync, Path: "*.log", N: 1})
			for range 5 {
				p.commit(1)
			}
			p.must(p.log.DropBefore(p.log.End() - 1))
			p.leader.Trimmed()
			p.comesBack(b)
		})
	})
	t.Run("a frame of it reaches past where its leader's log begins", func(t *testing.T) {
		inBubble(t, []string{"a", "b"}, []string{"a"}, func(p *pair) {
			far := disktest.NewSim(2)
			old, err := commitlog.Open(logOn(far, 0))
			p.must(err)
			for _, n := range []int{2, 10} { // b led, and died with the second under way
				_, err = old.Append(make([]commitlog.Record, n))
				p.must(err)
			}
			b := p.join("b", far, 0)
			p.lead()
			p.commit(2)
			p.commit(3)
			p.leader.End(model.ErrLogClosed)
			p.lead()
			p.commit(10)
			p.must(p.log.DropBefore(5))
			p.comesBack(b)
		})
	})
}

func (p *pair) comesBack(b *Follower) {
	p.t.Helper()
	pass(30 * time.Second)
	if b.log.End() != p.log.End() || len(p.set().InSync) != 2 {
		p.t.Errorf("the copy ends at %d, its leader at %d; %+v", b.log.End(), p.log.End(), p.set())
	}
	if p.calls > 500 {
		p.t.Errorf("%d requests in half a minute", p.calls)
	}
}

// A leader whose disk lost records makes a new copy of those that another lends. If none does, it has the
// next copy lead before it makes one.
func TestDamagedLeaderBorrowsOrGivesWay(t *testing.T) {
	damagedLeader(t, true)
	damagedLeader(t, false)
}

func damagedLeader(t *testing.T, lends bool) {
	inBubble(t, []string{"a", "b", "c"}, []string{"a", "b"}, func(p *pair) {
		other := disktest.NewSim(2)
		p.join("b", other, 0)
		p.lead()
		p.commit(1)
		p.commit(1)
		p.commit(1)
		p.leader.End(model.ErrLogClosed)
		p.must(p.log.Close())
		infos, err := p.sim.List(partDir)
		p.must(err)
		for _, i := range infos {
			if strings.HasSuffix(i.Name, ".log") {
				p.must(p.sim.Corrupt(partDir+"/"+i.Name, func(b []byte) []byte { b[len(b)/2] ^= 1; return b }))
			}
		}
		if !lends {
			other.Fail(disktest.Rule{Op: disktest.OpRead, Path: "*.log", Err: syscall.EMFILE})
		}
		p.open(0)
		c := p.join("c", disktest.NewSim(3), 0)
		p.lead()
		pass(time.Second)
		_, err = c.log.Read(1)
		if lends && (len(p.handed) > 0 || err != nil) || !lends && !slices.Equal(p.handed, []string{"b"}) {
			t.Errorf("lends %v: handed to %v; the new copy ends at %d, %v", lends, p.handed, c.log.End(), err)
		}
	})
}

// One partition whose old segments hang keeps no other from being copied to the same node. Of one segment
// the frames are read first, of two a header.
func TestHungReadHoldsUpNoOtherCopy(t *testing.T) {
	hungRead(t, 1)
	hungRead(t, 2)
}

func hungRead(t *testing.T, segments int) {
	inBubble(t, []string{"a", "b"}, []string{"a"}, func(p *pair) {
		for range segments { // each stint begins a segment
			p.lead()
			p.commit(1)
			p.leader.End(model.ErrLogClosed)
			synctest.Wait() // for its last request
			p.must(p.log.Close())
			p.open(0)
		}
		hang := make(chan struct{})
		p.sim.Fail(disktest.Rule{Op: disktest.OpRead, Path: "*.log", Hang: hang})
		p.join("b", disktest.NewSim(2), 0)
		p.lead()
		first := p.leader
		pass(time.Second / 2)
		other, err := commitlog.Open(logOn(disktest.NewSim(3), 0))
		p.must(err)
		_, err = other.Append(make([]commitlog.Record, 1))
		p.must(err)
		p.log = other
		b := p.join("b", disktest.NewSim(4), 0)
		p.lead()
		pass(5 * time.Second)
		if b.log.End() != 1 {
			t.Errorf("%d segments: the other partition has no copy", segments)
		}
		first.End(model.ErrLogClosed)
		close(hang)
		synctest.Wait()
	})
}

// The lead is to go to a copy that has everything, while another one keeps the last commit open: that
// is waited for without asking.
func TestRS9HandOverWaitsForACommitAtRest(t *testing.T) {
	inBubble(t, []string{"a", "b", "c"}, []string{"a", "b", "c"}, func(p *pair) {
		p.join("b", disktest.NewSim(2), 0)
		p.join("c", disktest.NewSim(3), 0)
		p.lead()
		p.commit(1)
		p.leave("c")
		go p.commit(1)
		pass(time.Second)
		calls := p.calls
		if moved, err := p.leader.TransferLeadership("b", &lease.State{}, false); !moved {
			t.Error(err)
		}
		if n := p.calls - calls; n > 20 {
			t.Errorf("%d requests", n)
		}
	})
}

// Two new copies of 4 MiB each share the node's 1 MiB a second.
func TestRS12CatchingUpKeepsToItsRate(t *testing.T) {
	inBubble(t, []string{"a", "b", "c"}, []string{"a"}, func(p *pair) {
		p.node.opts.CatchUpRate = 1 << 20
		p.lead()
		for range 40 {
			p.commit(1000)
		}
		p.join("b", disktest.NewSim(2), 0)
		p.join("c", disktest.NewSim(3), 0)
		if pass(5 * time.Second); len(p.set().InSync) != 1 {
			p.t.Errorf("in sync after 5 s: %v", p.set().InSync)
		}
		if pass(6 * time.Second); len(p.set().InSync) != 3 {
			p.t.Errorf("in sync after 11 s: %v", p.set().InSync)
		}
	})
}

// Consumers ack and nobody produces, so the copy's end stands and there is always news for it.
func TestRS5CopyThatAnswersEachStepStaysInSync(t *testing.T) {
	inBubble(t, []string{"a", "b"}, []string{"a", "b"}, func(p *pair) {
		p.view.MinInSync = 2
		p.join("b", disktest.NewSim(2), 0)
		p.lead()
		p.commit(1)
		pass(5 * time.Second)
		p.mu.Lock()
		p.hear = func(string, *peer.AppendRequest) error {
			<-time.After(sidecarInterval + followerTimeout/10)
			return nil
		}
		p.mu.Unlock()
		for range 200 {
			p.leader.SidecarChanged()
			if pass(100 * time.Millisecond); p.leader.CheckMinInSync() != nil {
				t.Error(p.leader.CheckMinInSync())
				return
			}
		}
	})
}
