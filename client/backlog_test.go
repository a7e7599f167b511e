package client_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/narad-mq/narad/client"
)

func TestQ31PeekPurgeAndSeek(t *testing.T) {
	t.Parallel()
	c := dial(t)
	topic := newTopic(t, c, client.CreateTopic{})
	ms := make([]client.Message, 150) // more than a page
	for i := range ms {
		ms[i] = client.Message{Payload: []byte("\xffabc"), Pin: client.Partition(1)}
	}
	if _, err := c.ProduceBatchCommitted(bg, topic, ms); err != nil {
		t.Fatal(err)
	}
	var n int64
	for m, err := range c.Peek(bg, topic, client.PeekOptions{PreviewBytes: 2}) {
		if err != nil || m.Offset != n || string(m.Payload) != "\xffa" || m.Size != 4 {
			t.Fatalf("message %d: %+v, %v", n, m, err)
		}
		n++
	}
	if done, err := c.Purge(bg, topic, client.PurgeOptions{}); err != nil || n != 150 || done.Messages != n {
		t.Errorf("%d seen, then %+v, %v", n, done, err)
	}
	if at, err := c.Seek(bg, topic, client.At(time.Unix(1, 0)), client.Partition(1)); err != nil || fmt.Sprint(at) != "[{1 0}]" {
		t.Errorf("seek: %v, %v", at, err)
	}
	if d, err := c.DescribeTopic(bg, topic); err != nil || d.Messages.Ready != n || d.Messages.OldestReadyAge <= 0 {
		t.Errorf("%+v, %v", d.Messages, err)
	}
}

func TestQ38PartialAnswersAreErrorsAndNoPurgeIsRepeated(t *testing.T) {
	var purges atomic.Int64
	c := dialTo(t, newMeddler(t, func(w http.ResponseWriter, r *http.Request, _ func()) {
		if r.Method == http.MethodPost {
			purges.Add(1)
			w.WriteHeader(503)
		}
		fmt.Fprint(w, `{"error":"x","code":"incomplete","missing_partitions":[1]}`)
	}).URL)
	if _, err := c.Purge(bg, "t", client.PurgeOptions{}); !client.Uncertain(err) || purges.Load() != 1 {
		t.Errorf("%v after %d requests", err, purges.Load())
	}
	var missing *client.MissingError
	if _, err := c.Offsets(bg, "t", client.Oldest, client.Pin{}); !errors.As(err, &missing) {
		t.Errorf("offsets: %v", err)
	}
}

func TestQ37ConsumeLearnsOfAShorterVisibilityTimeout(t *testing.T) {
	t.Parallel()
	c := dial(t)
	topic := newTopic(t, c, client.CreateTopic{VisibilityTimeout: time.Hour})
	produceN(t, c, topic, 1)
	var extended atomic.Bool
	m := newMeddler(t, func(_ http.ResponseWriter, r *http.Request, pass func()) {
		if strings.Contains(r.URL.RawQuery, "extend=") && r.URL.Query().Get("extend") != "0" {
			extended.Store(true)
		}
		pass()
	})
	held, release := context.WithCancel(bg)
	defer release()
	stop := consuming(t, dialTo(t, m.URL), topic, func(ctx context.Context, d client.Delivery) error {
		if d.DeliveryCount == 1 { // the timeout shrinks, and this lease is lost
			_, err := c.AlterTopic(bg, topic, client.AlterTopic{VisibilityTimeout: time.Second})
			if err := errors.Join(err, c.Nack(bg, topic, d.Handle)); err != nil {
				t.Error(err)
			}
		} else {
			select {
			case <-held.Done():
			case <-ctx.Done():
			}
		}
		return nil
	}, client.ConsumeOptions{Workers: 1, InFlight: 1})
	eventually(t, extended.Load, "a lease to be extended by the new timeout")
	release()
	if err := stop(); err != nil {
		t.Error(err)
	}
}
