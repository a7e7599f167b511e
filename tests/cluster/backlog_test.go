package cluster

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/narad-mq/narad/client"
	"github.com/narad-mq/narad/internal/testing/testutil"
)

// Each purge and seek is followed at once by the end of a node that led a part of it.
func TestQ39PurgeAndSeekOutliveTheirLeaders(t *testing.T) {
	c, ctx := formCopied(t, 3), t.Context()
	const topic, messages = "orders", 30
	asked := func() *client.Client { return c.living()[0].client() }
	done := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	repeat := func(what string, do func() (any, error)) { // as an operator would, while partitions move
		t.Helper()
		testutil.Eventually(t, patience, func() bool { _, err := do(); return err == nil }, what)
	}
	holds := func(when string, ready int64) {
		t.Helper()
		testutil.Eventually(t, patience, func() bool {
			d, err := asked().DescribeTopic(ctx, topic)
			var end int64
			for _, p := range d.PartitionStats {
				end += p.HighWatermark
			}
			return err == nil && !d.Partial && end == messages && d.Messages.Ready == ready
		}, "the depth "+when)
	}
	done(asked().CreateTopic(ctx, client.CreateTopic{Name: topic, Partitions: 3}))
	for i := range messages {
		done(asked().ProduceCommitted(ctx, topic, client.Message{Payload: []byte("1"), Pin: client.Partition(i % 3)}))
	}
	repeat("a purge", func() (any, error) { return asked().Purge(ctx, topic, client.PurgeOptions{}) })
	away := c.followers()[0]
	over := c.stop(away)
	holds("after a purge and a hand-over", 0)
	c.revive(over, away)
	c.whole(topic)

	repeat("a seek", func() (any, error) { return asked().Seek(ctx, topic, client.Oldest, client.Pin{}) })
	over = c.kill(away)
	c.ledByOthers(topic, away)
	holds("after a seek backwards and a takeover", messages)

	repeat("a purge of storage", func() (any, error) { return asked().Purge(ctx, topic, client.PurgeOptions{Storage: true}) })
	c.kill(c.living()...)()
	c.revive(over, c.initial...)
	c.whole(topic)
	holds("after a purge of storage that one node missed, and the end of all", 0)
	wantNoRecords(t, topic, c.initial...)
	repeat("a commit on the purged copies", func() (any, error) {
		return asked().ProduceCommitted(ctx, topic, client.Message{Payload: []byte("1")})
	})
}

func wantNoRecords(t *testing.T, topic string, nodes ...*node) {
	t.Helper()
	for _, n := range nodes {
		segments, err := filepath.Glob(filepath.Join(n.Dir, "topics", topic, "*", "*.log"))
		if err != nil || len(segments) == 0 {
			t.Fatalf("segments of %s: %v, %v", n.ID, segments, err)
		}
		for _, name := range segments {
			if info, err := os.Stat(name); err == nil && info.Size() > 0 {
				t.Errorf("%s still has %d bytes", name, info.Size())
			}
		}
	}
}
