package remote

import (
	"bytes"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/narad-mq/narad/client"
	"github.com/narad-mq/narad/internal/testing/testutil"
)

func TestRC21BytesArriveUnchanged(t *testing.T) {
	t.Parallel()
	p := newPair(t, 1)
	p.attach(8)
	keys := []string{"", "plain", `"quoted\`, "\xff\x00", "schlüssel"}
	ms := numbered(900)
	for i, payload := range []string{
		`{"a" : 1.0}`, ` {"a":1}`, "{}\n", "null", `"text"`, `"\ud800"`, "\"\xff\"", "1 2", "\x00\x01", `1},{"payload":2`,
		strings.Repeat("[", 9999) + strings.Repeat("]", 9999), strings.Repeat("\xfe", client.MessageBytesMax-100),
	} {
		ms = append(ms, client.Message{Key: []byte(keys[i%len(keys)]), Payload: []byte(payload)})
	}
	must(p.source.ProduceBatchCommitted(t.Context(), topic, ms))(t)
	p.await("running", 0)
	if n := p.same(); n != len(ms) {
		t.Fatalf("%d messages, want %d", n, len(ms))
	}
}

// narad runs the command as the source's admin, and holds it to an exit code and a part of what it prints.
func (p *pair) narad(line string, code int, prints string) {
	p.t.Helper()
	cmd := exec.CommandContext(p.t.Context(), testutil.Binary(p.t), strings.Fields(line)...)
	cmd.Env = append(os.Environ(), "NARAD_ADDR="+p.source.urls[0], "NARAD_USER=admin", "NARAD_PASS="+password, "NARAD_CONFIG_DIR="+p.t.TempDir())
	if out, err := cmd.CombinedOutput(); cmd.ProcessState.ExitCode() != code || !strings.Contains(string(out), prints) {
		p.t.Fatalf("narad %s: %v: %s\nwant exit code %d and %q", line, err, out, code, prints)
	}
}

// series is one of the source's, of the link.
func (p *pair) series(name, moreLabels string) float64 {
	v, _ := p.source.nodes[0].Metric(fmt.Sprintf(`narad_fanout_%s{child=%q,parent=%q%s}`, name, child, topic, moreLabels))
	return v
}

func TestRC22RefusalsAreNarrowedDown(t *testing.T) {
	t.Parallel()
	p := newPair(t, 1)
	must(p.target.SetSchema(t.Context(), topic, []byte(`{"type":"string"}`)))(t)
	p.link(func(x *exchange) {
		if len(x.body) > 5000 { // and does not say which message
			x.refuse(413, "request body too large")
		} else {
			x.pass()
		}
	})
	text := func(n int) string { return `"` + strings.Repeat("x", n) + `"` }
	p.produce(text(3000), text(3001), "2", text(3), text(6000), text(5), text(6001), text(7))
	p.attach(1)

	p.await("rejected_record", 6)
	p.narad("topic children orders", 0, "west/orders  rejected_record at partition 0, offset 2, ")
	p.narad("topic wait orders orders-west --lag-zero", 2, "offset 2")
	p.narad("topic detach orders orders-west", 1, "has unshipped records")
	p.narad("topic skip orders orders-west --partition 0 --offset 3", 1, "but on 2")
	p.narad("topic skip orders orders-west --partition 0 --offset 2", 0, "offsets [2]")
	must(p.source.SkipRecord(t.Context(), topic, child, p.await("record_too_large", 4).BlockedAt.Place))(t)
	last := p.await("record_too_large", 2).BlockedAt.Place

	// A target that was mended meanwhile gets what was skipped.
	p.narad("topic pause orders orders-west --reason mending", 0, "true")
	must(p.source.SkipRecord(t.Context(), topic, child, last))(t)
	p.link((*exchange).pass)
	p.narad("topic resume orders orders-west", 0, "false")
	p.arrived(text(3000), text(3001), text(3), text(5), text(6001), text(7))
	if skipped, sent := p.series("remote_skipped_records_total", ""), p.series("committed_total", ""); skipped != 2 || sent != 6 {
		t.Errorf("%v skipped and %v committed, want 2 and 6", skipped, sent)
	}
}

func TestRC22ARecordThatAProxyRefusesCanBeSkipped(t *testing.T) {
	t.Parallel()
	p := newPair(t, 1)
	p.link(func(x *exchange) {
		switch body := string(x.body); {
		case strings.Contains(body, "<script>"):
			http.Error(x, "a page of a firewall", http.StatusForbidden)
		case strings.Contains(body, "DROP TABLE"):
			x.refuse(403, "blocked")
		default:
			x.pass()
		}
	})
	p.produce("0", "1", `"<script>"`, "3", `"DROP TABLE"`, "5")
	p.attach(1)
	p.await("rejected_record", 4)
	p.narad("topic children orders", 0, "rejected_record at partition 0, offset 2, ")
	p.narad("topic skip orders orders-west --partition 0 --offset 2", 0, "offsets [2]")
	must(p.source.SkipRecord(t.Context(), topic, child, p.await("rejected_record", 2).BlockedAt.Place))(t)
	p.arrived("0", "1", "3", "5")

	p.link(func(x *exchange) { // one that refuses every batch does not mind the record
		if x.req.Method == http.MethodPost {
			http.Error(x, "a page of a firewall", http.StatusForbidden)
		} else {
			x.pass()
		}
	})
	p.produce("6")
	if c := p.await("unavailable", 1); c.BlockedAt != nil {
		t.Errorf("blocked at %+v", c.BlockedAt)
	}
}

func TestRC23OnlyWhatFailedIsSentAgain(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	p := newPair(t, 1)
	var batches, answered, lost atomic.Int64
	p.link(func(x *exchange) {
		if x.records() > 0 && batches.Add(1)%5 == 0 {
			lost.Add(int64(x.records()))
			x.unheard(t.Context()).pass()
			x.cut()
		}
		answered.Add(int64(x.records()))
		x.pass()
	})
	must(p.source.ProduceBatchCommitted(t.Context(), topic, numbered(1000)))(t)
	p.attach(8)
	p.await("running", 0)
	p.same()
	// On a busy machine the target may have failed a batch of its own.
	resent, _ := p.source.nodes[0].Metric(`narad_remote_resent_records_total{remote="west"}`)
	if sent := answered.Load() + lost.Load(); lost.Load() == 0 || sent != 1000+int64(resent) {
		t.Errorf("%d records were sent, %d of them unanswered; want 1000 and the %v counted as resent", sent, lost.Load(), resent)
	}
}

func TestRC24StatesOfALink(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	p := newPair(t, 1)
	p.attach(1)
	var all []string
	stalls := func(state string) {
		t.Helper()
		all = append(all, state)
		p.produce(state)
		c := p.await(state, 1)
		if passes := state == "unavailable" || state == "throttled" || state == "paused"; c.NeedsAttention == passes {
			t.Errorf("%s needs attention: %t", state, c.NeedsAttention)
		}
		testutil.Eventually(t, patience, func() bool {
			c := p.await(state, 1)
			return c.Behind > 0 && c.Headroom < 72*time.Hour && p.series("remote_lag_seconds", `,partition="0"`) > 0 &&
				p.series("remote_retention_headroom_seconds", `,partition="0"`) > 0 && p.series("remote_state", fmt.Sprintf(`,partition="0",state=%q`, state)) == 1
		}, "the recovery point and the series of "+state)
	}
	resume := func(acceptTarget bool) {
		t.Helper()
		must(p.source.ResumeChild(t.Context(), topic, child, acceptTarget))(t)
		p.await("running", 0)
	}
	for status, state := range map[int]string{307: "redirect_refused", 401: "auth_failed", 403: "forbidden", 429: "throttled", 503: "unavailable"} {
		p.link(func(x *exchange) { x.refuse(status, "no") })
		stalls(state)
		p.link((*exchange).pass)
		if status >= 429 {
			p.await("running", 0) // by itself
		} else {
			resume(false)
		}
	}
	must(p.source.PauseChild(t.Context(), topic, child, ""))(t)
	stalls("paused")
	resume(false)

	p.narad("remote rm west --force", 0, "")
	stalls("remote_missing")
	p.addRemote()
	p.arrived(all...)

	must(0, p.target.DeleteTopic(t.Context(), topic))(t)
	p.target.create(t)
	stalls("target_replaced")
	resume(true)
	p.arrived("target_replaced")

	if p.series("remote_last_success_timestamp_seconds", "") == 0 || p.series("remote_check_failures_total", "") == 0 {
		t.Error("no last success, or no failed check")
	}
	if n := p.source.nodes[0]; !n.Logged("ERROR", "remote child stalled", "forbidden") || !n.Logged("remote child running again") {
		t.Error("the log does not tell of a stall and its end")
	}
	must(0, p.source.Abandon(t.Context(), topic, child))(t)
	testutil.Eventually(t, patience, func() bool { return p.series("remote_check_failures_total", "") == 0 }, "the series to go with the link")
}

func TestRC26OlderTarget(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	p := newPair(t, 1)
	p.link(func(x *exchange) {
		switch {
		case x.req.Header.Get("Content-Encoding") != "", bytes.Contains(x.body, []byte(`"origin"`)), bytes.Contains(x.body, []byte(`"source_`)):
			x.refuseAsOlder(400, "invalid json")
		case bytes.Count(x.body, []byte("},{")) >= 100:
			if x.records() > 0 {
				t.Errorf("a batch of %d records", x.records())
			}
			x.refuseAsOlder(400, "too many messages: more than 100")
		default:
			x.pass()
		}
	})
	payloads := slices.Repeat([]string{"x"}, 250)
	p.produce(payloads...)
	p.attach(1)
	testutil.Eventually(t, patience, func() bool { return p.target.end(t) >= 250 }, "the target to commit what it accepted")
	p.arrived(payloads...)
}

func TestFO7RemoteChildWaitsForItsDelay(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	const delay = 1500 * time.Millisecond
	p := newPair(t, 1)
	must(p.source.AttachRemote(t.Context(), topic, child, client.AttachRemote{Remote: west, Delay: delay}))(t)
	began := time.Now().Truncate(time.Millisecond)
	p.produce("late")
	p.arrived("late")
	if took := time.Since(began); took < delay {
		t.Errorf("arrived after %v, want %v or more", took, delay)
	}
}
