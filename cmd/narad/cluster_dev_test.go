package main

import (
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
)

func TestClusterDevRefusals(t *testing.T) {
	holding := func(layout string) string {
		dir := t.TempDir()
		if err := os.WriteFile(filepath.Join(dir, "cluster.json"), []byte(layout), 0o600); err != nil {
			t.Fatal(err)
		}
		return dir
	}
	dir, broken := holding(`{"initial":3,"nodes":[{"id":"n1","api_port":20000},{"id":"n2"},{"id":"n3"},{"id":"n4"}]}`), holding(`{"nodes":[]}`)
	busy, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer busy.Close()
	port := busy.Addr().(*net.TCPAddr).Port
	for _, tc := range []struct {
		args []string
		code int
		text string
	}{
		{[]string{"--nodes", "2"}, exitUsage, `--nodes 2: want 3 to 9; for a single node use 'narad server start --dev'`},
		{[]string{"--nodes", "10"}, exitUsage, `--nodes 10: want 3 to 9`},
		{[]string{"--base-port", "65530"}, exitUsage, `--base-port 65530: want 1 to 65517`},
		{[]string{"--log-level", "loud"}, exitUsage, `--log-level "loud": want debug, info, warn or error`},
		{[]string{"--dir", dir, "--nodes", "3"}, exitUsage, `holds a cluster of 4 nodes; the omitted nodes would count as dead`},
		{[]string{"--dir", dir, "--base-port", "9000"}, exitUsage, `was created on port 20000, and its nodes cannot change their ports`},
		{[]string{"start", "n3"}, exitUsage, `--dir is missing`},
		{[]string{"start", "n3", "--dir", t.TempDir()}, exitFailure, `holds no cluster`},
		{[]string{"start", "n5", "--dir", dir}, exitFailure, `has no node "n5", only n1 to n4`},
		{[]string{"start", "n3", "--dir", dir}, exitFailure, `the cluster is not running`},
		{[]string{"--dir", broken}, exitFailure, `lists 0 nodes, 0 of them initial members`},
		{[]string{"--dir", t.TempDir(), "--base-port", strconv.Itoa(min(port, basePortMax))}, exitFailure, `port `},
	} {
		code, _, errOut := cli(t, "", append([]string{"cluster", "dev"}, tc.args...)...)
		if code != tc.code || !strings.Contains(errOut, tc.text) {
			t.Errorf("%v: code %d, %q; want %d, %q", tc.args, code, errOut, tc.code, tc.text)
		}
	}
}
