package fanout

import (
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

func TestRC25ACheckStandsInForAProbeThatAProxyAnswers(t *testing.T) {
	page := func(status int) func(http.ResponseWriter) {
		return func(w http.ResponseWriter) { http.Error(w, "a page of a proxy", status) }
	}
	for name, refuse := range map[string]func(http.ResponseWriter){
		"401": page(401), "429": page(429), "503": page(503),
		"401 in JSON": func(w http.ResponseWriter) { gatewaySays(w, 401) },
		"hangs up":    func(http.ResponseWriter) { panic(http.ErrAbortHandler) },
	} {
		t.Run(name, func(t *testing.T) {
			var taken atomic.Int64
			fine := target(func(keys []string) bool { return taken.Add(int64(len(keys))) > 0 })
			r := newRig(t, withRemote(http.HandlerFunc(func(w http.ResponseWriter, q *http.Request) {
				if strings.HasPrefix(q.URL.Path, "/v1/topics/") {
					fine(w, q)
					return
				}
				refuse(w)
			})))
			r.topic("p", 1)
			r.commit("p", 0, "a")
			r.attachRemote()
			r.pump(func() bool { r.clk.Advance(time.Second); return taken.Load() == 1 }, "the record is sent")
		})
	}
}

func TestRC25AProxys401ForOneTopicsBatchesHoldsUpNoOtherLink(t *testing.T) {
	var good, others atomic.Int64
	fine := counting(&good, &others)
	r := newRig(t, withRemote(http.HandlerFunc(func(w http.ResponseWriter, q *http.Request) {
		if strings.Contains(q.URL.Path, "/bad/") && batchOf(q) != nil {
			gatewaySays(w, 401)
			return
		}
		fine(w, q)
	})))
	r.linkWest("good", 1, 1)
	r.linkWest("bad", 1, 1)
	r.commit("bad", 0, "x")
	r.pump(func() bool { return r.listed("bad").State == "auth_failed" }, "the batch is refused")
	r.commit("good", 0, "good")
	r.pump(func() bool {
		if state := r.listed("good").State; state == "auth_failed" {
			t.Fatalf("the other link is %s", state)
		}
		return good.Load() == 1
	}, "the other link sends")
}
