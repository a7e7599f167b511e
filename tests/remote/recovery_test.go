package remote

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/narad-mq/narad/client"
	"github.com/narad-mq/narad/internal/storage/datadir"
	"github.com/narad-mq/narad/internal/testing/testutil"
)

// The target and its proxies give up on a slow body long before the sender does, each in its own way.
func TestRC22BatchThatTheFarEndGivesUpOnIsHalved(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	p := newPair(t, 1)
	p.link(func(x *exchange) {
		switch n := len(x.body); {
		case n > 480<<10:
			x.Header().Set("Content-Type", "application/json")
			x.WriteHeader(http.StatusBadRequest)
			fmt.Fprint(x, `{"error":"the request body did not arrive in time","code":"body_unreadable"}`)
		case n > 240<<10:
			x.cut()
		case n > 120<<10:
			x.WriteHeader(http.StatusGatewayTimeout)
		default:
			x.pass()
		}
	})
	payloads := slices.Repeat([]string{strings.Repeat("x", 10<<10)}, 60)
	p.produce(payloads...)
	p.attach(1)
	p.arrived(payloads...)
}

// One lane is stuck at the position, the others are ahead of it, and then the target is made again.
func TestRC23NewTargetGetsAllFromThePositionOn(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	p := newPair(t, 1)
	p.link(func(x *exchange) {
		if bytes.Contains(x.body, []byte(`"source_offset":0,`)) {
			x.refuse(400, "message 0: no")
		} else {
			x.pass()
		}
	})
	ms := numbered(50)
	for i := range ms {
		ms[i].Pin = client.Partition(0)
	}
	must(p.source.ProduceBatchCommitted(t.Context(), topic, ms))(t)
	p.attach(8)
	p.await("rejected_record", 50)
	must(0, p.target.DeleteTopic(t.Context(), topic))(t)
	p.target.create(t)
	p.link((*exchange).pass)
	must(p.source.ResumeChild(t.Context(), topic, child, true))(t)
	p.await("running", 0)
	p.same()
}

func TestRC27LogThatBeginsAnewIsSent(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	p := newPair(t, 1)
	p.produce("before", "the", "attach")
	must(p.source.AttachRemote(t.Context(), topic, child, client.AttachRemote{Remote: west}))(t)
	want := []string{"first"}
	p.produce(want...)
	p.await("running", 0)
	nextSecond := time.After(time.Second) // by which the target tells a new record from a repeat

	n := p.source.nodes[0]
	n.Addr = strings.TrimPrefix(n.URL, "http://")
	n.Kill()
	must(0, os.RemoveAll(must(datadir.PartitionDir(n.Dir, topic, 0))(t)))(t)
	n.Start()
	<-nextSecond
	anew := []string{"a", "b", "c", "d"}
	for _, payload := range anew {
		p.produce(payload)
	}
	p.arrived(append(want, anew...)...)
}

// The target has a batch whose answer was lost. Then the source gets another user there, and another cluster id.
func TestRC29AnOriginLastsAsLongAsItsAttach(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	p := newPair(t, 1)
	var unanswered atomic.Pointer[[]byte]
	p.link(func(x *exchange) {
		if x.records() == 0 {
			x.pass()
			return
		}
		x.unheard(t.Context()).pass()
		unanswered.Store(&x.body)
		x.cut()
	})
	p.produce(`"one"`, `"two"`)
	p.attach(1)
	testutil.Eventually(t, patience, func() bool { return unanswered.Load() != nil && p.target.end(t) == 2 }, "the target to have the batch")
	must(p.target.CreateUser(t.Context(), "second", password, client.Grant{Action: client.ActionProduce, Patterns: []string{topic}}))(t)
	must(p.source.UpdateRemote(t.Context(), west, client.RemoteSettings{Username: "second", Password: password}))(t)
	n := p.source.nodes[0]
	n.Addr = strings.TrimPrefix(n.URL, "http://")
	n.Kill()
	offline(t, n, "cluster", "recover", "--yes")
	p.link((*exchange).pass)
	n.Start()
	until(t, func() error {
		_, err := p.source.ResumeChild(t.Context(), topic, child, false)
		return err
	})
	p.await("running", 0)
	if n := p.target.end(t); n != 2 {
		t.Errorf("the target has stored %d messages, want 2", n)
	}
	var batch struct{ Origin string }
	if err := json.Unmarshal(*unanswered.Load(), &batch); err != nil || n.Logged(batch.Origin) || p.target.nodes[0].Logged(batch.Origin) {
		t.Errorf("a log shows the origin %q (%v)", batch.Origin, err)
	}
}
