package ingress

import (
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/storage/disk"
	"github.com/narad-mq/narad/internal/testing/disktest"
)

// slowVolume is one on which a read or a sync of the WAL does not end until it is let go.
type slowVolume struct {
	*disktest.Sim
	reads atomic.Int64 // the last of so many hangs; 0 = none
	syncs atomic.Int64 // likewise
	letGo chan struct{}
}

type slowFile struct {
	disk.File
	volume *slowVolume
}

func (v *slowVolume) Open(name string, flag int) (disk.File, error) {
	f, err := v.Sim.Open(name, flag)
	if err == nil && strings.HasSuffix(name, ".wal") {
		f = slowFile{f, v}
	}
	return f, err
}

func (f slowFile) ReadAt(b []byte, off int64) (int, error) {
	if f.volume.reads.Add(-1) == 0 {
		<-f.volume.letGo
	}
	return f.File.ReadAt(b, off)
}

func (f slowFile) Sync() error {
	if f.volume.syncs.Add(-1) == 0 {
		<-f.volume.letGo
	}
	return f.File.Sync()
}

// waitingBehindDone opens an ingress with ten records that wait, and one behind each that
// is done.
func waitingBehindDone(t *testing.T, w *world, v *slowVolume) *Ingress {
	t.Helper()
	w.create("stuck", idA, 1)
	w.create("well", idB, 1)
	w.setUnowned("stuck", 0, true)
	in := mustOpen(t, w.options(v, clock.Real()))
	for i := range 10 {
		mustAccept(t, in, "stuck", Message{Content: model.Content{Payload: text("s%d%040000d", i, 0)}, Partition: 0})
		mustAccept(t, in, "well", Message{Content: model.Content{Payload: text("w%d%040000d", i, 0)}, Partition: 0})
	}
	after(time.Second)
	if n := len(w.all()); n != 10 {
		t.Fatalf("%d stored, want those of the topic that is well", n)
	}
	return in
}

// A stop does not wait for a read of the WAL that hangs, and repeats nothing for it.
func TestStopPassesByAReadThatHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld()
		v := &slowVolume{Sim: disktest.NewSim(1), letGo: make(chan struct{})}
		in := waitingBehindDone(t, w, v)
		v.reads.Store(12) // some records are read before
		w.setUnowned("stuck", 0, false)
		after(2 * time.Second)
		if v.reads.Load() > 0 {
			t.Fatal("no read hangs")
		}
		in.StopDispatch()
		close(v.letGo)
		mustClose(t, in)
		in = mustOpen(t, w.options(v, clock.Real()))
		defer mustClose(t, in)
		after(5 * time.Second)
		for p, n := range w.all() {
			if n != 1 {
				t.Errorf("%s is stored %d times", p[:2], n)
			}
		}
		if n := len(w.all()); n != 20 {
			t.Errorf("%d of 20 records stored", n)
		}
	})
}

// Dispatching stops in time although the disk does not take what is left: nothing is lost.
func TestStopIsBoundedWhileTheDiskHangs(t *testing.T) {
	for name, hang := range map[string]func(*slowVolume){
		"read":   func(v *slowVolume) { v.reads.Store(5) },
		"append": func(v *slowVolume) { v.syncs.Store(1) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld()
				v := &slowVolume{Sim: disktest.NewSim(1), letGo: make(chan struct{})}
				in := waitingBehindDone(t, w, v)
				hang(v)
				began := time.Now()
				in.StopDispatch()
				if took := time.Since(began); took != stopReappendBudget {
					t.Errorf("the stop took %v, want %v", took, stopReappendBudget)
				}
				close(v.letGo)
				mustClose(t, in)
				w.setUnowned("stuck", 0, false)
				in = mustOpen(t, w.options(v, clock.Real()))
				defer mustClose(t, in)
				after(5 * time.Second)
				if n := len(w.all()); n != 20 || in.Backlog() != 0 {
					t.Errorf("%d of 20 records stored, backlog %d", n, in.Backlog())
				}
			})
		})
	}
}
