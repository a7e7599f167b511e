package main

import (
	"strings"
	"testing"
)

func TestDEP2HealthAdvisesWhatItGoesBy(t *testing.T) {
	noLogin(t)
	code, _, said := cli(t, "", "server", "health", "--addr", "127.0.0.1:1")
	if code != exitFailure || !strings.Contains(said, "--config") || strings.Contains(said, "--server") {
		t.Errorf("exit code %d, %s", code, said)
	}
}
