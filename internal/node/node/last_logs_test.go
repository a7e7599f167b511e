package node

import (
	"errors"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
)

// What /readyz quotes is the last line that matters, whatever the log's own level, and bounded.
func TestReadinessQuotesTheLastLine(t *testing.T) {
	var last lastLogs
	var out strings.Builder
	log := slog.New(slog.NewTextHandler(&out, &slog.HandlerOptions{Level: slog.LevelError}))
	kept := keepLast(log, slog.LevelInfo, &last.membership).With("component", "x")
	kept.Info("first")
	kept.Info("waiting", "members", []string{"n2", "n3"})
	kept.Debug("detail")
	if got := last.explain(errors.New("no leader")).Error(); got != "no leader; waiting members=[n2 n3]" {
		t.Errorf("%q", got)
	}
	if out.Len() > 0 {
		t.Errorf("the log has lines below its level: %s", &out)
	}
	var line atomic.Pointer[string]
	keepLast(log, slog.LevelInfo, &line).Error(strings.Repeat("é", quotedMax), "a", 1)
	if got := *line.Load(); len(got) != quotedMax || !strings.Contains(out.String(), " a=1") {
		t.Errorf("%d bytes are kept, want %d", len(got), quotedMax)
	}
}
