package remote

import (
	"slices"
	"testing"
	"time"

	"github.com/narad-mq/narad/client"
	"github.com/narad-mq/narad/internal/testing/testutil"
)

func TestQ10AScheduledMessageArrivesOnceWhenItIsDue(t *testing.T) {
	t.Parallel()
	p := newPair(t, 1)
	p.attach(1)
	for _, m := range []client.Message{
		{Payload: []byte("0"), Delay: time.Hour},
		{Payload: []byte("1"), Delay: 200 * time.Millisecond},
		{Payload: []byte("2")},
		{Payload: []byte("3"), Delay: time.Hour},
	} {
		m.Key = []byte("k")
		must(p.source.ProduceCommitted(t.Context(), topic, m))(t)
	}
	testutil.Eventually(t, time.Minute, func() bool { return p.target.end(t) >= 2 }, "two messages to arrive")
	p.await("running", 0)
	var got []string
	for _, d := range p.target.stored(t) {
		got = append(got, string(d.Payload))
	}
	if slices.Sort(got); !slices.Equal(got, []string{"1", "2"}) {
		t.Errorf("the target has %q", got)
	}
}
