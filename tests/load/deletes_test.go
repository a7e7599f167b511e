package load

import (
	"context"
	"crypto/rand"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"testing"
	"time"

	"github.com/narad-mq/narad/client"
	"github.com/narad-mq/narad/internal/storage/disk"
	"github.com/narad-mq/narad/internal/testing/testutil"
)

// fillTopic creates a topic and commits about the given number of megabytes to it.
func fillTopic(tb testing.TB, c *client.Client, topic client.CreateTopic, megabytes int) {
	tb.Helper()
	if _, err := c.EnsureTopic(tb.Context(), topic); err != nil {
		tb.Fatal(err)
	}
	ms := make([]client.Message, 10)
	for i := range ms {
		ms[i].Payload = make([]byte, 100_000)
		ms[i].Pin = client.Partition(i % topic.Partitions)
		rand.Read(ms[i].Payload)
	}
	for range megabytes {
		if err := c.ProduceBatch(tb.Context(), topic.Name, ms); err != nil {
			tb.Fatal(err)
		}
	}
	testutil.Eventually(tb, time.Minute, func() bool {
		d, err := c.DescribeTopic(tb.Context(), topic.Name)
		return err == nil && d.Messages != nil && d.Messages.Ready == int64(megabytes*len(ms))
	}, "all messages committed")
}

// freed reports whether the node has no file of the topic left, neither in topics/ nor in the trash.
func freed(dir, topic string) bool {
	left, _ := filepath.Glob(filepath.Join(dir, "topics", topic+"*", "*", "*.log"))
	trash, _ := os.ReadDir(filepath.Join(dir, "trash"))
	return len(left)+len(trash) == 0
}

func TestLargeFilesAreRemovedThroughTheTrash(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("files are unlinked directly")
	}
	dir := t.TempDir()
	if space, err := (disk.OS{}).Space(dir); err != nil || space.Available < 4<<30 {
		t.Skip("an almost full disk does not use the trash")
	}
	node := testutil.NewNode(t, dir)
	node.Start()
	c := node.Client()
	for topic, remove := range map[string]func(context.Context, string) error{
		"deleted": c.DeleteTopic,
		"purged": func(ctx context.Context, topic string) error {
			_, err := c.Purge(ctx, topic, client.PurgeOptions{Storage: true})
			return err
		},
	} {
		fillTopic(t, c, client.CreateTopic{Name: topic, Partitions: 3}, 15)
		if err := os.RemoveAll(filepath.Join(dir, "trash")); err != nil {
			t.Fatal(err)
		}
		if err := remove(t.Context(), topic); err != nil {
			t.Fatal(err)
		}
		testutil.Eventually(t, time.Minute, func() bool {
			_, err := os.Stat(filepath.Join(dir, "trash"))
			first, _ := filepath.Glob(filepath.Join(dir, "topics", topic+"*", "*", disk.NumberedName(0, ".log")))
			left, ok := node.Metric("narad_trash_bytes")
			return err == nil && len(first) == 0 && freed(dir, "none") && ok && left == 0
		}, "the segment of the "+topic+" topic freed through the trash")
	}
}

// BenchmarkDelete deletes a topic of 570 MB while another gets 500 produces a second. It reports the p99 latency
// of those produces until the space is free as a ratio to the p99 before, and the same for the first second.
func BenchmarkDelete(b *testing.B) {
	for b.Loop() {
		dir := b.TempDir()
		node := testutil.NewNode(b, dir)
		node.Start()
		c := node.Client()
		fillTopic(b, c, client.CreateTopic{Name: "other", Partitions: 3}, 0)
		fillTopic(b, c, client.CreateTopic{Name: "large", Partitions: 3}, 570)
		steadyProduces(b, c, func(n int) bool { return n < 2*perSecond }) // the fill's writes end
		before := steadyProduces(b, c, func(n int) bool { return n < 3*perSecond })
		began := time.Now()
		var took time.Duration
		deleted := make(chan error, 1)
		go func() { deleted <- c.DeleteTopic(b.Context(), "large") }()
		during := steadyProduces(b, c, func(n int) bool {
			if took == 0 && n%25 == 0 && freed(dir, "large") {
				took = time.Since(began)
			}
			return n < perSecond || took == 0 && time.Since(began) < time.Minute
		})
		if err := <-deleted; err != nil || took == 0 {
			b.Fatalf("the topic's space was not freed: %v", err)
		}
		b.ReportMetric(p99(before), "p99-before-ms")
		b.ReportMetric(p99(during), "p99-during-ms")
		b.ReportMetric(p99(during)/p99(before), "during/before")
		b.ReportMetric(p99(during[:perSecond])/p99(before), "first-second/before")
		b.ReportMetric(took.Seconds(), "freed-s")
		node.Kill()
	}
}

const perSecond = 500

// steadyProduces sends perSecond produces a second, each without waiting for the earlier ones, while more
// returns true. It returns their latencies in order.
func steadyProduces(b *testing.B, c *client.Client, more func(sent int) bool) (took []time.Duration) {
	tick := time.NewTicker(time.Second / perSecond)
	defer tick.Stop()
	m := client.Message{Payload: make([]byte, 1024)}
	var results []chan time.Duration
	for ; more(len(results)); <-tick.C {
		result := make(chan time.Duration, 1)
		results = append(results, result)
		go func() {
			began := time.Now()
			if err := c.Produce(b.Context(), "other", m); err != nil {
				b.Error(err)
			}
			result <- time.Since(began)
		}()
	}
	for _, result := range results {
		took = append(took, <-result)
	}
	return took
}

// p99 returns the 99th percentile in milliseconds.
func p99(took []time.Duration) float64 {
	return slices.Sorted(slices.Values(took))[len(took)*99/100].Seconds() * 1000
}
