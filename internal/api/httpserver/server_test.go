package httpserver

import (
	"log/slog"
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/base/config"
)

// Without an idle timeout of its own, net/http would close idle connections after the read timeout.
func TestIdleTimeoutIsTheConfiguredOne(t *testing.T) {
	cfg := config.HTTP{ReadTimeout: time.Second, IdleTimeout: 2 * time.Minute}
	if got := New(nil, cfg, slog.New(slog.DiscardHandler), nil).IdleTimeout; got != cfg.IdleTimeout {
		t.Errorf("%v, want %v", got, cfg.IdleTimeout)
	}
}
