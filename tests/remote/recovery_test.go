package remote

import (
	"bytes"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/narad-mq/narad/client"
	"github.com/narad-mq/narad/internal/datadir"
	"github.com/narad-mq/narad/internal/testutil"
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
