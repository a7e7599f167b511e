package broker

import (
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/storage/disk"
)

// refusingFS lets no partition with copies open, and counts the tries.
type refusingFS struct {
	disk.FS
	tries atomic.Int64
}

func (f *refusingFS) Open(name string, flag int) (disk.File, error) {
	if strings.HasSuffix(name, "/handover") { // the first file of an opening
		f.tries.Add(1)
		return nil, syscall.EMFILE
	}
	return f.FS.Open(name, flag)
}

// Partitions of one topic are to move, and do not open. The retry of each has all of them looked at.
func TestRS7bPartitionThatDoesNotOpenIsTriedOnceASecond(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const partitions, seconds = 8, 4
		fs := &refusingFS{}
		r := newRig(t, func(o *Options) { fs.FS = o.FS; o.FS, o.Clock, o.Volume = fs, clock.Real(), model.ID{1} })
		r.create(view("t", partitions, func(v *model.TopicView) {
			for range partitions {
				v.Sets = append(v.Sets, &model.ReplicaSet{Epoch: 1, Leader: node, Replicas: []string{"n2"}, InSync: []model.Volume{r.b.self()}})
			}
		}))
		for range 2*seconds - 1 {
			time.Sleep(retryAfter / 2) // inside a bubble: fake time
			r.b.roles.enqueue("t")
		}
		if n := fs.tries.Load(); n != partitions*seconds {
			t.Errorf("%d tries of %d partitions in %d s", n, partitions, seconds)
		}
	})
}
