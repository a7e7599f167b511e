package node

import (
	"context"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/memory"
	"github.com/narad-mq/narad/internal/base/telemetry"
)

func TestCON7_ConsoleIsServedBeforeTheNodeIsReady(t *testing.T) {
	cfg := settings(t)
	cfg.Security.Enabled = true
	n := &Node{cfg: cfg, log: telemetry.Discard(), clk: clock.Real(), reg: prometheus.NewRegistry(), memory: memory.NewBudget(memory.Limit())}
	t.Cleanup(func() {
		if err := n.Close(); err != nil {
			t.Error(err)
		}
	})
	for _, step := range []func(context.Context) error{n.takeDataDir, n.openFormatMark, n.listen} { // the first steps of Start
		if err := step(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	request(t, n, 503, "GET", "/v1/session", "")
	if page := request(t, n, 200, "GET", "/console/", ""); !strings.Contains(page, "<html") {
		t.Errorf("the console's page is %q", page)
	}
}
