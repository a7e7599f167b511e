package wal

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/storage/disk"
	"github.com/narad-mq/narad/internal/testing/disktest"
)

// hungVolume is a volume on which syncs of segments end once letGo is closed.
type hungVolume struct {
	*disktest.Sim
	letGo chan struct{}
}

type hungFile struct {
	disk.File
	v *hungVolume
}

func (f hungFile) Sync() error {
	<-f.v.letGo
	return f.File.Sync()
}

func (v *hungVolume) Open(name string, flag int) (disk.File, error) {
	f, err := v.Sim.Open(name, flag)
	if err == nil && strings.HasSuffix(name, segmentSuffix) {
		f = hungFile{f, v}
	}
	return f, err
}

// An append is told what became of its own records: those of a group that were stored before
// a segment for the others could not be made are stored.
func TestAnAppendIsToldWhatIsTrueOfIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		v := &hungVolume{Sim: disktest.NewSim(1), letGo: make(chan struct{})}
		o := options(v, testDir)
		o.SegmentBytes = 4096
		l := mustOpen(t, o)
		answers := make([]chan error, 3)
		for i, size := range []int{1000, 1000, 3000} { // the last one needs a segment of its own
			answers[i] = make(chan error, 1)
			go func() { answers[i] <- l.Append(context.Background(), rec(i+1, size)) }()
			synctest.Wait() // the first hangs in its sync, the others are the next group
		}
		v.Fail(disktest.Rule{Op: disktest.OpOpen, Path: "00000000000000000003-*"})
		close(v.letGo)
		for i, stored := range []bool{true, true, false} {
			if err := <-answers[i]; (err == nil) != stored {
				t.Errorf("append %d: %v", i+1, err)
			}
		}
		wantRecs(t, l, 1, 3)
		v.ClearRules()
	})
}

// A disk that does not end a sync does not keep the process from ending.
func TestCloseIsBoundedWhileASyncHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		v := &hungVolume{Sim: disktest.NewSim(1), letGo: make(chan struct{})}
		lines := new(logLines)
		o := options(v, testDir)
		o.Clock, o.Logger = clock.Real(), lines.logger()
		l := mustOpen(t, o)
		answer := make(chan error, 1)
		go func() { answer <- l.Append(context.Background(), rec(1, 100)) }()
		synctest.Wait()
		began := time.Now()
		if err := l.Close(); !errors.Is(err, model.ErrWALFailed) || time.Since(began) != closeMax {
			t.Errorf("closed with %v after %v, want an error after %v", err, time.Since(began), closeMax)
		}
		if !lines.has("is unresponsive") {
			t.Error("nothing was said")
		}
		close(v.letGo)
		if err := <-answer; err != nil {
			t.Errorf("the append whose sync ended after all: %v", err)
		}
	})
}
