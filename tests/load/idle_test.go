package load

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/narad-mq/narad/client"
	"github.com/narad-mq/narad/internal/testing/testutil"
)

// The figures of TestIdleTopicsCostNothing.
const (
	idleTopics  = 10_000
	idleStart   = 3 * time.Second // from exec to ready
	idleMemory  = 150 << 20
	idleWindow  = 5 * time.Second
	idleSpan    = 30 * time.Second
	idleTail    = time.Second // of a processor, for what follows the start
	idleShare   = 0.01        // of one core, after that
	idleWorkers = 32
	scrapeBytes = 2_000_000
)

func idleName(i int) string { return fmt.Sprintf("idle-%05d", i) }

// each calls f for every idle topic, several at once.
func each(t *testing.T, f func(i int) error) {
	t.Helper()
	var wg sync.WaitGroup
	for w := range idleWorkers {
		wg.Go(func() {
			for i := w; i < idleTopics && !t.Failed(); i += idleWorkers {
				if err := f(i); err != nil {
					t.Errorf("topic %d: %v", i, err)
				}
			}
		})
	}
	wg.Wait()
	if t.Failed() {
		t.FailNow()
	}
}

// idleCost returns the mean share of a core that p uses, and over how long. One sweep or garbage collection
// can exceed idleShare in a single window, so it measures on while the mean is too high.
func idleCost(p process) (share float64, over time.Duration) {
	var used time.Duration
	for {
		used, over = used+p.cpuOver(idleWindow), over+idleWindow
		if share = used.Seconds() / over.Seconds(); share < idleShare || over >= idleSpan {
			return share, over
		}
	}
}

// figures starts the node and holds it to the figures of idle topics.
func figures(t *testing.T, node *testutil.Node, what string) {
	t.Helper()
	began := time.Now()
	node.Start()
	took := time.Since(began)
	p := processOf(t, node)
	booted, starved := p.rss(), p.starved()
	tail := p.cpuOver(idleWindow) // the sweep and the collection that follow a start
	share, _ := idleCost(p)
	t.Logf("%s: ready after %v, %s resident at boot and %s later, %v of a processor in the first %v, then %.2f %% of a core, %d descriptors",
		what, took.Round(time.Millisecond), mib(booted), mib(p.rss()), tail, idleWindow, 100*share, p.files())
	if took-starved >= idleStart {
		t.Errorf("%s: ready after %v, of which %v without a processor; want less than %v with one", what, took, starved, idleStart)
	}
	if rss := max(booted, p.rss()); rss >= idleMemory {
		t.Errorf("%s: %s resident, want less than %s", what, mib(rss), mib(idleMemory))
	}
	if tail >= idleTail {
		t.Errorf("%s: %v of a processor in the first %v, want less than %v", what, tail, idleWindow, idleTail)
	}
	if share >= idleShare {
		t.Errorf("%s: %.2f %% of a core while idle, want less than %.0f %%", what, 100*share, 100*idleShare)
	}
}

// volume is a directory in memory where one can be mounted: most of the test's time
// would be the syncs that make ten thousand partitions.
func volume(t *testing.T) string {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "volume")
	if err := os.Mkdir(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	if os.Geteuid() == 0 {
		testutil.SmallVolume(t, dir, 1<<30)
	}
	return dir
}

func stop(t *testing.T, node *testutil.Node) {
	t.Helper()
	began := time.Now()
	if code := node.Stop(); code != 0 {
		t.Fatalf("stop: exit code %d", code)
	}
	t.Logf("stopped after %v", time.Since(began).Round(time.Millisecond))
}

// MET-7: with a partition open of each topic, /metrics is within its bound.
func smallScrape(t *testing.T, node *testutil.Node) {
	t.Helper()
	began := time.Now()
	resp, err := http.Get(node.URL + "/metrics")
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	size, err := io.Copy(io.Discard, resp.Body)
	t.Logf("a scrape: %d bytes in %v", size, time.Since(began).Round(time.Millisecond))
	if open, _ := node.Metric("narad_open_partition_logs"); err != nil || size >= scrapeBytes || open != idleTopics {
		t.Errorf("a scrape has %d bytes at %v open partitions, want less than %d at %d: %v", size, open, scrapeBytes, idleTopics, err)
	}
}

// O12: ten thousand topics that nobody uses cost a node little at start and nothing
// after it, whether they never held a message or each holds one.
func TestIdleTopicsCostNothing(t *testing.T) {
	needLinux(t)
	needFiles(t, idleTopics+1000)
	node := testutil.NewNode(t, volume(t))
	node.Start()
	c := node.Client(client.WithIdleConnections(idleWorkers))
	began := time.Now()
	each(t, func(i int) error {
		_, err := c.CreateTopic(t.Context(), client.CreateTopic{Name: idleName(i)})
		return err
	})
	t.Logf("%d topics created in %v, %s resident", idleTopics, time.Since(began).Round(time.Millisecond), mib(processOf(t, node).rss()))
	stop(t, node)
	figures(t, node, "topics without a message")

	c = node.Client(client.WithIdleConnections(idleWorkers))
	each(t, func(i int) error {
		return c.Produce(t.Context(), idleName(i), client.Message{Payload: []byte(`1`)})
	})
	testutil.Eventually(t, patience, func() bool {
		ms, err := c.Members(t.Context(), true) // scrapes of so many topics would take the dispatcher's processor
		return err == nil && ms[0].NodeStatus != nil && ms[0].NodeStatus.DispatchBacklog == 0
	}, "every message to be in its partition")
	p := processOf(t, node)
	t.Logf("each topic with a message: %s resident, %d descriptors", mib(p.rss()), p.files())
	smallScrape(t, node)
	stop(t, node)
	dirs, err := filepath.Glob(filepath.Join(node.Dir, "topics", "*", "p*"))
	if err != nil || len(dirs) != idleTopics {
		t.Errorf("%d partition directories, want %d: %v", len(dirs), idleTopics, err)
	}
	figures(t, node, "topics with a message each")

	node.Kill() // nothing was written since: the next start has nothing to recover
	figures(t, node, "after a kill")
}
