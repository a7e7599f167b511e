package fanout

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/testing/disktest"
)

// linkWest makes a topic, and sends it to the one of its name in the west.
func (r *rig) linkWest(parent string, partitions, lanes int) {
	r.topic(parent, partitions)
	r.topic(parent+"-c", 0)
	r.edit(parent+"-c", func(v *model.TopicView) { v.Remote = &model.RemoteChild{Name: "west", Topic: parent, Lanes: lanes} })
	r.link(parent, parent+"-c", 0, []int64{})
}

// counting is a target that counts the records of the key "good", and the others.
func counting(good, others *atomic.Int64) http.HandlerFunc {
	return target(func(keys []string) bool {
		if keys[0] == "good" {
			return good.Add(int64(len(keys))) > 0
		}
		return others.Add(int64(len(keys))) > 0
	})
}

// hurry is pump in large steps.
func (r *rig) hurry(cond func() bool, what string) {
	r.t.Helper()
	r.pump(func() bool { r.clk.Advance(100 * time.Millisecond); return cond() }, what)
}

func TestRC25ACursorFileThatHangsHoldsUpNoOtherLink(t *testing.T) {
	var good, bad atomic.Int64
	r := newRig(t, withRemote(counting(&good, &bad)))
	r.linkWest("bad", 1, model.RemoteLanesMax)
	r.linkWest("good", 1, 1)
	r.commit("bad", 0, "x")
	r.caughtUp("bad", "bad-c")
	hang, letGo := context.WithCancel(t.Context())
	defer letGo()
	r.fs.Fail(disktest.Rule{Op: disktest.OpWrite, Path: "fanout-bad-c.offset", Hang: hang.Done()})
	r.commit("bad", 0, "x")
	r.pump(func() bool { return bad.Load() == 2 }, "the record is sent")
	r.commit("good", 0, "good")
	r.pump(func() bool { return good.Load() == 1 }, "the other link sends")
}

func TestRC25ReadsThatHangHoldUpNoOtherLink(t *testing.T) {
	const partitions = 6
	var good, bad, reads atomic.Int64
	hang, letGo := context.WithCancel(t.Context())
	defer letGo()
	r := newRig(t, withRemote(counting(&good, &bad)), func(r *rig) {
		r.beforeSlab = func(topic string) {
			if topic == "bad" {
				reads.Add(1)
				<-hang.Done()
			}
		}
	})
	r.linkWest("bad", partitions, model.RemoteLanesMax) // each turn takes all the room
	r.linkWest("good", 1, 1)
	for p := range partitions {
		r.commit("bad", p, "x")
	}
	r.hurry(func() bool { return reads.Load() >= 2 }, "a read that hangs makes room for the next")
	for i := range int64(partitions) {
		r.commit("good", 0, "good")
		r.hurry(func() bool { return good.Load() > i }, "the other link sends")
	}
	if n := reads.Load(); n != 2 {
		t.Errorf("%d slabs are being read, want 2", n)
	}
	letGo()
	r.hurry(func() bool { return bad.Load() == partitions }, "what came late is sent")
}

func TestRC25TopicsThatHangKeepNoGateClosed(t *testing.T) {
	for name, c := range map[string]struct {
		hangs   string // the end of the path
		proxied bool   // only topics get through
	}{
		"in the check": {hangs: "/children"}, "behind a proxy": {"/children", true}, "when asked what it takes": {hangs: "/batch"},
	} {
		t.Run(name, func(t *testing.T) {
			var good, hung atomic.Int64
			fine := counting(&good, nil)
			r := newRig(t, withRemote(http.HandlerFunc(func(w http.ResponseWriter, q *http.Request) {
				switch path := q.URL.Path; {
				case strings.Contains(path, "/bad") && strings.HasSuffix(path, c.hangs):
					hung.Add(1)
					<-t.Context().Done()
				case c.proxied && !strings.HasPrefix(path, "/v1/topics/"):
					http.Error(w, "a page of a proxy", http.StatusNotFound)
				default:
					fine(w, q)
				}
			})))
			for i := range 3 {
				r.linkWest(fmt.Sprint("bad", i), 1, 1)
			}
			r.pump(func() bool { return hung.Load() > 0 }, "a topic hangs")
			r.linkWest("good", 1, 1)
			r.commit("good", 0, "good")
			r.hurry(func() bool { return good.Load() == 1 }, "the other link sends")
		})
	}
}
