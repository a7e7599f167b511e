package controller

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/catalog"
)

// copied makes a topic whose partitions all have the same set; its replicas and min_in_sync are
// those of the set.
func (r *rig) copied(name string, partitions, minInSync int, set model.ReplicaSet) {
	r.t.Helper()
	topic := topicOf(name, partitions)
	create := catalog.CreateTopic{Topic: topic}
	change := catalog.ChangeReplicas{}
	for p := range partitions {
		create.Owners = append(create.Owners, set.Leader)
		change.Changes = append(change.Changes, catalog.ReplicaChange{Topic: name, ID: topic.ID, Partition: p, Set: set})
	}
	r.propose(create, catalog.AlterReplicas{Name: name, ID: topic.ID, Replicas: len(set.Replicas), MinInSync: minInSync}, change)
}

func (r *rig) view(topic string) *model.TopicView {
	r.t.Helper()
	v, ok := r.leader().store.Topic(topic)
	if !ok {
		r.t.Fatalf("no topic %q", topic)
	}
	return v
}

func (r *rig) set(topic string, p int) *model.ReplicaSet {
	r.t.Helper()
	return r.view(topic).SetOf(p)
}

func volumes(ids ...string) (out []model.Volume) {
	for _, id := range ids {
		out = append(out, model.Volume{Node: id})
	}
	return out
}

func failovers(n *rigNode) float64 { return testutil.ToFloat64(n.duties.metrics.failovers) }

// ofThree is a rig of three nodes whose leader plans nothing, as long as a member does not apply
// its entries, and the ids of the two that follow.
func ofThree(t *testing.T) (r *rig, leader *rigNode, a, b string) {
	t.Helper()
	r = newRig(t, 3, 3)
	leader = r.leader()
	r.beat(r.ids()...)
	leader.seam.set(func(s *seam) { s.applies = errors.New("a member of an older release") })
	others := r.others(leader)
	return r, leader, others[0].id, others[1].id
}

// After 3 s of silence, and not before, the first of the wish that answers leads all that the
// silent one led, and the silent one is out of the set. What has one copy waits.
func TestRS7SilentLeaderIsReplaced(t *testing.T) {
	t.Parallel()
	r, leader, quiet, next := ofThree(t)
	r.copied("t", 5, 0, model.ReplicaSet{Leader: quiet, Replicas: []string{quiet, next, leader.id}, InSync: volumes(leader.id, quiet, next)})
	r.propose(catalog.CreateTopic{Topic: topicOf("single", 3), Owners: []string{quiet, quiet, quiet}})
	r.govern()
	r.pass(5 * time.Second)
	r.hush(quiet)
	r.pass(2750 * time.Millisecond)
	if got := r.set("t", 0).Leader; got != quiet {
		t.Fatalf("%s leads after 2.75 s", got)
	}
	r.pass(500 * time.Millisecond)
	for p := range 5 {
		want := &model.ReplicaSet{Epoch: 2, Leader: next, Replicas: []string{quiet, next, leader.id}, InSync: volumes(leader.id, next)}
		if got := r.set("t", p); !reflect.DeepEqual(got, want) {
			t.Errorf("partition %d: %+v, want %+v", p, got, want)
		}
	}
	if got := r.owners("single"); got[0] != quiet {
		t.Errorf("the only copy is on %s, and %s leads", quiet, got[0])
	}
	if got := failovers(leader); got != 5 {
		t.Errorf("narad_failovers_total is %v", got)
	}
	r.pass(5 * time.Second)
	m := leader.duties.metrics
	if a, b, c := testutil.ToFloat64(m.leaderless), testutil.ToFloat64(m.underReplicated), testutil.ToFloat64(m.moving); a != 3 || b != 5 || c != 5 {
		t.Errorf("%v partitions without leader, %v with too few copies, %v on their way; want 3, 5, 5", a, b, c)
	}
	r.wantLines(1, fmt.Sprintf("member is unreachable; its partitions failed over\" member=%s partitions=5", quiet))
	r.wantLines(1, "member is unreachable")
}

// A leader of the metadata that has led for less than 3 s replaces nobody, whatever it never heard.
func TestRS7SilenceBeginsWithTheTerm(t *testing.T) {
	t.Parallel()
	r, leader, quiet, next := ofThree(t)
	r.copied("t", 1, 0, model.ReplicaSet{Leader: quiet, Replicas: []string{quiet, next, leader.id}, InSync: volumes(quiet, next, leader.id)})
	r.hush(quiet)
	r.clk.Advance(time.Hour)
	r.govern()
	r.pass(2750 * time.Millisecond)
	if got := r.set("t", 0).Leader; got != quiet {
		t.Fatalf("%s leads after 2.75 s of the term", got)
	}
	r.pass(500 * time.Millisecond)
	if got := r.set("t", 0).Leader; got != next {
		t.Errorf("%s leads, want %s", got, next)
	}
}

// The election counts as silence of who led before, as far as that one cannot be serving any more (RS-8).
func TestRS7SilenceOfTheFormerLeaderBeganBeforeTheTerm(t *testing.T) {
	t.Parallel()
	for unheard, after := range map[time.Duration]time.Duration{1250 * time.Millisecond: 1750 * time.Millisecond, time.Hour: time.Second} {
		r, leader, quiet, next := ofThree(t)
		r.copied("t", 1, 0, model.ReplicaSet{Leader: quiet, Replicas: []string{quiet, next, leader.id}, InSync: volumes(quiet, next, leader.id)})
		leader.seam.set(func(s *seam) {
			s.quiet[quiet], s.former, s.unheard, s.unheardByAll = time.Time{}, quiet, unheard, time.Second
		})
		r.govern()
		r.pass(after - watchEvery)
		if got := r.set("t", 0).Leader; got != quiet {
			t.Fatalf("unheard for %v: %s leads before %v of the term", unheard, got, after)
		}
		r.pass(watchEvery)
		if got := r.set("t", 0).Leader; got != next {
			t.Errorf("unheard for %v: %s leads after %v, want %s", unheard, got, after, next)
		}
	}
}

// A loop that stood still heard nobody meanwhile: that is no silence of theirs.
func TestRS7StalledLoopReplacesNobody(t *testing.T) {
	t.Parallel()
	r, leader, a, b := ofThree(t)
	r.copied("t", 1, 0, model.ReplicaSet{Leader: a, Replicas: []string{a, b, leader.id}, InSync: volumes(a, b, leader.id)})
	r.govern()
	r.pass(5 * time.Second)
	r.hush(a)
	r.clk.Advance(time.Hour)
	r.idle()
	r.wake()
	r.pass(5 * time.Second)
	if got := r.set("t", 0).Leader; got != a {
		t.Errorf("%s leads, want %s", got, a)
	}
}

// Whoever hears from fewer than most voters is cut off itself.
func TestRS7NobodyIsSilentWhileMostVotersAre(t *testing.T) {
	t.Parallel()
	r, leader, a, b := ofThree(t)
	r.copied("t", 1, 0, model.ReplicaSet{Leader: a, Replicas: []string{a, b, leader.id}, InSync: volumes(a, b, leader.id)})
	r.govern()
	r.hush(a, b)
	r.pass(10 * time.Second)
	if got := r.set("t", 0).Leader; got != a {
		t.Errorf("%s leads, want %s", got, a)
	}
}

// A copy whose volume was exchanged is none, though nobody uses the partition and its leader is well.
func TestRS3bExchangedVolumeIsOutOfSync(t *testing.T) {
	t.Parallel()
	r, leader, a, b := ofThree(t)
	r.copied("t", 1, 0, model.ReplicaSet{Leader: leader.id, Replicas: []string{leader.id, a, b}, InSync: volumes(leader.id, a, b)})
	r.govern()
	r.pass(time.Second)
	r.volumes[a] = model.NewID()
	r.beat(a)
	r.pass(watchEvery)
	if got := r.set("t", 0); got.Leader != leader.id || !reflect.DeepEqual(got.InSync, volumes(leader.id, b)) || got.Settled() {
		t.Errorf("%+v", got)
	}
}

// A node that came back with a blank volume leads nothing, however well it answers.
func TestRS7ExchangedVolumeIsReplaced(t *testing.T) {
	t.Parallel()
	r, leader, a, b := ofThree(t)
	r.copied("t", 1, 0, model.ReplicaSet{Leader: a, Replicas: []string{a, b, leader.id}, InSync: volumes(a, b, leader.id)})
	r.govern()
	r.pass(time.Second)
	r.volumes[a] = model.NewID()
	r.beat(a)
	r.pass(watchEvery)
	if got := r.set("t", 0); got.Leader != b || len(got.InSync) != 2 {
		t.Errorf("%+v, want %s to lead two copies", got, b)
	}
}

// A leader that answers and cannot commit gives way after 3 s to one that answers too and may
// lead; that one gets twice the time.
func TestRS7LeaderShortOfCopiesIsReplaced(t *testing.T) {
	t.Parallel()
	r, leader, a, b := ofThree(t)
	r.copied("t", 1, 2, model.ReplicaSet{Leader: a, Replicas: []string{a, b}, InSync: volumes(a), Eligible: volumes(b)})
	r.hush(b)
	r.govern()
	r.pass(10 * time.Second)
	if got := r.set("t", 0).Leader; got != a {
		t.Fatalf("%s leads while nobody else answers", got)
	}
	r.wake()
	for _, step := range []struct {
		after time.Duration
		want  string
	}{{2750 * time.Millisecond, a}, {750 * time.Millisecond, b}, {5500 * time.Millisecond, b}, {time.Second, a}} {
		r.pass(step.after)
		if got := r.set("t", 0).Leader; got != step.want {
			t.Errorf("%s leads after another %s, want %s", got, step.after, step.want)
		}
	}
	if got := failovers(leader); got != 2 {
		t.Errorf("narad_failovers_total is %v", got)
	}
}

// What a look does not get done, the next one does.
func TestRS7TakeoverIsTriedAgain(t *testing.T) {
	t.Parallel()
	r, leader, a, b := ofThree(t)
	r.copied("t", 1, 0, model.ReplicaSet{Leader: a, Replicas: []string{a, b, leader.id}, InSync: volumes(a, b, leader.id)})
	r.govern()
	tries := 0
	leader.seam.set(func(s *seam) {
		s.accept = func(ctx context.Context, c catalog.Command) error {
			if _, ok := c.(catalog.ChangeReplicas); ok {
				if tries++; tries < 3 {
					return model.ErrUnavailable
				}
			}
			return s.Store.Propose(ctx, c)
		}
	})
	r.hush(a)
	r.pass(5 * time.Second)
	if got := r.set("t", 0).Leader; got != b || failovers(leader) != 1 {
		t.Errorf("%s leads, want %s; %v takeovers", got, b, failovers(leader))
	}
}

// While nobody is silent and nothing changes, no look goes over the topics; nor does it while
// one is silent whose partitions were seen to.
func TestRS16QuietLooksReadNoTopic(t *testing.T) {
	t.Parallel()
	r, leader, a, b := ofThree(t)
	r.copied("t", 3, 0, model.ReplicaSet{Leader: a, Replicas: []string{a, b, leader.id}, InSync: volumes(a, b, leader.id)})
	r.govern()
	r.pass(time.Second)
	scans := func() (n int) {
		leader.seam.set(func(s *seam) { n = s.scans })
		return n
	}
	before := scans()
	r.pass(8 * time.Second)
	if got := scans() - before; got != 0 {
		t.Errorf("%d scans of the topics in 8 quiet seconds", got)
	}
	r.hush(a)
	r.pass(12 * time.Second)
	before = scans()
	r.pass(7 * time.Second)
	if got := scans() - before; got != 0 {
		t.Errorf("%d scans of the topics in 7 s after a takeover", got)
	}
}

// A member comes back with a blank volume, and answers Raft before its record says so: it is given
// nothing that its old volume had.
func TestRS3bHeirSaysItselfWhichVolumeItHas(t *testing.T) {
	t.Parallel()
	r, leader, quiet, blank := ofThree(t)
	r.copied("t", 1, 1, model.ReplicaSet{Leader: quiet, Replicas: []string{quiet, blank, leader.id}, InSync: volumes(quiet, blank)})
	r.copied("u", 1, 1, model.ReplicaSet{Leader: quiet, Replicas: []string{quiet, blank, leader.id}, InSync: volumes(quiet, blank, leader.id)})
	for _, m := range leader.store.Members() {
		if m.ID == blank {
			r.exchanged.Store(m.Addr, model.ID{9})
		}
	}
	r.govern()
	r.pass(5 * time.Second)
	r.hush(quiet)
	r.pass(5 * time.Second)
	if got := r.set("t", 0).Leader; got != quiet {
		t.Errorf("%s leads what only the silent member has", got)
	}
	if got := r.set("u", 0).Leader; got != leader.id {
		t.Errorf("%s leads, want %s", got, leader.id)
	}
}

// Every volume that had a partition is gone for good: it begins anew on what its leader has now.
func TestRS3bPartitionOutlivesItsVolumes(t *testing.T) {
	t.Parallel()
	r, _, a, b := ofThree(t)
	r.copied("t", 1, 0, model.ReplicaSet{Leader: a, Replicas: []string{a}, InSync: volumes(a)})
	r.copied("u", 1, 0, model.ReplicaSet{Leader: a, Replicas: []string{a, b}, InSync: volumes(a, b)})
	r.govern()
	r.pass(time.Second)
	r.volumes[a] = model.ID{7}
	r.beat(a)
	r.pass(time.Second)
	want := model.ReplicaSet{Epoch: 2, Recovered: 2, Leader: a, Replicas: []string{a}, InSync: []model.Volume{{Node: a, Instance: model.ID{7}}}}
	if got := r.set("t", 0); !reflect.DeepEqual(*got, want) {
		t.Errorf("%+v, want %+v", got, want)
	}
	if got := r.set("u", 0); got.Leader != b || !reflect.DeepEqual(got.InSync, volumes(b)) {
		t.Errorf("the other copy does not lead: %+v", got)
	}
	r.wantLines(1, "every replica of a partition was lost with its data directory")
}

// A member that is marked dead leads nothing that another may, though it answers Raft.
func TestRS7DeadMemberThatAnswersRaftIsReplaced(t *testing.T) {
	t.Parallel()
	r, leader, a, b := ofThree(t)
	r.copied("t", 1, 0, model.ReplicaSet{Leader: a, Replicas: []string{a, b, leader.id}, InSync: volumes(a, b, leader.id)})
	r.govern()
	r.pass(40*time.Second, b, leader.id)
	r.wantStatus(model.MemberDead, a)
	if got := r.set("t", 0).Leader; got != b {
		t.Errorf("%s leads, want %s", got, b)
	}
}

// The lead does not go around where nobody could do better.
func TestRS7LeadStaysWhereNobodyCouldCommit(t *testing.T) {
	t.Parallel()
	r, leader, a, gone := ofThree(t)
	r.copied("t", 1, 3, model.ReplicaSet{Leader: a, Replicas: []string{a, leader.id, gone}, InSync: volumes(a, leader.id), Eligible: volumes(gone)})
	r.hush(gone)
	r.govern()
	r.pass(2 * time.Minute)
	if s := r.set("t", 0); s.Leader != a || s.Epoch != 1 {
		t.Errorf("%+v", s)
	}
}

// Members answer whose replicas stand still. They neither lead nor take
// over. What has one copy stays.
func TestRS7MemberWhoseMetadataStandsStillIsSilent(t *testing.T) {
	t.Parallel()
	r, leader, a, b := ofThree(t)
	r.copied("t", 1, 0, model.ReplicaSet{Leader: a, Replicas: []string{a, b, leader.id}, InSync: volumes(a, b, leader.id)})
	r.propose(catalog.CreateTopic{Topic: topicOf("single", 1), Owners: []string{a}})
	r.govern()
	r.pass(time.Second)
	leader.seam.set(func(s *seam) { s.stand = []string{a, b} })
	r.pass(watchEvery)
	if got := r.set("t", 0); got.Leader != leader.id || r.owners("single")[0] != a {
		t.Fatalf("%+v, and the only copy is led by %v", got, r.owners("single"))
	}
}
