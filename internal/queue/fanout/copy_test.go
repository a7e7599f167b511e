package fanout

import (
	"testing"

	"github.com/narad-mq/narad/internal/base/model"
)

func TestQ13TheTTLOfACopyStartsWhenItIsDue(t *testing.T) {
	parent := model.Content{Attrs: model.Attributes(nil).WithID(model.MessageID{1}).WithSentAt(90).WithTTL(10).StartTTL(90)}
	for delay, want := range map[int64]int64{0: 100, 1000: 1105} {
		a := (&link{delayMS: delay}).copyOf(parent, 95).Attrs
		if a.ExpiresAt() != want || !a.ID().IsZero() || a.SentAt() != 0 {
			t.Errorf("delay %d: expires at %d, want %d; id %s, sent at %d", delay, a.ExpiresAt(), want, a.ID(), a.SentAt())
		}
	}
}
