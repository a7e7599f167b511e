package fanout

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	promtest "github.com/prometheus/client_golang/prometheus/testutil"

	"github.com/narad-mq/narad/internal/base/access"
	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/config"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/catalog"
	"github.com/narad-mq/narad/internal/cluster/metastore"
	"github.com/narad-mq/narad/internal/remote/remote"
	"github.com/narad-mq/narad/internal/remote/sender"
	"github.com/narad-mq/narad/internal/testing/disktest"
	"github.com/narad-mq/narad/internal/testing/testutil"
)

func (*replica) Members() []model.Member { return nil }

// target is a server that passes every check, and has takes decide on batches by their keys.
func target(takes func(keys []string) bool) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		var batch struct{ Messages []struct{ Key string } }
		_ = json.Unmarshal(batchOf(r), &batch) // a probe has no message then
		var keys []string
		for _, m := range batch.Messages {
			keys = append(keys, m.Key)
		}
		switch {
		case r.Method == http.MethodGet:
			fmt.Fprint(w, `{"parent":"p","parent_id":""}`)
		case len(keys) > 0 && takes(keys):
			w.WriteHeader(http.StatusAccepted)
			fmt.Fprintf(w, `{"accepted":%d}`, len(keys))
		default:
			w.WriteHeader(http.StatusBadRequest)
			fmt.Fprint(w, `{"error":"message 0: no","code":"invalid_argument"}`)
		}
	}
}

// withRemote gives a rig the remote west, which gets one request at a time.
func withRemote(west http.Handler) func(*rig) {
	return func(r *rig) {
		t, server := r.t, httptest.NewServer(west)
		t.Cleanup(server.Close)
		store, err := metastore.Open(t.Context(), metastore.Options{
			Dir: t.TempDir(), NodeID: node, BindAddr: "127.0.0.1:0", APIAddr: "127.0.0.1:1", Clock: clock.Real(), Logger: r.log,
		})
		must(t, err)
		t.Cleanup(func() { must(t, store.Close()) })
		must(t, store.WaitReady(t.Context()))
		hash := "$2a$10$" + strings.Repeat("a", 53)
		must(t, store.Propose(t.Context(), catalog.CreateUser{Username: "admin", PasswordHash: hash, Root: true}))
		remotes, err := remote.Open(remote.Options{
			Config:   config.Remotes{AllowedPorts: []int{server.Listener.Addr().(*net.TCPAddr).Port}, AllowAddresses: []string{"127.0.0.1/32"}},
			Security: config.Security{Enabled: true}, Secret: strings.Repeat("0a", 32), Store: store, Clock: r.clk, Logger: r.log,
		})
		must(t, err)
		t.Cleanup(func() { must(t, remotes.Close()) })
		_, err = remotes.Create(t.Context(), access.OnBehalf(access.Identity{Username: "admin", Stamp: access.StampOf(hash)}), "west", remote.Fields{
			URL: &server.URL, Username: new("east"), Password: &hash, Private: true, Limits: []byte(`{"max_in_flight":1,"request_timeout_ms":120000}`),
		})
		must(t, err)
		r.opt.Remote = Remote{
			Sender:         sender.New(sender.Options{Replica: r.rep, Remotes: remotes, Clock: r.clk, Logger: r.log}),
			FirstUnsettled: func(v *model.TopicView, p int) (int64, error) { return r.b.FirstUnsettled(v, p) },
		}
	}
}

// attachRemote has the child c send p to the west: from these offsets on, or all of it.
func (r *rig) attachRemote(start ...int64) {
	stub := *r.topic("c", 0)
	stub.Remote = &model.RemoteChild{Name: "west", Topic: "p", Lanes: 1}
	r.rep.change(map[string]*model.TopicView{"c": &stub})
	r.link("p", "c", 0, append([]int64{}, start...))
}

func TestRC20DropBehindIsCountedAndEndsAStall(t *testing.T) {
	var taken atomic.Int64
	r := newRig(t, withRemote(target(func(keys []string) bool {
		return !slices.Contains(keys, "refused") && taken.Add(int64(len(keys))) > 0
	})))
	aging := *r.topic("p", 1)
	aging.RetentionMS = model.RemoteRetentionMin
	r.rep.change(map[string]*model.TopicView{"p": &aging})
	r.commit("p", 0, "sent", "refused", "behind it")
	r.attachRemote()
	listed := func() Child {
		v, _ := r.rep.Topic("p")
		return r.e.Children(t.Context(), v)[0]
	}
	r.pump(func() bool { c := listed(); return c.BlockedAt != nil && c.LagMessages == 2 }, "the child is blocked")
	r.pump(func() bool {
		r.clk.Advance(time.Hour)
		c := listed()
		return c.LagComplete && c.LagMessages == 0
	}, "the records age out")
	if c := listed(); c.BlockedAt != nil {
		t.Errorf("%s at %+v, with nothing left to send", c.State, c.BlockedAt)
	}
	r.pump(func() bool { return listed().State == sender.Running }, "the step is over in which an hour passed")
	r.commit("p", 0, "kept")
	r.caughtUp("p", "c")
	if dropped := promtest.ToFloat64(r.e.metrics.dropped.WithLabelValues("p", "c")); dropped != 2 || taken.Load() != 2 {
		t.Errorf("%v dropped and %d sent, want 2 and 2", dropped, taken.Load())
	}
}

func TestRC23ABacklogStaysOnTheDisk(t *testing.T) {
	testutil.Long(t)
	const partitions, each, size = model.RemoteLanesMax + 2, 34, 64 << 10
	var taken atomic.Int64
	var reading atomic.Bool
	answer := make(chan struct{})
	r := newRig(t, withRemote(target(func(keys []string) bool {
		select {
		case <-answer:
		case <-t.Context().Done():
		}
		return taken.Add(int64(len(keys))) > 0
	})), func(r *rig) { r.beforeSlab = func(string) { reading.Store(true) } })
	r.topic("p", partitions)
	for p := range partitions {
		_, err := r.b.Commit(t.Context(), "p", p, slices.Repeat([]model.Record{{Content: model.Content{Payload: make([]byte, size)}}}, each))
		must(t, err)
	}
	r.attachRemote()
	const most = model.RemoteLanesMax * sender.SlabBytesPerLane / size
	r.pump(reading.Load, "a slab is read")
	testutil.Eventually(t, time.Minute, func() bool { return r.inSlabs.Load() >= most }, "every lane to have its slab") // the clock stands: no read is late
	r.pass(20 * time.Second)                                                                                            // a cursor that waits looks again meanwhile
	if n := r.inSlabs.Load(); n > most {
		t.Errorf("%d records were read for a target that does not answer, want %d at most", n, most)
	}
	close(answer)
	for p := range int64(partitions) {
		r.pump(func() bool { return taken.Load() >= (p+1)*each }, "the backlog is sent")
	}
	r.caughtUp("p", "c")
}

// The stub says 1970: by the clocks, all was committed after the attach.
func TestRC3NoClockMovesTheStart(t *testing.T) {
	var taken atomic.Int64
	r := newRig(t, withRemote(target(func(keys []string) bool { return taken.Add(int64(len(keys))) > 0 })))
	r.topic("p", 1)
	r.commit("p", 0, "old", "older", "new")
	r.attachRemote(2)
	r.caughtUp("p", "c")
	if n := taken.Load(); n != 1 {
		t.Errorf("%d records were sent, want the one from the start on", n)
	}
}

func TestRC28ACursorThatKeepsFailingSaysSo(t *testing.T) {
	for name, fault := range map[string]disktest.Rule{
		"to anchor":            {Op: disktest.OpWrite, Path: "*fanout-*"},
		"to read":              {Op: disktest.OpRead, Path: "*.log", Err: syscall.ENOMEM},
		"to keep its position": {Op: disktest.OpWrite, Path: "*fanout-*", N: 2, Sticky: true},
	} {
		t.Run(name, func(t *testing.T) {
			var taken atomic.Int64
			r := newRig(t, withRemote(target(func(keys []string) bool { return taken.Add(int64(len(keys))) > 0 })))
			r.topic("p", 1)
			r.commit("p", 0, "cold")
			r.reopen()
			r.commit("p", 0, "opens the log")
			r.fs.Fail(fault)
			r.attachRemote()
			p, _ := r.rep.Topic("p")
			listed := func() Child { return r.e.Children(t.Context(), p)[0] }
			var c Child
			r.pump(func() bool {
				r.clk.Advance(5 * time.Second)
				c = listed()
				return c.NeedsAttention
			}, "the child needs attention")
			if c.State != "source_failing" || c.LagSeconds < 60 || c.Advice == "" {
				t.Errorf("listed as %+v", c.RemoteStatus)
			}
			if n := promtest.CollectAndCount(r.e.metrics, "narad_fanout_remote_state", "narad_fanout_remote_lag_seconds"); n != 2 {
				t.Errorf("%d series, want the state and the lag", n)
			}
			r.fs.ClearRules()
			r.pump(func() bool {
				c := listed()
				return c.State == sender.Running && c.LagMessages == 0 && c.LagSeconds == 0
			}, "it goes on by itself")
			if n := taken.Load(); n < 2 {
				t.Errorf("%d records were sent, want both", n)
			}
		})
	}
}

func TestRC28ACursorWhoseDiskHangsSaysSo(t *testing.T) {
	r := newRig(t, withRemote(target(func([]string) bool { return true })))
	r.topic("p", 1)
	r.commit("p", 0, "cold")
	r.reopen()
	r.commit("p", 0, "opens the log")
	hang, letGo := context.WithCancel(t.Context())
	defer letGo()
	r.fs.Fail(disktest.Rule{Op: disktest.OpRead, Path: "*.log", Hang: hang.Done()})
	r.attachRemote()
	p, _ := r.rep.Topic("p")
	r.pump(func() bool {
		r.clk.Advance(5 * time.Second)
		c := r.e.Children(t.Context(), p)[0]
		return c.State == sender.SourceFailing && c.LagSeconds >= 60
	}, "the source is failing")
	letGo()
	r.pump(func() bool {
		c := r.e.Children(t.Context(), p)[0]
		return c.State == sender.Running && c.LagMessages == 0
	}, "it goes on by itself")
}

func TestRC25ALinkThatAProxyRefusesBacksOff(t *testing.T) {
	var checks atomic.Int64
	r := newRig(t, withRemote(http.HandlerFunc(func(w http.ResponseWriter, q *http.Request) {
		if strings.HasPrefix(q.URL.Path, "/v1/topics/") {
			checks.Add(1)
		}
		w.Header().Set("Retry-After", "10")
		http.Error(w, "a page of a proxy", http.StatusForbidden)
	})))
	r.topic("p", 1)
	r.attachRemote()
	r.pump(func() bool { r.clk.Advance(time.Second); return checks.Load() >= 5 }, "the target is checked again")
	if took := r.clk.Now().Sub(epoch0); took < 20*time.Second { // the new remote and the new stub may each cause one
		t.Errorf("5 checks in %v, want them 10 s apart", took)
	}
}

func TestRC28APartitionThatCannotBeLookedAtIsFailing(t *testing.T) {
	for name, c := range map[string]struct {
		fault disktest.Rule
		hangs bool
	}{
		"its position fails": {fault: disktest.Rule{Op: disktest.OpOpen, Path: "*fanout-*", Err: syscall.EACCES}},
		"its log fails":      {fault: disktest.Rule{Path: "p00000", Err: syscall.EACCES}},
		"its position hangs": {disktest.Rule{Op: disktest.OpOpen, Path: "*fanout-*"}, true},
		"its log hangs":      {disktest.Rule{Op: disktest.OpOpen, Path: "*.log"}, true},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, withRemote(target(func([]string) bool { return true })))
			r.topic("p", 1)
			r.commit("p", 0, "cold")
			r.reopen()
			hang, letGo := context.WithCancel(t.Context())
			defer letGo()
			if c.hangs {
				c.fault.Hang = hang.Done()
			}
			r.fs.Fail(c.fault)
			r.attachRemote()
			p, _ := r.rep.Topic("p")
			var told atomic.Pointer[Child]
			var listings sync.WaitGroup // the early ones wait for the disk
			r.pump(func() bool {
				r.clk.Advance(time.Minute)
				listings.Go(func() {
					if got := r.e.Children(t.Context(), p)[0]; got.NeedsAttention {
						told.Store(&got)
					}
				})
				return told.Load() != nil
			}, "the child needs attention")
			if got := told.Load(); got.State != sender.SourceFailing || got.LagSeconds < 60 || got.LagComplete && got.LagMessages == 0 {
				t.Errorf("listed as %+v, %+v", got, got.RemoteStatus)
			}
			r.fs.ClearRules()
			letGo()
			listings.Wait()
			r.caughtUp("p", "c")
		})
	}
}

func TestRC27ALogThatIsLostUnderItsCursorIsSent(t *testing.T) {
	const dir = dataDir + "/topics/p/p00000"
	for name, anew := range map[string][]string{"shorter": {"a"}, "longer": {"a", "b", "c"}} {
		t.Run(name, func(t *testing.T) {
			var taken sync.Map
			r := newRig(t, withRemote(target(func(keys []string) bool {
				if _, old := taken.Load("old"); old && keys[0] != "a" {
					t.Errorf("%v came first: a target would take what it overtook for repeats", keys)
				}
				taken.Store(keys[0], true)
				return true
			})))
			r.topic("p", 1)
			r.commit("p", 0, "old", "older")
			r.attachRemote()
			r.caughtUp("p", "c")
			r.reopen()
			r.pump(func() bool {
				c := r.e.set.get(cursorKey{"p", 0, "c"})
				return c != nil && c.high.Load() == 2
			}, "the cursor has looked at the closed log")
			must(t, r.fs.Rename(dir, dataDir+"/lost"))
			r.commit("p", 0, anew...)
			r.pump(func() bool { _, ok := taken.Load("a"); return ok }, "the new log is sent")
			r.caughtUp("p", "c")
		})
	}
}

// A start behind 0 has Rewind put a file of the same epoch beside the new log.
func TestRC27ALogThatIsLostWhileThePositionIsUnsavedIsSent(t *testing.T) {
	for start := range int64(2) {
		t.Run(fmt.Sprint("from ", start), func(t *testing.T) {
			var taken sync.Map
			r := newRig(t, func(r *rig) { r.idle = 30 * time.Minute }, withRemote(target(func(keys []string) bool {
				for _, k := range keys {
					taken.Store(k, true)
				}
				return true
			})))
			has := func(k string) bool { _, ok := taken.Load(k); return ok }
			r.topic("p", 1)
			r.commit("p", 0, "old", "saved")
			r.attachRemote(start)
			r.caughtUp("p", "c")
			r.fs.Fail(disktest.Rule{Op: disktest.OpWrite, Path: "fanout-c.offset*"})
			r.commit("p", 0, "unsaved")
			r.pump(func() bool { return r.fs.Fired() > 0 }, "the position is not written")
			r.pump(func() bool {
				r.clk.Advance(time.Minute)
				all, _ := r.reg.Gather()
				for _, f := range all {
					if f.GetName() == "narad_idle_logs_evicted_total" {
						return f.Metric[0].GetCounter().GetValue() > 0
					}
				}
				return false
			}, "the idle log is closed")
			tries := r.fs.Fired()
			r.pump(func() bool { return r.fs.Fired() > tries }, "the cursor waits for its next try")
			must(t, r.fs.Rename(dataDir+"/topics/p/p00000", dataDir+"/lost"))
			r.fs.ClearRules()
			r.commit("p", 0, "a", "b", "c", "d")
			r.pump(func() bool { return has("d") }, "the new log is sent")
			if !has("a") || !has("b") || !has("c") {
				t.Errorf("sent: a %t, b %t, c %t", has("a"), has("b"), has("c"))
			}
		})
	}
}

func TestRC28ACursorThatIsNotStartedSaysSo(t *testing.T) {
	r := newRig(t, withRemote(target(func([]string) bool { return true })))
	r.rep.set(func() { r.rep.behind = metastore.ErrNotCurrent })
	r.pass(2 * reconcileEvery)
	r.topic("p", 1)
	r.commit("p", 0, "a", "b")
	r.attachRemote()
	series := func() int {
		return promtest.CollectAndCount(r.e.metrics, "narad_fanout_remote_state", "narad_fanout_remote_lag_seconds")
	}
	r.pump(func() bool { r.clk.Advance(5 * time.Second); return r.listed("p").NeedsAttention }, "the child needs attention")
	if c := r.listed("p"); c.State != sender.SourceFailing || c.LagSeconds < 60 || c.LagMessages != 2 || series() != 2 {
		t.Errorf("listed as %+v, %+v, with %d series", c, c.RemoteStatus, series())
	}
	r.rep.set(func() { r.rep.behind = nil })
	r.pump(func() bool {
		c := r.listed("p")
		return c.State == sender.Running && c.LagMessages == 0 && c.LagSeconds == 0 && series() == 2
	}, "it begins by itself")
}
