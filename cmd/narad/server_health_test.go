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

// The variable is set in containers too, where the check has to be of the node inside.
func TestDEP2HealthSaysThatItDoesNotGoByNaradAddr(t *testing.T) {
	noLogin(t)
	for addr, warns := range map[string]bool{"": false, "127.0.0.1:1": false, "http://127.0.0.1:1/": false, "http://127.0.0.1:2": true} {
		t.Setenv("NARAD_ADDR", addr)
		_, _, said := cli(t, "", "server", "health", "--ready", "--addr", "127.0.0.1:1")
		if strings.Contains(said, "NARAD_ADDR") != warns || !strings.Contains(said, "127.0.0.1:1/readyz: connection refused") {
			t.Errorf("with NARAD_ADDR=%s: %s", addr, said)
		}
	}
}
