package raftnet

import (
	"strings"
	"testing"

	"github.com/narad-mq/narad/internal/base/telemetry"
)

// What Raft tells of its normal life is debug.
func TestLoggerIsQuietAtInfo(t *testing.T) {
	var out strings.Builder
	log, err := telemetry.NewLogger(&out, "info", "text")
	must(t, err)
	l := NewLogger(log).With("peer", "a").Named("net")
	l.Info("narration")
	l.Debug("chatter")
	l.Trace("noise")
	if out.Len() != 0 {
		t.Errorf("at info: %s", out.String())
	}
	l.Warn("trouble", "n", 1)
	l.Error("failure")
	for _, want := range []string{"component=raft", "peer=a", "msg=trouble", "n=1", "msg=failure"} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("lacks %s: %s", want, out.String())
		}
	}
}
