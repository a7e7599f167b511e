package main

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/narad-mq/narad/client"
	"github.com/narad-mq/narad/internal/testing/testutil"
)

// follower is a command that runs until it is interrupted.
type follower struct {
	t           *testing.T
	out, errOut output
	gate        sync.Mutex   // held, it blocks standard output as a full pipe does
	writes      atomic.Int64 // to standard output, begun
	interrupt   context.CancelFunc
	ended       chan struct{}
	code        int
}

func (f *follower) Write(p []byte) (int, error) {
	f.writes.Add(1)
	f.gate.Lock()
	defer f.gate.Unlock()
	return f.out.Write(p)
}

func follow(t *testing.T, args ...string) *follower {
	ctx, interrupt := context.WithCancel(t.Context())
	f := &follower{t: t, interrupt: interrupt, ended: make(chan struct{})}
	go func() {
		defer close(f.ended)
		f.code = run(ctx, args, stdio{in: strings.NewReader(""), out: f, err: &f.errOut})
	}()
	t.Cleanup(func() { <-f.ended })
	return f
}

// await waits for text on either stream, and fails if the command ends first.
func (f *follower) await(text string) {
	f.t.Helper()
	testutil.Eventually(f.t, time.Minute, func() bool {
		select {
		case <-f.ended:
			f.t.Fatalf("ended with %d before %q:\n%s%s", f.code, text, f.out.String(), f.errOut.String())
		default:
		}
		return strings.Contains(f.out.String()+f.errOut.String(), text)
	}, text)
}

func (f *follower) stop() {
	f.t.Helper()
	f.interrupt()
	if <-f.ended; f.code != exitOK {
		f.t.Errorf("exit code %d:\n%s", f.code, f.errOut.String())
	}
}

// startNode runs a node that commands use by default, and that keeps its address when it is restarted.
func startNode(t *testing.T) *testutil.Node {
	noLogin(t)
	node := testutil.NewNode(t, t.TempDir())
	node.Addr = fmt.Sprint("127.0.0.1:", freeBase(t, 1))
	node.Start()
	t.Setenv("NARAD_ADDR", node.URL)
	return node
}

func put(t *testing.T, topic string, partition int, payload string) {
	t.Helper()
	must(t, payload, "produce", topic, "--committed", "--partition", fmt.Sprint(partition))
}

func awaitDepth(t *testing.T, cl *client.Client, topic string, ready, leased int64) {
	t.Helper()
	testutil.Eventually(t, time.Minute, func() bool {
		d, err := cl.DescribeTopic(t.Context(), topic)
		return err == nil && d.Messages != nil && d.Messages.Ready == ready && d.Messages.Leased == leased
	}, fmt.Sprintf("%d ready and %d leased messages", ready, leased))
}

func TestConsumersOutliveALostLease(t *testing.T) {
	cl := startNode(t).Client()
	for topic, args := range map[string][]string{"expired": {"sub"}, "sought": {"consume", "--follow", "--ack", "--max", "10"}} {
		must(t, "", "topic", "create", topic, "--visibility", map[string]string{"expired": "1s", "sought": "1h"}[topic])
		f := follow(t, append(args, topic, "--raw")...)
		f.gate.Lock()
		put(t, topic, 0, "first")
		testutil.Eventually(t, time.Minute, func() bool { return f.writes.Load() == 1 }, "the write")
		if topic == "sought" {
			must(t, "", "topic", "seek", topic, "--to", "oldest", "--force")
		}
		awaitDepth(t, cl, topic, 1, 0)
		f.gate.Unlock()
		f.await(`[p0 @0] of "` + topic + `" was printed, but not acked`)
		f.await("first\nfirst\n")
		awaitDepth(t, cl, topic, 0, 0)
		f.stop()
	}
}

func TestFollowersOutliveChangesOfTheTopicAndARestart(t *testing.T) {
	node := startNode(t)
	must(t, "", "topic", "create", "t", "--partitions", "3")
	put(t, "t", 0, "old")
	peek := follow(t, "sub", "t", "--peek", "--raw")
	testutil.Eventually(t, time.Minute, func() bool {
		put(t, "t", 0, "ready?")
		return peek.out.String() != ""
	}, "sub --peek to begin")
	sub := follow(t, "sub", "t", "--raw")
	both := func(partition int, payload string) {
		t.Helper()
		put(t, "t", partition, payload)
		peek.await(payload)
		sub.await(payload)
	}
	both(1, "before")

	node.Kill()
	peek.await("retrying")
	node.Start()
	both(1, "restarted")

	must(t, "", "topic", "alter", "t", "--partitions", "5")
	both(4, "grown")

	must(t, "", "topic", "delete", "t", "--force")
	peek.await("the topic was deleted")
	sub.await("the topic was deleted")
	must(t, "", "topic", "create", "t", "--partitions", "3")
	both(1, "recreated")
	sub.stop()

	peek.gate.Lock()
	writes := peek.writes.Load()
	put(t, "t", 1, "blocked")
	testutil.Eventually(t, time.Minute, func() bool { return peek.writes.Load() > writes }, "the write")
	put(t, "t", 1, "purged")
	must(t, "", "topic", "seek", "t", "--to", "newest", "--force")
	must(t, "", "topic", "purge", "t", "--storage", "--force")
	put(t, "t", 1, "last")
	peek.gate.Unlock()
	peek.await("last")
	peek.await("offsets 2 to 2 were removed")
	peek.stop()
	want(t, "sub --peek", peek.out.String(), `(ready\?\n|before\n)+restarted\ngrown\nrecreated\nblocked\nlast\n`)
}

// scripted is a server that gives each path its responses in turn, "STATUS BODY", and the last one from then on.
func scripted(t *testing.T, responses map[string][]string) string {
	noLogin(t)
	var mu sync.Mutex
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		mu.Lock()
		defer mu.Unlock()
		left := responses[r.URL.Path]
		if left == nil {
			http.NotFound(w, r)
			return
		}
		if len(left) > 1 {
			responses[r.URL.Path] = left[1:]
		}
		var status int
		fmt.Sscan(left[0], &status)
		w.WriteHeader(status)
		io.WriteString(w, left[0][3:])
	}))
	t.Cleanup(s.Close)
	return s.URL
}

// A failover, a throttled read, a damaged record and a recovery that lost messages.
func TestSubPeekOutlivesTroubleWithAPartition(t *testing.T) {
	topic := func(stats string) string {
		return `200 {"id":"a","partitions":1,"partition_stats":[{"index":0,` + stats + `}]}`
	}
	message := func(offset int, payload string) string {
		return fmt.Sprintf(`200 {"messages":[{"offset":%d,"payload":%q}]}`, offset, payload)
	}
	down, throttled := topic(`"owner_node":"n2","owner_liveness":"dead"`), `429 {"error":"slow down","code":"too_many_in_flight"}`
	f := follow(t, "sub", "t", "--peek", "--raw", "-s", scripted(t, map[string][]string{
		"/v1/topics/t":         {down, topic(`"high_watermark":8`), topic(`"high_watermark":8`), topic(`"high_watermark":2`), topic(`"high_watermark":3`)},
		"/v1/topics/t/offsets": {`200 {"offsets":[{"offset":5}]}`, `200 {"offsets":[{"offset":2}]}`},
		"/v1/topics/t/replay": {message(5, "a"), throttled, throttled, throttled, throttled,
			`410 {"error":"damaged","code":"record_unreadable"}`, message(7, "b"), message(2, "c")},
	}))
	f.await("a\nb\nc\n")
	f.stop()
	want(t, "notes", f.errOut.String(), `.*its leader n2 is dead; retrying\n.*offset 6 is damaged.*\n.*can be read again\n.*now ends at offset 2.*\n3 message\(s\)\n`)
}

func TestAThrottledAckIsRetried(t *testing.T) {
	busy := `429 {"error":"slow down","code":"too_many_in_flight"}`
	f := follow(t, "sub", "t", "--raw", "-s", scripted(t, map[string][]string{
		"/v1/topics/t/consume": {`200 {"messages":[{"payload":"a","receipt_handle":"0:0:1"},{"payload":"b","receipt_handle":"0:1:1"}]}`, `503 later`},
		"/v1/topics/t/ack":     {busy, busy, busy, busy, busy, "204"},
	}))
	f.await("503: later (after 4 attempts); retrying")
	f.stop()
	want(t, "sub", f.out.String(), "a\nb\n")
}

func TestMistakesStillEndAFollower(t *testing.T) {
	for text, response := range map[string]string{
		"401: wrong password":  `401 {"error":"wrong password","code":"invalid_credentials"}`,
		"403: no grant":        `403 {"error":"no grant","code":"forbidden"}`,
		"404: topic not found": `404 {"error":"topic not found","code":"topic_not_found"}`,
	} {
		server := scripted(t, map[string][]string{"/v1/topics/t": {response}, "/v1/topics/t/consume": {response}})
		for _, line := range []string{"sub t", "sub t --peek", "consume t --follow --ack"} {
			code, _, errOut := cli(t, "", append(strings.Fields(line), "-s", server)...)
			if first, _, _ := strings.Cut(errOut, "\n"); code != exitFailure || !strings.HasSuffix(first, text) {
				t.Errorf("narad %s: exit code %d, %q; want %q", line, code, errOut, text)
			}
		}
	}
}

func TestNackAndExtend(t *testing.T) {
	cl := startNode(t).Client()
	must(t, "", "topic", "create", "t", "--visibility", "1h")
	must(t, "a\nb\nc\n", "produce", "t", "--lines", "--committed", "--partition", "0")
	ds, err := cl.Receive(t.Context(), "t", client.ReceiveOptions{Max: 3})
	if len(ds) != 3 {
		t.Fatal(ds, err)
	}
	a, b, c := ds[0].Handle, ds[1].Handle, ds[2].Handle
	must(t, "", "extend", "t", a)
	must(t, "", "extend", "t", a, b, c)
	awaitDepth(t, cl, "t", 0, 3)
	must(t, "", "ack", "t", a, "--nack")
	awaitDepth(t, cl, "t", 1, 2)
	code, _, errOut := cli(t, "", "nack", "t", b, a, c)
	if want(t, "nack", errOut, `narad: `+a+`: 410: [^\n]*\n`); code != exitFailure {
		t.Errorf("nack of a lease that ended: exit code %d", code)
	}
	awaitDepth(t, cl, "t", 3, 0)
}
