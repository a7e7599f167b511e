package fanout

import (
	"bytes"
	"encoding/json"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/remote/sender"
)

// batchOf is the body of a request if it has records, and leaves it to be read again.
func batchOf(q *http.Request) []byte {
	body := bodyOf(q)
	if !bytes.Contains(body, []byte(`"payload":`)) {
		return nil
	}
	return body
}

// bodyOf leaves the body to be read again.
func bodyOf(q *http.Request) []byte {
	body, _ := io.ReadAll(q.Body)
	q.Body = io.NopCloser(bytes.NewReader(body))
	return body
}

// edit changes a copy of a topic's view, and puts it in its place.
func (r *rig) edit(name string, f func(*model.TopicView)) {
	was, _ := r.rep.Topic(name)
	v := *was
	if v.Remote != nil {
		v.Remote = new(*v.Remote)
	}
	f(&v)
	r.rep.change(map[string]*model.TopicView{name: &v})
	r.opt.Remote.Sender.TopicChanged(name, &v)
}

func (r *rig) listed(parent string) Child {
	v, _ := r.rep.Topic(parent)
	return r.e.Children(r.t.Context(), v)[0]
}

// firstIsLast has the only slot held by one of some partitions with a turn, until it gets this status.
// No batch may follow; 0 = the target refuses a record, after a pause.
func firstIsLast(t *testing.T, partitions, status int) {
	var batches atomic.Int64
	answer, refuses := make(chan struct{}), target(func([]string) bool { return false })
	r := newRig(t, withRemote(http.HandlerFunc(func(w http.ResponseWriter, q *http.Request) {
		if batchOf(q) != nil {
			batches.Add(1)
			select {
			case <-answer:
			case <-t.Context().Done():
			}
			if status != 0 {
				w.Header().Set("Retry-After", "60")
				w.Header().Set("Content-Type", "application/json")
				w.WriteHeader(status)
				_, _ = w.Write([]byte(`{"error":"no","code":"refused"}`))
				return
			}
		}
		refuses(w, q)
	})))
	r.topic("p", partitions)
	for p := range partitions {
		r.commit("p", p, "a", "b")
	}
	r.attachRemote()
	r.pump(func() bool { return batches.Load() == 1 && r.inSlabs.Load() >= int64(2*partitions) }, "all have a turn")
	r.pass(time.Second)
	if status == 0 {
		r.edit("c", func(v *model.TopicView) { v.Remote.Paused = true })
	}
	close(answer)
	for range 200 { // the clock stands, so no backoff ends
		<-time.After(pumpPace * 10)
	}
	if n := batches.Load() - 1; n > 0 {
		t.Errorf("%d more batches were sent", n)
	}
}

func TestRC9APauseStopsRequestsThatWait(t *testing.T) {
	t.Run("for a slot", func(t *testing.T) { firstIsLast(t, 8, 0) })
	t.Run("to narrow a batch down", func(t *testing.T) { firstIsLast(t, 1, 0) })
}

func TestRC25ARemoteThatFailsStopsRequestsThatWait(t *testing.T) {
	for _, status := range []int{http.StatusUnauthorized, http.StatusTooManyRequests} {
		t.Run(http.StatusText(status), func(t *testing.T) { firstIsLast(t, 8, status) })
	}
}

func TestRC25OneTopicThatDoesNotAnswerHoldsUpNoOther(t *testing.T) {
	var checks, taken atomic.Int64
	var down, hangs, hung atomic.Bool
	fine := target(func(keys []string) bool { return taken.Add(int64(len(keys))) > 0 })
	r := newRig(t, withRemote(http.HandlerFunc(func(w http.ResponseWriter, q *http.Request) {
		switch {
		case !down.Load() || !strings.Contains(q.URL.Path, "/other/"):
			fine(w, q)
		case hangs.Load():
			hung.Store(true)
			<-q.Context().Done()
		case q.Method == http.MethodGet:
			hangs.Store(checks.Add(1) == 2)
			fallthrough
		default:
			panic(http.ErrAbortHandler)
		}
	})))
	r.topic("p", 1)
	r.attachRemote()
	r.topic("q", 1)
	r.topic("d", 0)
	r.edit("d", func(v *model.TopicView) { v.Remote = &model.RemoteChild{Name: "west", Topic: "other", Lanes: 1} })
	r.link("q", "d", 0, []int64{})
	r.pump(func() bool { return r.listed("p").TargetVerifiedAt != nil && r.listed("q").TargetVerifiedAt != nil }, "both are checked")
	down.Store(true)
	r.commit("q", 0, "waits")
	r.pump(func() bool { return hung.Load() && r.listed("q").State != sender.Running }, "a check hangs after one that failed")
	r.commit("p", 0, "is sent")
	r.pump(func() bool { return taken.Load() == 1 }, "the other link sends")
}

func TestRC29NoOriginFollowsFromWhatIsListed(t *testing.T) {
	originOf := func() string { // of a cluster that shows the same names and ids as any other
		var sent atomic.Pointer[[]byte]
		fine := target(func([]string) bool { return true })
		r := newRig(t, withRemote(http.HandlerFunc(func(w http.ResponseWriter, q *http.Request) {
			if body := batchOf(q); body != nil {
				sent.Store(&body)
			}
			fine(w, q)
		})))
		r.topic("p", 1)
		r.topic("c", 0)
		r.edit("p", func(v *model.TopicView) { v.ID, v.Children = "0123456789abcdef", []string{"c"} })
		r.edit("c", func(v *model.TopicView) {
			v.ID, v.Parent, v.AttachEpoch, v.AttachOffsets = "123456789abcdef0", "p", "23456789abcdef01", []int64{}
			v.Remote = &model.RemoteChild{Name: "west", Topic: "p", Lanes: 1}
		})
		r.commit("p", 0, "a")
		r.caughtUp("p", "c")
		var batch struct{ Origin string }
		must(t, json.Unmarshal(*sent.Load(), &batch))
		return batch.Origin
	}
	if a, b := originOf(), originOf(); a == b {
		t.Errorf("both clusters send as %q", a)
	}
}

func TestRC11ASkipGivesUpNoLaterRecordOfItsOffset(t *testing.T) {
	r := newRig(t, withRemote(target(func(keys []string) bool { return keys[0] == "fine" })))
	r.topic("p", 1)
	r.commit("p", 0, "poison", "fine")
	r.attachRemote()
	var at *model.BlockedRecord
	blocked := func() bool { at = r.listed("p").BlockedAt; return at != nil }
	r.pump(blocked, "the child is blocked")
	r.edit("c", func(v *model.TopicView) {
		v.Remote.Skip, v.Remote.SkipCommittedAt = map[int][]int64{0: {0}}, map[int]map[int64]int64{0: {0: at.CommittedAt}}
	})
	r.caughtUp("p", "c")
	r.close()
	must(t, r.fs.Rename(dataDir+"/topics/p/p00000", dataDir+"/lost"))
	r.clk.Advance(time.Second)
	r.open()
	r.commit("p", 0, "precious")
	r.pump(blocked, "the child is blocked on the new record")
}
