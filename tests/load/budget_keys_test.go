package load

import (
	"errors"
	"fmt"
	"net/http"
	"sync/atomic"
	"testing"

	"github.com/narad-mq/narad/client"
	"github.com/narad-mq/narad/internal/testing/testutil"
)

// Three million idempotency keys come to 24 partitions. The node takes those that fit its budget and rejects the
// rest. It forgets none that it took, also after a crash, and has room again when the topic is deleted.
func TestP26ThreeMillionKeysFitTheBudget(t *testing.T) {
	const partitions, batches, batch, acceptedMin = 24, 3000, 1000, 1_500_000
	node := startLimited(t, containerLimit)
	connect := func() *client.Client {
		return node.Client(client.WithRetries(1), client.WithIdleConnections(idleWorkers))
	}
	c := connect()
	for _, name := range []string{"keys", "other"} {
		if _, err := c.CreateTopic(t.Context(), client.CreateTopic{Name: name, Partitions: partitions}); err != nil {
			t.Fatal(err)
		}
	}
	// A batch has one key and so one partition: it is stored or rejected as a whole.
	produce := func(topic string, b int) (accepted bool, err error) {
		ms := make([]client.Message, batch)
		for i := range ms {
			ms[i] = client.Message{Key: fmt.Append(nil, b), Payload: []byte("1"), IdempotencyKey: fmt.Sprint(b, "-", i)}
		}
		err = c.ProduceBatch(t.Context(), topic, ms)
		if e, ok := errors.AsType[*client.Error](err); ok && e.Status == http.StatusTooManyRequests && e.Code == "too_many_idempotency_keys" && e.RetryAfter > 0 {
			return false, nil
		}
		return err == nil, err
	}
	var accepted [batches]bool
	var count atomic.Int64
	workers(t, batches, func(b int) (err error) {
		if accepted[b], err = produce("keys", b); accepted[b] {
			count.Add(batch)
		}
		return err
	})
	t.Logf("%d keys accepted in %s", count.Load(), mib(poolMetric(t, node, "used_bytes", "dedup")))
	if n := count.Load(); n < acceptedMin || n == batches*batch {
		t.Errorf("%d keys were accepted, want %d or more, and not all", n, acceptedMin)
	}

	retry := func() {
		t.Helper()
		workers(t, batches/10, func(i int) error {
			if !accepted[10*i] {
				return nil
			}
			if ok, err := produce("keys", 10*i); err != nil || !ok {
				return errors.Join(errors.New("a retry of known keys was not accepted"), err)
			}
			return nil
		})
		if n := storedIn(t, c, "keys"); n != count.Load() {
			t.Errorf("%d messages are stored, %d were accepted", n, count.Load())
		}
		wantPeakBelow(t, node, containerBytes)
	}
	retry()
	node.Kill()
	node.Start()
	c = connect()
	retry()

	if err := c.DeleteTopic(t.Context(), "keys"); err != nil {
		t.Fatal(err)
	}
	testutil.Eventually(t, patience, func() bool { return poolMetric(t, node, "used_bytes", "dedup") == 0 }, "the deleted topic's keys to be freed")
	if ok, err := produce("other", 0); !ok {
		t.Errorf("new keys are not accepted after that: %v", err)
	}
}
