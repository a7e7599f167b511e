package reclaim

import (
	"errors"
	"fmt"
	"path"
	"testing"
	"testing/synctest"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/testing/disktest"
)

// The first sweep names what it leaves set aside, some of it at most; later ones do not.
func TestFirstSweepListsWhatIsSetAside(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, l := newBubbleRig(t)
		for i := range listedMax + 5 {
			mkTopic(t, g.fs, path.Join(g.root, fmt.Sprintf("t%02d.stale-%s", i, idOld)), string(idNew))
		}
		for range 2 {
			_, err := g.Sweep(t.Context())
			must(t, err)
		}
		if n := l.count("quarantined partition copy on this node"); n != listedMax {
			t.Errorf("%d lines, want %d", n, listedMax)
		}
		if l.count("total of quarantined partition copies on this node") != 1 || l.count(fmt.Sprintf("copies=%d", listedMax+5)) != 1 {
			t.Error("no totals")
		}
		g.Close()
	})
}

// A sweep that the leader's word is not to be had for removes nothing, and is made up for
// within 30 s once it is.
func TestSweepIsMadeUpForOnceConfirmed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, _ := newBubbleRig(t)
		dir := path.Join(g.root, "orders")
		mkTopic(t, g.fs, dir, string(idOld))
		g.leader.setMute(true)
		g.SweepSoon()
		time.Sleep(time.Hour)
		synctest.Wait()
		if !present(t, g.fs, dir) {
			t.Fatal("removed without the leader's word")
		}
		g.leader.setMute(false)
		time.Sleep(retryMax)
		synctest.Wait()
		if present(t, g.fs, dir) {
			t.Error("the sweep is not made up for")
		}
		g.Close()
	})
}

// A topic may be created, and its first record stored, at any moment of a sweep: what the
// sweep knows is older then, on this replica and on the leader.
func TestSweepKeepsWhatIsCreatedMeanwhile(t *testing.T) {
	sim := disktest.NewSim(1)
	g := newRig(t, sim, "data", nil)
	g.leader.local = map[string]model.Incarnation{} // this replica has not heard of any topic
	for _, name := range []string{"a", "m", "z"} {
		mkTopic(t, sim, path.Join(g.root, name), string(idOld))
	}
	made := path.Join(g.root, "m")
	g.owner.before = func() { // of "a": "m" is listed, and made again now
		g.owner.before = nil
		must(t, sim.Rename(made, made+".stale-"+string(idOld)))
		g.leader.change(func(live map[string]model.Incarnation) { live["m"] = idNew })
		mkTopic(t, sim, made, string(idNew))
	}
	_, err := g.Sweep(t.Context())
	if !present(t, sim, made) {
		t.Fatalf("the sweep removed a topic that was created while it ran: %v", err)
	}
	if present(t, sim, path.Join(g.root, "a")) || present(t, sim, path.Join(g.root, "z")) {
		t.Errorf("deleted topics are left: %v", err)
	}
	_, err = g.Sweep(t.Context())
	if !present(t, sim, made) || present(t, sim, made+".stale-"+string(idOld)) {
		t.Errorf("the next sweep: %v", err)
	}
}

// A change of topics is followed by one sweep within 30 s, which finds what a missed
// purge left, by whatever name; without a change nothing happens.
func TestSweepFollowsAChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, _ := newBubbleRig(t)
		g.leader.change(func(live map[string]model.Incarnation) { live["orders"] = idOld })
		dir, aside := path.Join(g.root, "orders"), path.Join(g.root, "orders.stale-00000000000000cc")
		mkTopic(t, g.fs, dir, string(idOld))
		mkTopic(t, g.fs, aside, "00000000000000cc")
		time.Sleep(24 * time.Hour)
		synctest.Wait()
		if g.leader.asked != 0 || g.inventory.last.Load() != nil {
			t.Fatal("an idle node sweeps")
		}
		g.leader.change(func(live map[string]model.Incarnation) { live["orders"] = idNew }) // recreated; no purge arrived
		for range 1000 {
			g.TopicChanged("orders", nil)
		}
		time.Sleep(sweepEvery - time.Second)
		synctest.Wait()
		if !present(t, g.fs, dir) {
			t.Error("swept at once for each change")
		}
		time.Sleep(time.Second)
		synctest.Wait()
		if present(t, g.fs, dir) || present(t, g.fs, aside) {
			t.Error("the sweep after the change left the old life")
		}
		asked := g.leader.asked
		time.Sleep(24 * time.Hour)
		synctest.Wait()
		if g.leader.asked != asked {
			t.Error("it goes on sweeping")
		}
		g.Close()
	})
}

// An open may set a directory aside between the look of the sweep and its removal, under a
// name the sweep has not seen: it asks to be repeated.
func TestSweepComesBackForWhatMoved(t *testing.T) {
	sim := disktest.NewSim(1)
	g := newRig(t, sim, "data", nil)
	g.leader.live["orders"] = idNew
	dir := path.Join(g.root, "orders")
	mkTopic(t, sim, dir, string(idOld))
	g.owner.before = func() {
		must(t, sim.Rename(dir, dir+".stale-"+string(idOld)+".99"))
		mkTopic(t, sim, dir, string(idNew))
		g.owner.before = nil
	}
	if _, err := g.Sweep(t.Context()); !errors.Is(err, errMoved) || keptForGood(err) {
		t.Errorf("a sweep that was overtaken: %v", err)
	}
	if s, err := g.Sweep(t.Context()); err != nil || s.Removed != 1 || !present(t, sim, path.Join(dir, "p00000")) {
		t.Errorf("the next one: %+v, %v", s, err)
	}
}

// A leader that cannot be asked costs a sweep one question, however many directories
// wait for its word.
func TestSilentLeaderIsAskedOnce(t *testing.T) {
	sim := disktest.NewSim(1)
	g := newRig(t, sim, "data", nil)
	for i := range 50 {
		mkTopic(t, sim, path.Join(g.root, fmt.Sprintf("t%02d", i)), string(idOld))
	}
	g.leader.setMute(true)
	if s, err := g.Sweep(t.Context()); !errors.Is(err, ErrUnconfirmed) || s.OrphanDirs != 50 || g.leader.asked != 1 {
		t.Errorf("%d kept, asked %d times: %v", s.OrphanDirs, g.leader.asked, err)
	}
	g.leader.setMute(false)
	if s, err := g.Sweep(t.Context()); err != nil || s.Removed != 50 {
		t.Errorf("once it can be asked: %+v, %v", s, err)
	}
}
