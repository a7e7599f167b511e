//go:build !race

package replica

import (
	"slices"
	"testing"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/replicaset"
)

// decisions are those of rules.go, for a test to put wrong ones in their place.
type decisions struct {
	commitTo func(*replicaset.Lead) int64
	next     func(*replicaset.Lead, []model.Volume) (model.ReplicaSet, bool)
	takeOver func(model.ReplicaSet, int, func(model.Volume) bool) (model.ReplicaSet, bool)
	ledBy    func(*model.ReplicaSet, model.Volume) bool
}

func shipped() decisions {
	return decisions{commitTo: (*replicaset.Lead).CommitTo, next: (*replicaset.Lead).Next, takeOver: replicaset.FailOver, ledBy: (*model.ReplicaSet).LedBy}
}

// commitWith makes a leader commit by what it takes for true.
func (d *decisions) commitWith(change func(l *replicaset.Lead, s *model.ReplicaSet)) {
	d.commitTo = func(l *replicaset.Lead) int64 {
		other, set := *l, *l.Set
		other.Set = &set
		change(&other, &set)
		return other.CommitTo()
	}
}

// mistakes are what rules.go has no say in, done wrong.
type mistakes struct {
	anyEpoch    bool // a proposal is applied whatever the epoch is
	oldAnswers  bool // what was confirmed to an earlier stint counts
	jumps       bool // a stint goes on over epochs that it did not see
	oldLeaders  bool // a copy does what a leader of an older epoch says
	staleStart  bool // a node that starts believes its old metadata
	hosts       bool // a blank volume passes for the one before it
	oldSegment  bool // a stint goes on in the segment before it
	neverCut    bool // a copy keeps what its leader does not have
	unordered   bool // a copy makes a cut that a later request has overtaken
	anyPlace    bool // a copy does what a request says wherever it stands
	marksAnyhow bool // a copy that stands elsewhere takes the high watermark
	eager       bool // a commit begins before the one before it is committed
	resumes     bool // who proposed a hand-over goes on by itself

	countsUnsynced     bool // a leader commits records whose fsync is running
	keepsConfirmations bool // confirmations of records whose fsync failed still count
	reusesSegment      bool // a leader goes on in the segment whose fsync failed
	lateAppends        bool // a copy takes records that a later request has overtaken
	looksUpAtOnce      bool // a lookup does not wait until the followers have dropped those records
}

// nextWith makes a leader want changes by what it takes for true.
func (d *decisions) nextWith(change func(l *replicaset.Lead)) {
	d.next = func(l *replicaset.Lead, known []model.Volume) (model.ReplicaSet, bool) {
		other := *l
		change(&other)
		return other.Next(known)
	}
}

func TestRS1ToRS9AreEachNeeded(t *testing.T) {
	three := setup{inSync: "abc", wish: "abc", mins: []int{2}, records: 3}
	two := setup{inSync: "ab", wish: "abc", mins: []int{2}, records: 1}
	one := setup{inSync: "ab", wish: "ab", mins: []int{1}, records: 3}
	move := setup{inSync: "a", wish: "b", mins: []int{1}, records: 2, crashes: 1}
	crash, late, wipe, lowered, more := three, one, three, three, two
	crash.crashes, late.late, wipe.wipes, lowered.mins, more.records = 1, 1, 1, []int{1, 2}, 2
	failing := setup{inSync: "ab", wish: "ab", mins: []int{1}, records: 3, failedSyncs: 1}
	failingLate := failing
	failingLate.late = 1
	for _, c := range []struct {
		name string
		setup
		wrong func(*machine)
	}{
		{"RS1 late proposals change the record", three, func(m *machine) { m.anyEpoch = true }},
		{"RS2 enough copies commit, not all in sync", three, func(m *machine) {
			m.commitWith(func(l *replicaset.Lead, s *model.ReplicaSet) {
				s.InSync = slices.DeleteFunc(slices.Clone(s.InSync), func(v model.Volume) bool { return v != l.Self && l.Confirmed(v) < l.End })
			})
		}},
		{"RS2 confirmations outlive a stint", more, func(m *machine) { m.oldAnswers = true }},
		{"RS2 a stint outlives another leader", two, func(m *machine) { m.jumps = true }},
		{"RS2 a leader does not wait for its own fsync", failing, func(m *machine) { m.countsUnsynced = true }},
		{"RS2b confirmations outlive a failed fsync", failing, func(m *machine) { m.keepsConfirmations = true }},
		{"RS2b a segment outlives a failed fsync", failing, func(m *machine) { m.reusesSegment = true }},
		{"RS2b a lookup does not wait for the followers", failing, func(m *machine) { m.looksUpAtOnce = true }},
		{"RS2b retracted records arrive late", failingLate, func(m *machine) { m.lateAppends = true }},
		{"RS2a who is taken in is not waited for", move, func(m *machine) {
			m.commitWith(func(l *replicaset.Lead, _ *model.ReplicaSet) { l.Pending = nil })
		}},
		{"RS2a taken in without what the leader began with", more, func(m *machine) { m.nextWith(func(l *replicaset.Lead) { l.Began = 0 }) }},
		{"RS2a taken in without what is committed", move, func(m *machine) { m.nextWith(func(l *replicaset.Lead) { l.Committed = 0 }) }},
		{"RS2a who is proposed counts towards the minimum", two, func(m *machine) {
			m.commitWith(func(l *replicaset.Lead, s *model.ReplicaSet) {
				*s = s.WithInSync(slices.Concat(s.InSync, l.Pending), l.MinInSync)
			})
		}},
		{"RS3 old leaders are heard", three, func(m *machine) { m.oldLeaders = true }},
		{"RS3a metadata is old after a restart", crash, func(m *machine) { m.staleStart = true }},
		{"RS3a proposals outlive a restart", move, func(m *machine) {
			m.commitWith(func(l *replicaset.Lead, _ *model.ReplicaSet) { l.Undecided = false })
		}},
		{"RS3b sets name hosts", wipe, func(m *machine) {
			m.hosts = true
			m.ledBy = func(s *model.ReplicaSet, v model.Volume) bool { return s.Leader == v.Node }
		}},
		{"RS4 leaders go on in old segments", one, func(m *machine) { m.oldSegment = true }},
		{"RS4 copies are not cut", three, func(m *machine) { m.neverCut = true }},
		{"RS4 requests fit everywhere", late, func(m *machine) { m.anyPlace = true }},
		{"RS4d a cut comes after what it cuts was fetched", late, func(m *machine) { m.unordered = true }},
		{"RS4 high watermarks fit everywhere", late, func(m *machine) { m.marksAnyhow = true }},
		{"RS4 a commit does not wait for the one before", crash, func(m *machine) { m.eager = true }},
		{"RS5 the silent stay", three, func(m *machine) {
			m.nextWith(func(l *replicaset.Lead) { l.TimedOut = func(model.Volume) bool { return false } })
		}},
		{"RS6 too few commit", three, func(m *machine) {
			m.commitWith(func(l *replicaset.Lead, s *model.ReplicaSet) { l.MinInSync, s.Eligible = 0, nil })
		}},
		{"RS7 nobody takes over", three, func(m *machine) {
			m.takeOver = func(s model.ReplicaSet, _ int, _ func(model.Volume) bool) (model.ReplicaSet, bool) { return s, false }
		}},
		{"RS7 any copy takes over", two, func(m *machine) {
			m.takeOver = func(s model.ReplicaSet, least int, answers func(model.Volume) bool) (model.ReplicaSet, bool) {
				s.Eligible = volumesOf(1<<nodes - 1)
				return replicaset.FailOver(s, least, answers)
			}
		}},
		{"RS7a a lowered minimum forgets who may lead", lowered, func(m *machine) {
			m.commitWith(func(_ *replicaset.Lead, s *model.ReplicaSet) { s.Eligible = nil })
		}},
		{"RS7a only who is in sync takes over", three, func(m *machine) {
			m.takeOver = func(s model.ReplicaSet, least int, answers func(model.Volume) bool) (model.ReplicaSet, bool) {
				return replicaset.FailOver(s, least, func(v model.Volume) bool { return answers(v) && slices.Contains(s.InSync, v) })
			}
		}},
		{"RS9 who handed over goes on by itself", three, func(m *machine) { m.resumes = true }},
	} {
		t.Run(c.name, func(t *testing.T) {
			m := newMachine(c.setup)
			c.wrong(m)
			f := m.walk(4e5)
			if f.bad == "" {
				f = m.breadth(5e5)
			}
			t.Logf("after %d states and %d steps: %s", f.states, f.steps, f.bad)
			if f.bad == "" {
				t.Error("nothing is seen to go wrong")
			}
		})
	}
}
