package devcluster

import (
	"bytes"
	"encoding/json"
	"strings"
	"testing"

	"github.com/narad-mq/narad/internal/base/config"
)

// Every node of a layout gets settings that a node starts with, and nothing of this
// process's own.
func TestDevEnvironment(t *testing.T) {
	t.Setenv("NARAD_HTTP_METRICS_ADDR", "127.0.0.1:1")
	o := Options{Dir: t.TempDir(), Nodes: 5, LogLevel: "warn"}
	l, err := openLayout(o)
	if err != nil {
		t.Fatal(err)
	}
	l.Initial = 3 // the last two joined
	for i, n := range l.Nodes {
		env := map[string]string{}
		for _, v := range l.environment(n, o, "secret") {
			name, value, _ := strings.Cut(v, "=")
			env[name] = value
		}
		c, err := config.Load(nil, func(name string) string { return env[name] })
		if err == nil {
			err = c.Validate()
		}
		if err == nil {
			err = c.CheckPosture(env["NARAD_CLUSTER_SECRET"] != "")
		}
		if err != nil {
			t.Fatalf("%s: %v", n.ID, err)
		}
		if c.HTTP.MetricsAddr != "" || c.Cluster.MayBootstrap() != (i < 3) || c.Cluster.Advertise() != n.raft() || len(c.Cluster.Peers) != 3 {
			t.Errorf("%s: %+v", n.ID, c)
		}
		if p := c.Cluster.Peers[min(i, 2)]; i < 3 && (p.RaftAddr != n.raft() || p.APIAddr != n.api()) {
			t.Errorf("%s is peer %+v", n.ID, p)
		}
	}
	again, err := openLayout(Options{Dir: o.Dir})
	if err != nil {
		t.Fatal(err)
	}
	a, _ := json.Marshal(again.Nodes)
	b, _ := json.Marshal(l.Nodes)
	if !bytes.Equal(a, b) {
		t.Errorf("resumed as %s, was %s", a, b)
	}
}

func TestPrefixWriter(t *testing.T) {
	var out bytes.Buffer
	w := &prefixWriter{prefix: "n1 | ", w: &out}
	for _, part := range []string{"a", "b\nc\n", "", "\n", "d"} {
		if n, err := w.Write([]byte(part)); n != len(part) || err != nil {
			t.Fatalf("wrote %d of %d, %v", n, len(part), err)
		}
	}
	w.flush()
	w.flush()
	if got, want := out.String(), "n1 | ab\nn1 | c\nn1 | \nn1 | d\n"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	out.Reset()
	if _, err := w.Write(bytes.Repeat([]byte("x"), lineMax+1)); err != nil {
		t.Fatal(err)
	}
	if out.Len() < lineMax || len(w.rest) >= lineMax {
		t.Errorf("a line without end is kept: %d bytes of it passed on, %d kept", out.Len(), len(w.rest))
	}
}
