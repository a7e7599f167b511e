package remote

import (
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/narad-mq/narad/client"
	"github.com/narad-mq/narad/internal/testing/testutil"
)

// flood produces batches of 1,000 messages, 24 at once as 3 partitions of 8 lanes do, and returns the
// messages per second until the region has committed them.
func flood(b *testing.B, through *client.Client, to *region, batches int) float64 {
	var group errgroup.Group
	group.SetLimit(24)
	ms, goal, began := numbered(1000), to.end(b)+int64(batches)*1000, time.Now()
	for range batches {
		group.Go(func() error { return through.ProduceBatch(b.Context(), topic, ms) })
	}
	must(0, group.Wait())(b)
	testutil.Eventually(b, patience, func() bool { return to.end(b) >= goal }, "the commits")
	return float64(batches) * 1000 / time.Since(began).Seconds()
}

// A remote child that has a backlog, against batch produce over the same link. Run with -benchtime 1x.
func BenchmarkThroughput(b *testing.B) {
	const batches = 1000
	for _, delay := range []time.Duration{0, 50 * time.Millisecond} {
		b.Run(delay.String(), func(b *testing.B) {
			p := newPair(b, 1)
			flood(b, p.source.Client, p.source, batches)
			var first atomic.Pointer[time.Time]
			p.link(func(x *exchange) {
				if first.Load() == nil && x.records() > 0 {
					first.CompareAndSwap(nil, new(time.Now()))
				}
				slowed(delay)(x)
			})
			p.attach(8)
			p.await("running", 0)
			sent := batches * 1000 / time.Since(*first.Load()).Seconds()
			direct := flood(b, must(client.New(p.url, client.WithBasicAuth("replicator", password)))(b), p.target, batches)
			b.ReportMetric(sent, "child-msgs/s")
			b.ReportMetric(direct, "produce-msgs/s")
			b.ReportMetric(sent/direct, "ratio")
		})
	}
}

// Single produces at the source while its child sends, against while it has none, in turns. A real target
// takes its share of the same processors and the same disk; where the link accepts batches in its place,
// the source pays for its own work alone, as it does when the target is elsewhere. Run with -benchtime 1x.
func BenchmarkCostToProducers(b *testing.B) {
	b.Run("target on the same processors", func(b *testing.B) { costToProducers(b, newPair(b, 1), (*exchange).pass) })
	b.Run("target on another processor", func(b *testing.B) {
		p := newPair(b, 1)
		confine(b, "0", os.Getpid(), p.source.nodes[0].Pid()) // the link too is at the source's cost
		confine(b, "1", p.target.nodes[0].Pid())
		defer confine(b, "0-1023", os.Getpid())
		costToProducers(b, p, (*exchange).pass)
	})
	b.Run("link accepts", func(b *testing.B) {
		costToProducers(b, newPair(b, 1), func(x *exchange) {
			if x.records() == 0 {
				x.pass()
				return
			}
			x.Header().Set("Content-Type", "application/json")
			x.WriteHeader(http.StatusAccepted)
			fmt.Fprintf(x, `{"accepted":%d}`, x.records())
		})
	})
}

// confine has processes run on some processors only.
func confine(b *testing.B, processors string, pids ...int) {
	for _, pid := range pids {
		if out, err := exec.Command("taskset", "--all-tasks", "--cpu-list", "--pid", processors, fmt.Sprint(pid)).CombinedOutput(); err != nil {
			b.Skipf("taskset: %v: %s", err, out)
		}
	}
}

func costToProducers(b *testing.B, p *pair, link func(*exchange)) {
	ms := numbered(15_000)
	p.link(link)
	produce := func() time.Duration {
		var group errgroup.Group
		group.SetLimit(32)
		began := time.Now()
		for _, m := range ms {
			group.Go(func() error { return p.source.Produce(b.Context(), topic, m) })
		}
		must(0, group.Wait())(b)
		return time.Since(began)
	}
	var with, without time.Duration
	for range 12 {
		without += produce()
		must(p.source.AttachRemote(b.Context(), topic, child, client.AttachRemote{Remote: west}))(b)
		p.produce("the cursors run")
		p.await("running", 0)
		with += produce()
		until(b, func() error { return p.source.Detach(b.Context(), topic, child) })
	}
	b.ReportMetric(without.Seconds()/with.Seconds(), "ratio")
}
