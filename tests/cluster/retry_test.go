package cluster

import (
	"errors"
	"testing"
	"time"

	"github.com/narad-mq/narad/client"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/testing/testutil"
)

// Through an old and a new node, to an old and a new leader.
func TestQ43AReasonNeitherFailsNorEndsARollback(t *testing.T) {
	c := newCluster(t, 3)
	released, current := testutil.ReleaseBinary(t, testutil.ReleaseFormat2), testutil.Binary(t)
	n1, n2, n3 := c.nodes[0], c.nodes[1], c.nodes[2]
	n1.Binary, n2.Binary, n3.Binary = current, current, released
	c.start(c.nodes...)
	const topic = "reasons"
	testutil.Eventually(t, patience, func() bool {
		_, err := n1.client().EnsureTopic(t.Context(), client.CreateTopic{Name: topic, VisibilityTimeout: time.Hour})
		return err == nil
	}, "the topic")
	for partition := range 3 {
		pin := client.Partition(partition)
		testutil.Eventually(t, patience, func() bool {
			return n1.client().Produce(t.Context(), topic, client.Message{Payload: []byte("1"), Pin: pin}) == nil
		}, "a produce")
		for i, n := range []*node{n1, n1, n3, n3} {
			var ds []client.Delivery
			testutil.Eventually(t, patience, func() bool {
				ds, _ = n.client().Receive(t.Context(), topic, client.ReceiveOptions{Pin: pin, Wait: time.Second})
				return len(ds) > 0
			}, "the message")
			if err := n.client().NackWith(t.Context(), topic, ds[0].Handle, client.NackOptions{RetryAfter: time.Hour}); err == nil {
				t.Fatal("a delay was accepted")
			}
			o := client.NackOptions{Reason: "why"}
			var errs []error
			var err error
			if i%2 == 0 {
				err = n.client().NackWith(t.Context(), topic, ds[0].Handle, o)
			} else {
				errs, err = n.client().NackBatchWith(t.Context(), topic, []string{ds[0].Handle}, o)
			}
			if err := errors.Join(append(errs, err)...); err != nil {
				t.Fatalf("partition %d, nack %d: %v", partition, i, err)
			}
		}
	}
	n1.isMarked(model.DataFormat2)
}
