package client_test

import (
	"errors"
	"fmt"
	"net/http"
	"path"
	"sync/atomic"
	"testing"

	"github.com/narad-mq/narad/client"
)

func TestR9ReplayReadsInBatches(t *testing.T) {
	const messages = client.ReadMax + 1
	direct := dial(t)
	topic := newTopic(t, direct, client.CreateTopic{})
	ms := make([]client.Message, messages)
	for i := range ms {
		ms[i] = client.Message{Payload: fmt.Append(nil, i), Pin: client.Partition(0)}
	}
	for _, batch := range [][]client.Message{ms[:1], ms[1:]} {
		if _, err := direct.ProduceBatchCommitted(bg, topic, batch); err != nil {
			t.Fatal(err)
		}
	}
	for older, want := range map[bool]string{false: "2 batch reads, 0 single", true: "1 batch reads, 1001 single"} {
		var batches, singles atomic.Int64
		c := dialTo(t, newMeddler(t, func(w http.ResponseWriter, r *http.Request, forward func()) {
			switch path.Base(r.URL.Path) {
			case "consume":
				singles.Add(1)
			case "replay":
				if batches.Add(1); older {
					http.NotFound(w, r)
					return
				}
			}
			forward()
		}).URL)
		n := 0
		for d, err := range c.Replay(bg, topic, client.ReplayOptions{}) {
			if err != nil || string(d.Payload) != fmt.Sprint(n) {
				t.Fatalf("message %d: %+v, %v", n, d, err)
			}
			n++
		}
		if got := fmt.Sprintf("%d batch reads, %d single", batches.Load(), singles.Load()); n != messages || got != want {
			t.Errorf("%d messages by %s, want %d by %s", n, got, messages, want)
		}
		if ds, err := c.ReadBatch(bg, topic, 0, messages, 10); len(ds) != 0 || err != nil {
			t.Errorf("at the end: %v, %v", ds, err)
		}
		if _, err := c.ReadBatch(bg, "missing", 0, 0, 10); !errors.Is(err, client.ErrNotFound) {
			t.Errorf("a missing topic: %v", err)
		}
	}
}
