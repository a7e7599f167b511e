package main

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/narad-mq/narad/cmd/narad/internal/loadgen"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/testing/testutil"
)

// cli runs one command line in this process.
func cli(t *testing.T, stdin string, args ...string) (code int, out, errOut string) {
	t.Helper()
	var o, e bytes.Buffer
	code = run(t.Context(), args, stdio{in: strings.NewReader(stdin), out: &o, err: &e})
	return code, o.String(), e.String()
}

// testContext is what Ctrl-C would end; it ends by itself before the test would hang.
func testContext(t *testing.T) (context.Context, context.CancelFunc) {
	ctx, stop := context.WithTimeout(t.Context(), 30*time.Second)
	t.Cleanup(stop)
	return ctx, stop
}

// must runs a command that has to succeed and returns what it printed.
func must(t *testing.T, stdin string, args ...string) (out, errOut string) {
	t.Helper()
	code, out, errOut := cli(t, stdin, args...)
	if code != exitOK {
		t.Fatalf("narad %s: exit code %d\n%s%s", strings.Join(args, " "), code, out, errOut)
	}
	return out, errOut
}

func want(t *testing.T, what, got, pattern string) {
	t.Helper()
	if !regexp.MustCompile(`\A(?:` + pattern + `)\z`).MatchString(got) {
		t.Errorf("%s:\n got %q\nwant %q", what, got, pattern)
	}
}

// The life of a topic through every verb, against the real binary.
func TestCommandsAgainstANode(t *testing.T) {
	node := testutil.NewNode(t, t.TempDir())
	node.Start()
	t.Setenv("NARAD_ADDR", node.URL)

	out, _ := must(t, "", "topic", "create", "orders", "--partitions", "4", "--retention", "forever", "--visibility", "1m", "--json")
	var topic map[string]any
	if err := json.Unmarshal([]byte(out), &topic); err != nil || topic["partitions"] != 4.0 || topic["retention_ms"] != 0.0 || topic["visibility_timeout_ms"] != 60000.0 {
		t.Errorf("topic create: %v, %s", err, out)
	}
	out, _ = must(t, "", "topic", "list")
	want(t, "topic list", out, `NAME    PARTITIONS  RETENTION  ROLE  READY  LEASED  DELAYED  OLDEST READY\norders  4           forever    -     0      0       0        -\n`)
	out, _ = must(t, "", "topic", "alter", "orders", "--retention", "48h", "--partitions", "6")
	want(t, "topic alter", out, `(?s)Topic: +orders\nPartitions: +6\n.*Retention: +2d\nVisibility timeout: +1m\n.*`)
	for _, verb := range []string{"create", "alter"} {
		topic := map[string]string{"create": "many", "alter": "orders"}[verb]
		code, _, errOut := cli(t, "", "topic", verb, topic, "--replicas", "3", "--min-in-sync", "2")
		want(t, "copies on one node", errOut, `narad: `+verb+` topic "`+topic+`": 409: conflict: replicas 3, want at most 1: the number of members that are alive and not being decommissioned\n`)
		if code != exitFailure {
			t.Errorf("topic %s: exit code %d, want %d", verb, code, exitFailure)
		}
	}

	_, errOut := must(t, "", "produce", "orders", `{"id":1}`, "--key", "k1", "--partition", "2")
	want(t, "produce", errOut, `accepted \(8 bytes\)\n`)
	out, _ = must(t, "", "consume", "orders", "--wait", "5s")
	want(t, "consume", out, `\[p2 @0\] key=k1 \d\d:\d\d:\d\d \{"id":1\} 2:0:\d+\n`)
	handle := strings.TrimSpace(out[strings.LastIndex(out, " ")+1:])
	must(t, "", "ack", "orders", handle, "--extend")
	must(t, "", "ack", "orders", handle)
	code, _, errOut := cli(t, "", "ack", "orders", handle)
	want(t, "second ack", errOut, `narad: `+handle+`: 410: receipt handle no longer matches an active reservation\n`)
	if code != exitFailure {
		t.Errorf("second ack: exit code %d, want %d", code, exitFailure)
	}

	must(t, "some text", "produce", "orders", "--partition", "2")
	out, _ = must(t, "", "consume", "orders", "--wait", "5s", "--ack", "--json")
	want(t, "consume --json", out, `\{.*"offset":1,"partition":2,"payload":"some text","receipt_handle":"2:1:\d+".*\}\n`)
	must(t, `"<some> text"`, "produce", "orders", "--partition", "1")
	out, _ = must(t, "", "consume", "orders", "--wait", "5s", "--ack", "--raw")
	want(t, "consume --raw", out, `"<some> text"\n`)
	out, _ = must(t, "", "replay", "orders", "--partition", "1", "--json")
	want(t, "replay --json", out, `\{.*"payload":"<some> text","payload_encoding":"json".*\}\n`)
	out, _ = must(t, "", "consume", "orders")
	want(t, "consume of an empty topic", out, ``)
	out, errOut = must(t, "", "replay", "orders", "--partition", "2")
	want(t, "replay", out, `\[p2 @0\] key=k1 [-\d]{10} \d\d:\d\d:\d\d \{"id":1\}\n\[p2 @1\] [-\d]{10} \d\d:\d\d:\d\d some text\n`)
	want(t, "replay", errOut, `2 message\(s\) replayed\n`)
	replaysSince(t)

	out, errOut = must(t, "", "produce", "orders", "again", "--committed", "--partition", "2")
	want(t, "produce --committed", out, `\[p2 @2\]\n`)
	want(t, "produce --committed", errOut, `accepted \(5 bytes\)\n`)
	out, _ = must(t, "a\nb\n", "produce", "orders", "--lines", "--committed", "--json", "--partition", "2")
	want(t, "produce --lines --committed --json", out, `\{"partition":2,"offset":3\}\n\{"partition":2,"offset":4\}\n`)
	out, _ = must(t, "", "produce", "orders", "x", "--json")
	want(t, "produce --json", out, `\{"accepted":1\}\n`)

	out, _ = must(t, "", "cluster", "members", "--detail")
	want(t, "cluster members", out, `MEMBER +ADDRESS +ZONE +RELEASE +STATUS +METADATA +LEADS +COPIES +MOVING +HEARD +WAITING\nn1 +\S+ +- +dev +alive +leader +6 +0 +0 +\d+s ago +\d+\n`)
	out, _ = must(t, "", "cluster", "members", "--json")
	want(t, "cluster members --json", out, `(?s)\[\n  \{\n    "id": "n1",.*"status": "alive",.*"leader": true,.*\}\n\]\n`)
	out, _ = must(t, "", "cluster", "moves", "--json")
	want(t, "cluster moves --json", out, `\[\]\n`)
	for _, verb := range []string{"moves", "rebalance"} {
		out, _ = must(t, "", "cluster", verb)
		want(t, "cluster "+verb, out, `Nothing is to move.\n`)
	}
	out, _ = must(t, "", "cluster", "partitions")
	want(t, "cluster partitions", out, `TOPIC   PARTITION  LEADER  REPLICAS  IN SYNC\norders  0          n1      n1        n1\n(.*\n){2,}`)
	for _, flag := range []string{"--dry-run", "--wait", "--accept-loss"} {
		if code, _, errOut = cli(t, "", "cluster", "decommission", "n1", flag); code != exitFailure || !strings.Contains(errOut, `"n1" cannot leave: only 0 live members would remain`) {
			t.Errorf("decommission of the only member: exit code %d, %s", code, errOut)
		}
	}
	must(t, "", "cluster", "decommission", "n1", "--abort")
	_, _, errOut = cli(t, "", "cluster", "decommission", "n1", "--status")
	want(t, "cluster decommission --status", errOut, `narad: decommission "n1": the member is not being decommissioned; use --dry-run to check whether it can be\n`)
	if code, _, errOut = cli(t, "", "cluster", "members", "forget", "n1"); code != exitFailure || !strings.HasPrefix(errOut, `narad: forget server "n1": 4`) {
		t.Errorf("forget of the only member: exit code %d, %s", code, errOut)
	}

	code, _, errOut = cli(t, "", "topic", "delete", "orders")
	want(t, "delete without a terminal", errOut, `narad: there is no terminal to ask for confirmation: pass --force\n`)
	if code != exitFailure {
		t.Errorf("delete without a terminal: exit code %d, want %d", code, exitFailure)
	}
	must(t, "", "topic", "delete", "orders", "--force")
	code, _, errOut = cli(t, "", "topic", "describe", "orders")
	want(t, "describe of a deleted topic", errOut, `narad: describe topic "orders": 404: topic not found\n`)
	if code != exitFailure {
		t.Errorf("describe of a deleted topic: exit code %d, want %d", code, exitFailure)
	}
}

// A file of lines, binary bytes, and following until everything was seen.
func TestProduceLinesAndFollow(t *testing.T) {
	node := testutil.NewNode(t, t.TempDir())
	node.Start()
	must(t, "", "topic", "create", "lines", "-s", node.URL)

	file := filepath.Join(t.TempDir(), "lines")
	var b bytes.Buffer
	for range 1200 {
		b.WriteString("{\"n\":1}\n\n")
	}
	b.WriteString("\xff\xfe binary\n")
	if err := os.WriteFile(file, b.Bytes(), 0o600); err != nil {
		t.Fatal(err)
	}
	_, errOut := must(t, "", "produce", "lines", "-s", node.URL, "--lines", "--file", file)
	want(t, "produce --lines", errOut, `accepted 1201 messages in [0-9.]+m?s \(\d+ msg/s\)\n`)

	ctx, stop := testContext(t)
	seen := &countingWriter{until: 1201, reached: stop}
	var e bytes.Buffer
	code := run(ctx, []string{"consume", "lines", "-s", node.URL, "--follow", "--ack", "--max", "100"},
		stdio{in: strings.NewReader(""), out: seen, err: &e})
	if code != exitOK {
		t.Errorf("follow: exit code %d, want 0: %s", code, e.String())
	}
	want(t, "follow", e.String(), `(?s)1201 message\(s\)\n`)
	if !strings.Contains(seen.b.String(), "fffe2062696e617279 (9 bytes)\n") {
		t.Error("the binary line was not printed as hex with its size")
	}
}

// A batch whose answer is lost may be stored, whatever becomes of the next attempt.
func TestProduceLinesSaysWhatMayBeStored(t *testing.T) {
	for lost, outcome := range map[int32]string{0: "failed", 1: "may have been stored"} {
		var calls atomic.Int32
		s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			io.Copy(io.Discard, r.Body)
			if calls.Add(1) <= lost {
				panic(http.ErrAbortHandler)
			}
			w.WriteHeader(http.StatusNotFound)
		}))
		defer s.Close()
		_, _, errOut := cli(t, "a\nb\n", "produce", "lines", "-s", s.URL, "--lines")
		want(t, "produce --lines", errOut, `(?s).*0 messages accepted; the batch of lines 1 to 2 of standard input `+outcome+`: 404.*`)
	}
}

// countingWriter calls reached once it was given so many lines.
type countingWriter struct {
	b       bytes.Buffer
	until   int
	reached func()
}

func (w *countingWriter) Write(p []byte) (int, error) {
	n, err := w.b.Write(p)
	if w.until -= bytes.Count(p, []byte("\n")); w.until <= 0 {
		w.reached()
	}
	return n, err
}

func TestBenchVerbs(t *testing.T) {
	testutil.Long(t)
	node := testutil.NewNode(t, t.TempDir())
	node.Start()
	for _, args := range [][]string{
		{"produce", "-c", "4"}, {"produce", "-c", "2", "-b", "10", "--rate", "500"},
		{"consume", "-c", "2", "-b", "10", "--fill", "500"}, {"e2e", "-c", "4", "-b", "5"},
		{"produce", "-c", "2", "-b", "50", "--batching"}, {"consume", "-c", "2", "-b", "10", "--fill", "500", "--handlers"},
	} {
		// Long enough for a first message on a busy disk; a consume ends with its last one.
		duration := map[string]string{"produce": "1s", "e2e": "3s", "consume": "20s"}[args[0]]
		out, _ := must(t, "", append(append([]string{"bench"}, args...), "-s", node.URL, "--json", "-d", duration)...)
		var r loadgen.Result
		if err := json.Unmarshal([]byte(out), &r); err != nil {
			t.Fatal(err)
		}
		if string(r.Benchmark) != args[0] || r.Messages == 0 || r.PerSecond <= 0 || r.Max < r.P99 || r.Errors != 0 {
			t.Errorf("bench %v: %s", args, out)
		}
	}
	out, _ := must(t, "", "topic", "list", "-s", node.URL)
	want(t, "topics after the benches", out, `NAME  PARTITIONS  RETENTION  ROLE  READY  LEASED  DELAYED  OLDEST READY\n`)
}

func TestUsageErrorsExit64(t *testing.T) {
	for _, args := range [][]string{
		{"nosuchverb"}, {"topic", "nosuchverb"}, {"topic", "create"}, {"topic", "list", "extra"},
		{"produce", "t", "m", "--nosuchflag"}, {"produce", "t", "m", "--lines"}, {"consume", "t", "--max", "101"},
		{"ack", "t"}, {"ack", "t", "0:0:1", "--extend", "--nack"},
		{"topic", "create", "t", "--retention", "0"}, {"topic", "create", "t", "--retention", "soon"}, {"topic", "alter", "t"},
		{"bench", "produce", "--size", "3"}, {"bench", "e2e", "-c", "0"}, {"bench", "produce", "-b", "1001"},
		{"serve", "--addr", ":1", "--port", "1"}, {"topic", "list", "-s", "ftp://x"},
	} {
		code, _, errOut := cli(t, "", args...)
		if code != exitUsage || !strings.HasPrefix(errOut, "narad: ") {
			t.Errorf("narad %s: exit code %d, want %d; %q", strings.Join(args, " "), code, exitUsage, errOut)
		}
	}
}

func TestAFlagSaysWhatItTakes(t *testing.T) {
	for flag, text := range map[string]string{
		"--partitions=many":                  `"many" for "--partitions" flag: want a whole number\n`,
		"--partitions=100000000000000000000": `want a whole number of fewer digits\n`,
		"--json=maybe":                       `"maybe" for "--json" flag: want true or false\n`,
	} {
		code, _, errOut := cli(t, "", "topic", "create", "t", flag)
		if code != exitUsage || !regexp.MustCompile(text).MatchString(errOut) {
			t.Errorf("%s: exit code %d, %q", flag, code, errOut)
		}
	}
}

func TestAServerThatIsNotThere(t *testing.T) {
	code, _, errOut := cli(t, "", "topic", "list", "-s", "http://127.0.0.1:1")
	if code != exitFailure || !strings.Contains(errOut, "127.0.0.1:1") {
		t.Errorf("exit code %d, %q: want %d and a message that names the address", code, errOut, exitFailure)
	}
}

func TestVersion(t *testing.T) {
	out, _ := must(t, "", "version")
	want(t, "version", out, `narad dev \(([0-9a-f]{12}|unknown)\)\n`)
}

func TestHelpHasAnExampleForEveryVerbThatTakesArguments(t *testing.T) {
	for _, args := range [][]string{{"produce"}, {"consume"}, {"replay"}, {"ack"}, {"topic", "create"}, {"topic", "alter"}, {"bench", "e2e"}, {"serve"}, {"server", "start"}} {
		out, _ := must(t, "", append(args, "--help")...)
		if !strings.Contains(out, "Examples:\n  ") {
			t.Errorf("narad %s --help has no example", strings.Join(args, " "))
		}
	}
}

// The startup refusals: exit code 1, a message that names the key, nothing written.
func TestServeRefusesBeforeItTouchesData(t *testing.T) {
	for _, tc := range []struct {
		name string
		args []string
		env  map[string]string
		want string
	}{
		{"security on, Raft open", nil, map[string]string{"NARAD_SECURITY_ENABLED": "", "NARAD_CLUSTER_ADVERTISE_ADDR": "127.0.0.1:7943"},
			`security is enabled and the raft transport has no TLS, but cluster.addr :7943 is not a loopback address`},
		{"no address for peers", nil, map[string]string{"NARAD_SECURITY_ENABLED": "", "NARAD_SECURITY_ALLOW_PLAINTEXT_RAFT": "true", "NARAD_CLUSTER_ADDR": "0.0.0.0:7943"},
			`local bind address is not advertisable`},
		{"bad key", nil, map[string]string{"NARAD_HTTP_MAX_CONSUME_WAIT": "40s"}, `http.max_consume_wait (40s) must be < http.write_timeout (30s)`},
		{"bad address", []string{"--addr", "nonsense"}, nil, `http.addr "nonsense" is not host:port`},
		{"missing config", []string{"--config", "/nonexistent/narad.json"}, nil, `config: /nonexistent/narad.json: no such file`},
	} {
		t.Run(tc.name, func(t *testing.T) {
			dir := filepath.Join(t.TempDir(), "data")
			t.Setenv("NARAD_SECURITY_ENABLED", "false")
			for k, v := range tc.env {
				t.Setenv(k, v)
			}
			code, _, errOut := cli(t, "", append([]string{"serve", "--data-dir", dir}, tc.args...)...)
			if code != exitFailure || !strings.Contains(errOut, tc.want) {
				t.Errorf("exit code %d, %q; want %d and %q", code, errOut, exitFailure, tc.want)
			}
			if _, err := os.Stat(dir); err == nil {
				t.Error("the refused start created its data directory")
			}
		})
	}
}

// F53: a second process on the same data directory is refused and changes nothing.
func TestF53SecondProcessIsRefusedByTheLock(t *testing.T) {
	dir := t.TempDir()
	first := testutil.NewNode(t, dir)
	first.Start()
	second := testutil.NewNode(t, dir)
	if second.Launch() {
		t.Fatal("a second process started on the same data directory")
	}
	if code := second.ExitCode(); code != exitFailure {
		t.Errorf("exit code %d, want %d", code, exitFailure)
	}
	if !second.Logged("LOCK: locked by another process") {
		t.Error("the refusal does not name the lock")
	}
	if !first.Ready() {
		t.Error("the first process is not ready any more")
	}
}

// Who waits is told for what.
func TestACommandSaysWhatItWaitsFor(t *testing.T) {
	var asked atomic.Bool
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if asked.Swap(true) {
			_, _ = io.WriteString(w, `{"topics":[]}`)
			return
		}
		w.Header().Set("Retry-After", "1")
		w.WriteHeader(http.StatusTooManyRequests)
		_, _ = io.WriteString(w, `{"error":"too many passwords are being checked on this node; retry","code":"authentication_busy"}`)
	}))
	defer server.Close()
	t.Setenv("NARAD_ADDR", server.URL)
	_, errOut := must(t, "", "topic", "list")
	want(t, "topic list", errOut, `msg="waiting to retry" for=1s method=GET path=/v1/topics err="narad: 429: too many passwords are being checked on this node; retry"\n`)
}

// replaysSince is for the three messages of orders.
func replaysSince(t *testing.T) {
	t.Helper()
	for since, n := range map[string]string{"7d": "3", "2001-02-03": "3", "2200-01-01": "0"} {
		_, errOut := must(t, "", "replay", "orders", "--since="+since)
		want(t, "replay --since "+since, errOut, n+` message\(s\) replayed\n`)
	}
	for _, args := range [][]string{{"--since", "yesterday"}, {"--from", "1"}, {"--partition", "0", "--from", "2", "--to", "1"}} {
		if code, _, errOut := cli(t, "", append([]string{"replay", "orders"}, args...)...); code != exitUsage {
			t.Errorf("replay %v: exit code %d, %s", args, code, errOut)
		}
	}
}

// A wait that is longer than what a server allows is as long as it says.
func TestConsumeWaitsAsLongAsItSays(t *testing.T) {
	node := testutil.NewNode(t, t.TempDir())
	node.Env = append(node.Env, "NARAD_HTTP_MAX_CONSUME_WAIT=500ms")
	node.Start()
	t.Setenv("NARAD_ADDR", node.URL)
	must(t, "", "topic", "create", "slow", "--partitions", "3", "--retention", "7d")
	go func() {
		<-time.After(1200 * time.Millisecond)
		cli(t, "", "produce", "slow", "late")
	}()
	out, _ := must(t, "", "consume", "slow", "--wait", "20s", "--raw", "--ack")
	want(t, "consume --wait", out, `late\n`)
}

func TestDurations(t *testing.T) {
	for s, want := range map[string]time.Duration{"7d": 7 * day, "1.5d": 36 * time.Hour, "1d12h": 36 * time.Hour, "90s": 90 * time.Second, "0d": 0} {
		if got, err := model.ParseDuration(s); err != nil || got != want {
			t.Errorf("%s: %v, %v", s, got, err)
		}
	}
	for _, s := range []string{"", "d", "7", "1d-1h", "99999999d", "NaNd", "1h1d"} {
		if got, err := model.ParseDuration(s); err == nil {
			t.Errorf("%q is %v", s, got)
		}
	}
}

// The pipe stays open: only the refusal of its first line ends the command.
func TestProduceLinesSendsWhatASlowPipeHasGiven(t *testing.T) {
	s := httptest.NewServer(http.NotFoundHandler())
	defer s.Close()
	in, feed, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer in.Close()
	defer feed.Close()
	feed.WriteString("whole\nhal")
	ctx, _ := testContext(t)
	var e bytes.Buffer
	run(ctx, []string{"produce", "t", "-s", s.URL, "--lines"}, stdio{in: untilInterrupted(ctx, in), out: io.Discard, err: &e})
	want(t, "produce --lines", e.String(), `(?s)narad: produce to "t": 0 messages accepted; the batch of lines 1 to 1 of standard input failed: 404.*`)
}
