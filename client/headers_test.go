package client_test

import (
	"errors"
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/narad-mq/narad/client"
)

func TestQ33HeadersAndIDsReachTheConsumer(t *testing.T) {
	c := dial(t)
	const topic = "with-headers"
	if _, err := c.CreateTopic(bg, client.CreateTopic{Name: topic}); err != nil {
		t.Fatal(err)
	}
	plain := client.Message{Payload: []byte("p"), TTL: time.Hour}
	full := client.Message{Payload: []byte("p"), TTL: time.Hour, Headers: map[string]string{"Text": "a\n\"é", "bytes": "\xff\x00", "empty": ""}}
	want := map[string]map[string]string{}
	for _, m := range []client.Message{plain, full} {
		id, err := c.ProduceID(bg, topic, m)
		ids, err2 := c.ProduceBatchIDs(bg, topic, []client.Message{m})
		if err := errors.Join(err, err2); err != nil {
			t.Fatal(err)
		}
		want[id], want[ids[0]] = m.Headers, m.Headers
	}
	for range 4 {
		ds, err := c.Receive(bg, topic, client.ReceiveOptions{Max: 1, Wait: 10 * time.Second})
		if err != nil || len(ds) != 1 {
			t.Fatal(ds, err)
		}
		if headers, ok := want[ds[0].ID]; !ok || !maps.Equal(ds[0].Headers, headers) {
			t.Errorf("id %q with %q, want one of %q", ds[0].ID, ds[0].Headers, want)
		}
		delete(want, ds[0].ID)
	}
	full.Pin = client.Partition(1)
	if at, err := c.ProduceCommitted(bg, topic, full); err != nil || at.Partition != 1 {
		t.Errorf("%+v, %v", at, err)
	}
	for _, m := range []client.Message{{Headers: map[string]string{"narad-x": ""}}, {Headers: map[string]string{"\xff": ""}}, {TTL: 600}, {TTL: -time.Second}} {
		m.Payload = []byte("p")
		if err := c.Produce(bg, topic, m); !errors.Is(err, client.ErrBadRequest) || strings.Contains(err.Error(), "message 0") {
			t.Errorf("%+v: %v", m, err)
		}
	}
}

func TestQ13MaxAgeIsSetKeptAndRemoved(t *testing.T) {
	c := dial(t)
	made, err := c.CreateTopic(bg, client.CreateTopic{Name: "max-age", MaxAge: time.Hour})
	kept, err2 := c.AlterTopic(bg, made.Name, client.AlterTopic{VisibilityTimeout: time.Minute})
	removed, err3 := c.AlterTopic(bg, made.Name, client.AlterTopic{MaxAge: new(time.Duration)})
	if err := errors.Join(err, err2, err3); err != nil || made.MaxAge != time.Hour || kept.MaxAge != time.Hour || removed.MaxAge != 0 {
		t.Errorf("%v, %v, %v: %v", made.MaxAge, kept.MaxAge, removed.MaxAge, err)
	}
}
