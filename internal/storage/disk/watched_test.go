package disk_test

import (
	"testing"
	"testing/synctest"

	"github.com/narad-mq/narad/internal/storage/disk"
	"github.com/narad-mq/narad/internal/testing/disktest"
)

func TestWatchedSeesOneCallThatHangsAmongThoseThatEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sim, hang := disktest.NewSim(1), make(chan struct{})
		w := &disk.Watched{FS: sim}
		sim.Fail(disktest.Rule{Op: disktest.OpSync, Path: "slow*", Hang: hang})
		go disk.WriteFileAtomic(w, "slow", nil)
		synctest.Wait()
		for i, want := range []bool{false, true, true} {
			if err := disk.WriteFileAtomic(w, "quick", nil); err != nil || w.Hung() != want {
				t.Errorf("look %d: want %t; %v", i, want, err)
			}
		}
		close(hang)
		if synctest.Wait(); w.Hung() {
			t.Error("hung after the call has ended")
		}
	})
}
