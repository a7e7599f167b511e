package broker

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/storage/commitlog"
	"github.com/narad-mq/narad/internal/storage/disk"
	"github.com/narad-mq/narad/internal/testing/disktest"
	"github.com/narad-mq/narad/internal/testing/testutil"
)

// hangingFS is a volume on which the fsync of some topics' segments does not come back
// before hang is closed.
type hangingFS struct {
	*disktest.Sim
	hang  chan struct{}
	stuck atomic.Int64 // that wait now
}

type hangingFile struct {
	disk.File
	fs *hangingFS
}

func (f hangingFile) Sync() error {
	f.fs.stuck.Add(1)
	<-f.fs.hang
	return f.File.Sync()
}

func (f *hangingFS) Open(name string, flag int) (disk.File, error) {
	file, err := f.Sim.Open(name, flag)
	if err == nil && strings.Contains(name, "/bad") && strings.HasSuffix(name, ".log") {
		return hangingFile{file, f}, nil
	}
	return file, err
}

// hanging is a rig with topics whose next commit hangs, and one in good order; all of them
// hold a record that expires after an hour.
func hanging(t *testing.T, bad int) (r *rig, fs *hangingFS, good *model.TopicView) {
	fs = &hangingFS{hang: make(chan struct{})}
	close(fs.hang)
	r = newRig(t, func(o *Options) { fs.Sim = o.FS.(*disktest.Sim); o.FS = fs })
	hour := func(v *model.TopicView) { v.RetentionMS = 3_600_000 }
	good = r.create(view("good", 1, hour))
	r.commit("good", 0, "x")
	for i := range bad {
		name := fmt.Sprintf("bad%d", i)
		r.create(view(name, 1, hour))
		r.commit(name, 0, "x")
	}
	fs.hang, fs.stuck = make(chan struct{}), atomic.Int64{}
	var commits sync.WaitGroup
	for i := range bad {
		commits.Go(func() { _, _ = r.b.Commit(context.Background(), fmt.Sprintf("bad%d", i), 0, recs(0, 1)) })
	}
	testutil.Eventually(t, 10*time.Second, func() bool { return fs.stuck.Load() == int64(bad) }, "the commits to hang")
	t.Cleanup(commits.Wait)
	return r, fs, good
}

// A partition whose fsync hangs holds up only itself: the records of the others expire, and
// their idle logs are closed.
func TestRET5HungPartitionHoldsUpOnlyItself(t *testing.T) {
	r, fs, good := hanging(t, 2)
	defer close(fs.hang)
	oldest := func() int64 {
		st, err := r.b.Describe(good, 0)
		if err != nil {
			t.Fatal(err)
		}
		return st.OldestOffset
	}
	r.advance(time.Minute, func() bool { return oldest() == 1 }, "the records of the other topic to expire")
	r.commit("good", 0, "y")
	r.advance(time.Minute, func() bool { return oldest() == 2 }, "they to expire once more")
	r.advance(time.Minute, func() bool { return r.b.entry("good").slot(0).part.Load() == nil }, "the idle log to close")
	r.advance(time.Minute, func() bool { return r.b.maintenance.hung(r.clk.Now()) == 2 }, "the hung ones to be reported")
	if !strings.Contains(r.log.String(), "blocked on an unresponsive disk") {
		t.Error("no error line")
	}
}

// The goroutines that may hang are bounded; at the bound retention says that it stands
// still, and goes on when a disk answers.
func TestHungPartitionsAreBounded(t *testing.T) {
	r, fs, good := hanging(t, visitsMax+3)
	r.advance(time.Minute, func() bool { return strings.Contains(r.log.String(), "retention is stalled") }, "the bound to be met")
	if n := r.b.maintenance.hung(r.clk.Now()); n > visitsMax+1 {
		t.Errorf("%d visits under way, at most %d", n, visitsMax)
	}
	close(fs.hang)
	r.advance(time.Minute, func() bool {
		st, err := r.b.Describe(good, 0)
		return err == nil && st.OldestOffset == 1
	}, "retention to go on")
}

// A partition whose disk hangs, and which retention visits, keeps no other from being closed
// cleanly.
func TestRUN6HungPartitionKeepsNoOtherOpen(t *testing.T) {
	r, fs, _ := hanging(t, 2)
	r.advance(time.Minute, func() bool { return r.b.maintenance.hung(r.clk.Now()) == 2 }, "the visits to hang")
	r.commit("good", 0, "y")
	done := make(chan polled, 1)
	go func() { r.b.Close(); done <- polled{} }()
	testutil.Eventually(t, 10*time.Second, func() bool {
		_, clean, err := commitlog.Describe(r.sim, "/data/topics/good/p00000")
		return clean && err == nil
	}, "the log in good order to be closed")
	close(fs.hang)
	receive(t, done)
}

// A partition whose disk hangs does not keep the broker from closing: what follows in a graceful
// stop are the ingress WAL and the metastore. Whoever stops the node learns what was left.
func TestRUN6HungPartitionEndsNoClose(t *testing.T) {
	r, fs, _ := hanging(t, 2)
	defer close(fs.hang)
	done := make(chan error, 1)
	go func() { done <- r.b.Close() }()
	for range 60 {
		select {
		case err := <-done:
			if err == nil || !strings.Contains(err.Error(), `"bad0" "bad1"`) || strings.Contains(err.Error(), "good") {
				t.Errorf("closed with %v", err)
			}
			return
		case <-time.After(50 * time.Millisecond):
			r.clk.Advance(time.Second)
		}
	}
	t.Error("the broker still closes after a minute")
}

// slowRemoveFS lets a test act between the moment a sweep removes a segment's file and the
// removal.
type slowRemoveFS struct {
	*disktest.Sim
	before func()
}

type slowRemoveDir struct {
	disk.Dir
	fs *slowRemoveFS
}

func (f *slowRemoveFS) OpenDir(name string) (disk.Dir, error) {
	d, err := f.Sim.OpenDir(name)
	return slowRemoveDir{d, f}, err
}

func (d slowRemoveDir) Remove(name string) error {
	if before := d.fs.before; before != nil {
		d.fs.before = nil
		before()
	}
	return d.Dir.Remove(name)
}

// A sweep that is still removing files when its topic is deleted and made again does not
// touch those of the next life.
func TestSweepSparesTheNextLife(t *testing.T) {
	fs := new(slowRemoveFS)
	r := newRig(t, func(o *Options) { fs.Sim = o.FS.(*disktest.Sim); o.FS = fs })
	v := r.create(view("orders", 1, func(v *model.TopicView) { v.RetentionMS = 3_600_000 }))
	r.commit("orders", 0, "old")
	pt := r.b.entry("orders").slot(0).part.Load()
	removed := false
	fs.before = func() {
		removed = true
		r.remove("orders")
		if _, err := r.b.Retire("orders", v.ID); err != nil {
			t.Error(err)
		}
		r.create(view("orders", 1))
		r.commit("orders", 0, "precious")
	}
	if err := pt.Sweep(r.clk.Now().Add(2 * time.Hour)); err != nil || !removed {
		t.Fatalf("%v; removed: %v", err, removed)
	}
	r.reopen()
	if d := r.one("orders"); string(d.Payload) != "precious" {
		t.Fatalf("delivered %q", d.Payload)
	}
}

// slowOpenFS is a volume on which the files of partition 0 do not open until hang is closed: a
// recovery over bad sectors takes minutes.
type slowOpenFS struct {
	*disktest.Sim
	slow  atomic.Bool
	asked atomic.Int64
	hang  chan struct{}
}

func (f *slowOpenFS) Open(name string, flag int) (disk.File, error) {
	if f.slow.Load() && strings.Contains(name, "/p00000/") {
		f.asked.Add(1)
		<-f.hang
	}
	return f.Sim.Open(name, flag)
}

// A partition that takes long to open keeps no other of its topic closed.
func TestASlowOpenHoldsUpOnlyItself(t *testing.T) {
	fs := &slowOpenFS{hang: make(chan struct{})}
	tweak := func(o *Options) { fs.Sim = o.FS.(*disktest.Sim); o.FS = fs }
	r := newRig(t, tweak)
	r.create(view("t", 2))
	r.commit("t", 0, "a")
	r.commit("t", 1, "b")
	if err := r.b.Close(); err != nil {
		t.Fatal(err)
	}
	r.open(tweak) // both are closed until they are used
	fs.slow.Store(true)
	first := make(chan error, 1)
	go func() {
		_, err := r.b.Commit(context.Background(), "t", 0, []model.Record{rec("c")})
		first <- err
	}()
	testutil.Eventually(t, 10*time.Second, func() bool { return fs.asked.Load() > 0 }, "the open to hang")
	r.commit("t", 1, "d")
	if ds, err := r.b.Consume(context.Background(), model.ConsumeRequest{Topic: "t", Partition: 1, Max: 2}); err != nil || len(ds) != 2 {
		t.Errorf("%d messages, %v", len(ds), err)
	}
	close(fs.hang)
	if err := <-first; err != nil {
		t.Error(err)
	}
}
