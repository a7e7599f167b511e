package client_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/narad-mq/narad/client"
	"github.com/narad-mq/narad/internal/testing/testutil"
)

func TestQ43ConsumeLeavesRetriesToTheTopic(t *testing.T) {
	c := dial(t, client.WithBackoff(time.Hour, time.Hour)) // a nack that the client delayed would never come
	topic := newTopic(t, c, client.CreateTopic{RetryBackoff: []time.Duration{time.Millisecond, time.Hour}, MaxDeliveries: 9})
	if err := c.Produce(t.Context(), topic, client.Message{Payload: []byte("1")}); err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() {
		done <- c.Consume(ctx, topic, func(_ context.Context, d client.Delivery) error {
			switch d.DeliveryCount {
			case 1:
				return errors.New("first")
			case 2:
				return client.RetryAfter(errors.New("second"), 0)
			}
			return client.DeadLetter(errors.New("no such address"))
		}, client.ConsumeOptions{Lease: time.Hour})
	}()
	var letters []client.Delivery
	testutil.Eventually(t, time.Minute, func() bool {
		letters, _ = c.Receive(t.Context(), topic+".dead", client.ReceiveOptions{Wait: time.Second})
		return len(letters) > 0
	}, "the dead letter")
	stop()
	if err := <-done; err != nil || letters[0].Headers["narad-reason"] != "no such address" || letters[0].Headers["narad-deliveries"] != "3" {
		t.Errorf("%+v, %v", letters, err)
	}
	if got, err := c.AlterTopic(t.Context(), topic, client.AlterTopic{RetryBackoff: new([]time.Duration)}); err != nil || got.RetryBackoff != nil {
		t.Errorf("after removing the backoff: %v, %v", got.RetryBackoff, err)
	}
}
