package node

import (
	"context"
	"errors"
	"io"
	"net/http"
	"runtime"
	"strings"
	"testing"

	"go.uber.org/goleak"

	"github.com/narad-mq/narad/internal/base/config"
	"github.com/narad-mq/narad/internal/base/telemetry"
	"github.com/narad-mq/narad/internal/storage/disk"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// settings are those of a node of its own, on ports of loopback that the system chooses.
func settings(t *testing.T) config.Config {
	t.Helper()
	cfg := config.Default()
	cfg.HTTP.Addr, cfg.Cluster.Addr, cfg.Cluster.NodeID = "127.0.0.1:0", "127.0.0.1:0", "n1"
	cfg.Storage.DataDir, cfg.Security.Enabled = t.TempDir(), false
	if err := cfg.Validate(); err != nil {
		t.Fatal(err)
	}
	return cfg
}

func start(ctx context.Context, cfg config.Config) (*Node, error) {
	return Start(ctx, cfg, Secrets{}, Build{"test", "none"}, telemetry.Discard())
}

// request asks a node and returns what it answers with this status.
func request(t *testing.T, n *Node, status int, method, path, body string) string {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), method, "http://"+n.listeners.api.Addr().String()+path, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	req.Close = true
	req.Header.Set("Content-Type", "application/json")
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	b, err := io.ReadAll(resp.Body)
	if err != nil || resp.StatusCode != status {
		t.Fatalf("%s %s: %d %s, %v", method, path, resp.StatusCode, b, err)
	}
	return string(b)
}

// A node without peers is ready when Start returns, leaves nothing running behind Close, and
// has its messages after the next Start.
func TestStartAndClose(t *testing.T) {
	cfg := settings(t)
	if err := Lock(cfg.Storage.DataDir); err != nil {
		t.Fatal(err)
	}
	n, err := start(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	request(t, n, 200, "GET", "/readyz", "")
	request(t, n, 201, "POST", "/v1/topics", `{"name":"orders"}`)
	request(t, n, 202, "POST", "/v1/topics/orders/produce", `"kept"`)

	checkLocked := func(when string) {
		runtime.GC()
		if err := Lock(cfg.Storage.DataDir); !errors.Is(err, disk.ErrLocked) {
			t.Errorf("the lock of the data directory %s: %v", when, err)
		}
	}
	checkLocked("while the node runs")
	if err := n.Close(); err != nil {
		t.Fatal(err)
	}
	checkLocked("after a stop, which may leave a hung write behind")

	if n, err = start(t.Context(), cfg); err != nil {
		t.Fatal(err)
	}
	defer n.Close()
	if got := request(t, n, 200, "GET", "/v1/topics/orders/consume?wait=5s", ""); !strings.Contains(got, "kept") {
		t.Errorf("after a restart: %s", got)
	}
}

// A start that fails or is called off, at whichever step, closes what it has opened: the next
// one finds the data directory free.
func TestFailedStartLeavesNothingOpen(t *testing.T) {
	cfg := settings(t)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := start(ctx, cfg); !errors.Is(err, context.Canceled) {
		t.Errorf("called off: %v", err)
	}
	taken := cfg
	taken.HTTP.PprofAddr = "256.0.0.1:1"
	if _, err := start(t.Context(), taken); err == nil {
		t.Error("it listens where nobody can")
	}
	broken := cfg
	broken.Storage.Codec = "no such codec"
	if _, err := start(t.Context(), broken); err == nil {
		t.Error("it stores with a codec that is not")
	}
	n, err := start(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	if err := n.Close(); err != nil {
		t.Error(err)
	}
}
