package position

import (
	"fmt"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/base/telemetry"
	"github.com/narad-mq/narad/internal/storage/disk"
	"github.com/narad-mq/narad/internal/testing/disktest"
)

// hangingFS is a volume on which no file in a directory of topic bad is synced before hang is
// closed.
type hangingFS struct {
	*disktest.Sim
	hang chan struct{}
}

type hangingDir struct {
	disk.Dir
	hang chan struct{}
}

type hangingFile struct {
	disk.File
	hang chan struct{}
}

func (f hangingFile) Sync() error { <-f.hang; return f.File.Sync() }

func (d hangingDir) Open(name string, flag int) (disk.File, error) {
	f, err := d.Dir.Open(name, flag)
	return hangingFile{f, d.hang}, err
}

func (f hangingFS) OpenDir(name string) (disk.Dir, error) {
	d, err := f.Sim.OpenDir(name)
	if err != nil || !strings.Contains(name, "/bad/") {
		return d, err
	}
	return hangingDir{d, f.hang}, nil
}

// As many files as may hang do: each holds the others up once, for stuckAfter. From then on
// acks of the others are written in time, at the end too, and what hung is written when the
// disk answers.
func TestHungFilesHoldUpTheOthersOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs := hangingFS{disktest.NewSim(1), make(chan struct{})}
		c := NewCommitter(Options{FS: fs, Clock: clock.Real(), Logger: telemetry.Discard()})
		track := func(topic string, p int) (*Tracked, *shard, string) {
			dir := fmt.Sprintf("/data/topics/%s/p%05d", topic, p)
			if err := disk.MkdirDurable(fs.Sim, dir); err != nil {
				t.Fatal(err)
			}
			s := &shard{pos: model.NoPosition()}
			return c.Track(model.PartitionKey{Topic: topic, Partition: p}, dir, testInc, s), s, dir
		}
		var bad []*Tracked
		for p := range stuckMax {
			tr, s, _ := track("bad", p)
			s.ack(0)
			tr.Dirty()
			bad = append(bad, tr)
		}
		good, s, dir := track("good", 0)
		written := func(o int64) bool {
			pos, err := Load(fs, dir, testInc)
			return err == nil && pos.Committed == o
		}
		s.ack(0)
		good.Dirty()
		time.Sleep(stuckMax*stuckAfter + 2*TickMax) // the bubble's clock
		if !written(0) {
			t.Fatal("the ack of another partition waits for files that hang")
		}
		s.ack(1)
		good.Dirty()
		time.Sleep(2 * TickMax)
		if !written(1) {
			t.Error("they hold it up again")
		}
		s.ack(2)
		good.Dirty()
		if bad[0].Saved() {
			t.Error("a file that hangs counts as saved")
		}
		close(fs.hang)
		time.Sleep(2*retryMax + 2*time.Second)
		for _, tr := range append(bad, good) {
			if !tr.Saved() {
				t.Errorf("%s is not saved once the disk answers", tr.key)
			}
		}
		if err := c.Close(); err != nil {
			t.Error(err)
		}
	})
}

// Close writes what it can, names the file that hangs, and does not wait for it.
func TestCloseWaitsForNoHungFile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs := hangingFS{disktest.NewSim(1), make(chan struct{})}
		c := NewCommitter(Options{FS: fs, Clock: clock.Real(), Logger: telemetry.Discard()})
		for _, topic := range []string{"bad", "good"} {
			dir := "/data/topics/" + topic + "/p00000"
			if err := disk.MkdirDurable(fs.Sim, dir); err != nil {
				t.Fatal(err)
			}
			s := &shard{pos: settled(7)}
			c.Track(model.PartitionKey{Topic: topic}, dir, testInc, s).Dirty()
		}
		if err := c.Close(); err == nil || !strings.Contains(err.Error(), "bad/0") || strings.Contains(err.Error(), "good") {
			t.Errorf("Close says %v", err)
		}
		if pos, err := Load(fs, "/data/topics/good/p00000", testInc); err != nil || pos.Committed != 7 {
			t.Errorf("the other file says %+v, %v", pos, err)
		}
		close(fs.hang)
	})
}

// However many files hang, Close ends.
func TestCloseIsBoundedWhileFilesHang(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs := hangingFS{disktest.NewSim(1), make(chan struct{})}
		defer close(fs.hang)
		c := NewCommitter(Options{FS: fs, Clock: clock.Real(), Logger: telemetry.Discard()})
		for p := range 2 * stuckAtEnd {
			dir := fmt.Sprintf("/data/topics/bad/p%05d", p)
			if err := disk.MkdirDurable(fs.Sim, dir); err != nil {
				t.Fatal(err)
			}
			c.Track(model.PartitionKey{Topic: "bad", Partition: p}, dir, testInc, &shard{pos: settled(7)}).Dirty()
		}
		began := time.Now()
		if err := c.Close(); err == nil {
			t.Error("Close says that all is written")
		}
		if took := time.Since(began); took != stuckAtEnd*stuckAfter {
			t.Errorf("closed after %s", took)
		}
	})
}

// A file that fails is tried again after growing pauses, at most retryMax apart.
func TestAFailingFileIsLeftAloneForLongerEachTime(t *testing.T) {
	sim := disktest.NewSim(1)
	r := newRig(t, sim)
	tr, s := r.track(key, dir)
	sim.Fail(disktest.Rule{Op: disktest.OpRead, Path: FileName, Err: syscall.EIO})
	s.ack(0)
	tr.Dirty()
	for range int(time.Minute / r.c.tick) {
		r.tick()
	}
	if n := sim.Fired(); n < 6 || n > 15 {
		t.Errorf("%d tries in a minute", n)
	}
	sim.ClearRules()
	for range int(retryMax/r.c.tick) + 1 {
		r.tick()
	}
	r.want("once it reads again", r.load(), s.position())
}
