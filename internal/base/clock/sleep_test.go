package clock_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/testing/clocktest"
)

func TestSleepEndsWithItsTimeOrItsContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		began := time.Now()
		if !clock.Sleep(ctx, clock.Real(), 400*time.Millisecond) || time.Since(began) != 400*time.Millisecond {
			t.Errorf("slept %s", time.Since(began))
		}
		if clock.Sleep(ctx, clock.Real(), time.Hour) || time.Since(began) != time.Second {
			t.Errorf("slept until %s, past the context", time.Since(began))
		}
	})
}

func TestNextBeatIsTheNextMultiple(t *testing.T) {
	for _, past := range []time.Duration{0, 1, time.Second - 1} {
		if got := clock.NextBeat(clocktest.NewFake(time.Unix(7, 0).Add(past)), time.Second); !got.Equal(time.Unix(8, 0)) {
			t.Errorf("%v past a beat: %v", past, got)
		}
	}
}
