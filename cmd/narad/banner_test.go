package main

import (
	"strings"
	"testing"

	"github.com/narad-mq/narad/cmd/narad/internal/devcluster"
	"github.com/narad-mq/narad/internal/base/config"
)

func TestBannersShowTheConsole(t *testing.T) {
	const url = "http://127.0.0.1:9000/console/\n"
	cfg := config.Default()
	cfg.HTTP.Addr = "127.0.0.1:9000"
	for _, cfg.Console.Enabled = range []bool{true, false} {
		var banner strings.Builder
		devBanner(&banner, &cfg)
		if strings.Contains(banner.String(), url) != cfg.Console.Enabled {
			t.Errorf("with console.enabled %v:\n%s", cfg.Console.Enabled, &banner)
		}
	}
	var banner strings.Builder
	devClusterBanner(&banner, []devcluster.Running{{ID: "n1", Addr: cfg.HTTP.Addr}, {ID: "n2"}, {ID: "n3"}}, "dir", true)
	if !strings.Contains(banner.String(), url) {
		t.Errorf("of a cluster:\n%s", &banner)
	}
}

func TestCLI3DevRaftPortFollowsTheAPIPort(t *testing.T) {
	for port, want := range map[int]string{7942: "127.0.0.1:7943", 0: "127.0.0.1:0"} {
		var cfg config.Config
		if err := devConfig(&cfg, port, t.TempDir(), func(string) string { return "" }); err != nil || cfg.Cluster.Addr != want {
			t.Errorf("--port %d: Raft listens on %q, want %q: %v", port, cfg.Cluster.Addr, want, err)
		}
	}
}
