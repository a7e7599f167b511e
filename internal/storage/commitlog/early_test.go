package commitlog

import (
	"testing"

	"github.com/narad-mq/narad/internal/testing/disktest"
)

func TestRS2bOnlyOneFrameThatContinuesASegmentIsSentEarly(t *testing.T) {
	sim, other := disktest.NewSim(1), disktest.NewSim(2)
	l, follower := openTest(t, sim, copied), openTest(t, other, copied)
	check := func(what string, want bool, recs ...Record) {
		t.Helper()
		sent := false
		_, err := l.AppendEarly(recs, func(at LogEnd, c Chunk) {
			sent = true
			if _, err := follower.Take(at, c); err != nil || at != l.LogEnd() {
				t.Errorf("%s: sent for %+v while the log is at %+v: %v", what, at, l.LogEnd(), err)
			}
		})
		if err != nil || sent != want {
			t.Errorf("%s: sent early: %v; %v", what, sent, err)
		}
		l.Advance(l.End())
		caughtUp(t, l, follower, framePayloadMax)
	}
	small, full := record(0, 10), record(0, framePayloadMax/2)
	for excess := int64(1); excess != 0; {
		excess = 2*recordLenSize + envelopeSize(&small) + envelopeSize(&full) - framePayloadMax
		full.Payload = make([]byte, int64(len(full.Payload))-excess)
	}
	check("the first frame", false, small)
	check("the next frame", true, small, small)
	check("a full frame", true, small, full)
	full.Payload = append(full.Payload, 0)
	check("two frames", false, small, full)
	l.Begin(1, true)
	check("a new segment", false, small)
	closeLog(t, l)
	l = openTest(t, sim, copied)
	check("the append that empties the hwm file", false, small)
	check("the append after it", true, small)
	sameFiles(t, sim, other)
}
