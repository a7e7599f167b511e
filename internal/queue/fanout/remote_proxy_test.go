package fanout

import (
	"bytes"
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/remote/sender"
)

// gatewaySays refuses in JSON, but not as Narad does.
func gatewaySays(w http.ResponseWriter, status int) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_, _ = w.Write([]byte(`{"error":"a gateway says no"}`))
}

func TestRC22ARecordThatAProxyCutsIsNarrowedDown(t *testing.T) {
	for name, status := range map[string]int{"hangs up, and is skipped": 0, "answers 502 for a while": 502, "redirects": 302, "answers 500 in JSON": 500} {
		t.Run(name, func(t *testing.T) {
			var taken atomic.Int64
			var over atomic.Bool
			fine := target(func(keys []string) bool { return keys[0] != "" && taken.Add(int64(len(keys))) > 0 })
			r := newRig(t, withRemote(http.HandlerFunc(func(w http.ResponseWriter, q *http.Request) {
				switch {
				case over.Load() || !bytes.Contains(batchOf(q), []byte("poison")):
					fine(w, q)
				case status == 0:
					panic(http.ErrAbortHandler)
				case status == 500:
					gatewaySays(w, status)
				default:
					http.Error(w, "a page of a proxy", status)
				}
			})))
			r.topic("p", 1)
			r.commit("p", 0, "a", "b", "c", "poison", "d", "e")
			r.attachRemote()
			var c Child
			r.pump(func() bool { r.clk.Advance(time.Second); c = r.listed("p"); return c.BlockedAt != nil }, "the child is blocked")
			if c.State != "rejected_record" || c.BlockedAt.Offset != 3 || taken.Load() != 3 {
				t.Fatalf("%s at %+v after %d records, want offset 3 and all before it", c.State, c.BlockedAt, taken.Load())
			}
			want := int64(6)
			if over.Store(status != 0); status == 0 {
				want--
				r.edit("c", func(v *model.TopicView) {
					v.Remote.Skip, v.Remote.SkipCommittedAt = map[int][]int64{0: {3}}, map[int]map[int64]int64{0: {3: c.BlockedAt.CommittedAt}}
				})
			}
			r.pump(func() bool {
				r.clk.Advance(time.Second)
				c = r.listed("p")
				return c.State == sender.Running && c.BlockedAt == nil && taken.Load() == want
			}, "the rest is sent")
		})
	}
}

func TestRC22AnOutageBlamesNoRecord(t *testing.T) {
	for name, c := range map[string]struct {
		status int
		body   string
		empty  bool // fails too
		older  bool
	}{
		"503": {503, "busy", false, false}, "of all batches": {502, "down", true, false},
		"of Narad":          {500, `{"error":"produce failed","code":"internal"}`, false, false},
		"of an older Narad": {500, `{"error":"produce failed"}`, false, true},
	} {
		t.Run(name, func(t *testing.T) {
			var batches atomic.Int64
			fine := target(func([]string) bool { return false }) // it gets only empty batches
			r := newRig(t, withRemote(http.HandlerFunc(func(w http.ResponseWriter, q *http.Request) {
				if c.older && bytes.Contains(bodyOf(q), []byte(`"origin"`)) {
					w.Header().Set("Content-Type", "application/json")
					w.WriteHeader(http.StatusBadRequest)
					_, _ = w.Write([]byte(`{"error":"invalid json: unknown"}`))
					return
				}
				if batchOf(q) != nil {
					batches.Add(1)
				} else if !c.empty || q.ContentLength != int64(len(`{"messages":[{}]}`)) {
					fine(w, q)
					return
				}
				w.Header().Set("Content-Type", "application/json")
				w.WriteHeader(c.status)
				_, _ = w.Write([]byte(c.body))
			})))
			r.topic("p", 1)
			r.commit("p", 0, "a")
			r.attachRemote()
			r.pump(func() bool {
				r.clk.Advance(time.Second)
				if at := r.listed("p").BlockedAt; at != nil {
					t.Fatalf("blocked at %+v", at)
				}
				return batches.Load() >= 6
			}, "it is tried again and again")
		})
	}
}
