package fanout

import (
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

func TestRC25ACheckStandsInForAProbeThatAProxyAnswers(t *testing.T) {
	for _, status := range []int{401, 429, 503} {
		t.Run(http.StatusText(status), func(t *testing.T) {
			var taken atomic.Int64
			fine := target(func(keys []string) bool { return taken.Add(int64(len(keys))) > 0 })
			r := newRig(t, withRemote(http.HandlerFunc(func(w http.ResponseWriter, q *http.Request) {
				if strings.HasPrefix(q.URL.Path, "/v1/topics/") {
					fine(w, q)
					return
				}
				http.Error(w, "a page of a proxy", status)
			})))
			r.topic("p", 1)
			r.commit("p", 0, "a")
			r.attachRemote()
			r.pump(func() bool { r.clk.Advance(time.Second); return taken.Load() == 1 }, "the record is sent")
		})
	}
}
