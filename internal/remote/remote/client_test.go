package remote

import (
	"context"
	"errors"
	"io"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	promtest "github.com/prometheus/client_golang/prometheus/testutil"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/testing/testutil"
)

func TestREM5Certificates(t *testing.T) {
	g := newRig(t)
	g.present(testutil.NewAuthority(t, time.Now().Add(time.Hour)), host, time.Hour)
	wantClass(t, g.produce(), TLSFailed)
	g.present(g.ca, "east.narad.test", time.Hour)
	wantClass(t, g.produce(), TLSFailed)
	g.present(g.ca, host, -time.Hour)
	wantClass(t, g.produce(), TLSFailed)
	g.present(g.ca, host, time.Hour)
	must(t, g.produce())
	g.west.CAPEM = new("") // the system does not know it
	must(t, g.update(g.west))
	wantClass(t, g.produce(), TLSFailed)
	if n := g.requests.Load(); n != 1 {
		t.Errorf("the password went out %d times, want 1", n)
	}
}

func TestREM5RedirectsAreNotFollowed(t *testing.T) {
	g := newRig(t)
	for _, status := range []int{301, 302, 303, 307, 308} {
		g.serve(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/elsewhere" {
				t.Errorf("%d was followed", status)
			}
			http.Redirect(w, r, "/elsewhere", status)
		})
		wantClass(t, g.produce(), RedirectRefused)
		if v, n := g.check(), g.requests.Swap(0); v.Class != RedirectRefused || n != 3 { // the batch, an empty one, the check
			t.Errorf("%d: %+v after %d requests", status, v, n)
		}
	}
}

func TestREM5Answers(t *testing.T) {
	g := newRig(t)
	for _, c := range []struct {
		status int
		body   string
		class  Class
		index  int
	}{
		{202, `{"accepted":2}`, Edge, -1}, {200, `{"accepted":1}`, Edge, -1}, {202, "", Edge, -1},
		{202, `{"accepted":1` + strings.Repeat(" ", batchAnswerMax) + "}", Edge, -1},
		{400, `{"error":"message 0: hush"}`, RejectedRecord, 0}, {400, `{"error":"message 1: hush","code":"invalid_argument"}`, RejectedRecord, -1},
		{400, `{"error":"hush","code":"body_unreadable"}`, Unavailable, -1}, {400, "hush", Edge, -1},
		{401, "", AuthFailed, -1}, {403, `{"error":"hush"}`, Forbidden, -1}, {403, "hush", Edge, -1},
		{404, `{"error":"hush"}`, TargetMissing, -1}, {404, "404 page not found\n", Edge, -1},
		{409, `{"error":"hush","code":"topic_changed"}`, TargetReplaced, -1},
		{413, "hush", RecordTooLarge, -1}, {429, "", Throttled, -1}, {502, "hush", Unavailable, -1},
	} {
		g.serve(func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Retry-After", "61")
			say(w, c.status, c.body)
		})
		f, _ := errors.AsType[*Failure](g.produce())
		if want := (Failure{Class: c.class, Status: c.status, Index: c.index, RetryAfter: time.Minute, ByProxy: !strings.Contains(c.body, `"code"`)}); f == nil || *f != want {
			t.Errorf("%d %.50s: %#v, want %#v", c.status, c.body, f, want)
		}
	}
}

// The body of a 101 is the connection itself, and no context ends a read of it.
func TestREM5ASwitchOfProtocolsIsNotRead(t *testing.T) {
	g := newRig(t)
	g.serve(func(w http.ResponseWriter, _ *http.Request) {
		conn, _, _ := http.NewResponseController(w).Hijack()
		defer conn.Close()
		_, _ = io.WriteString(conn, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n")
		_ = conn.SetReadDeadline(time.Now().Add(20 * time.Second))
		if _, err := io.Copy(io.Discard, conn); errors.Is(err, os.ErrDeadlineExceeded) {
			t.Error("the client waits for a body")
		}
	})
	c, err := g.Client("west")
	must(t, err)
	wantClass(t, c.Ping(t.Context()), Edge)
}

// Checks pass batches that wait, and a delete ends those.
func TestMaxInFlight(t *testing.T) {
	g := newRig(t)
	must(t, g.update(Fields{Limits: []byte(`{"max_in_flight":2}`)}))
	arrived, ended := make(chan struct{}, 3), make(chan error)
	g.serve(func(_ http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		arrived <- struct{}{}
		<-r.Context().Done()
	})
	for range 2 {
		go func() { ended <- g.produce() }()
		<-arrived
	}
	g.serve(olderRelease{}.ServeHTTP)
	c, err := g.Client("west")
	must(t, err)
	must(t, c.Verify(t.Context(), "orders", targetID))
	brief, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	_, err = c.Slot(brief)
	wantClass(t, err, Unavailable)
	must(t, g.Delete(t.Context(), g.admin, "west", false))
	for range 2 {
		if f, _ := errors.AsType[*Failure](<-ended); f == nil || f.Class != Unavailable {
			t.Errorf("a request under way ended with %#v", f)
		}
	}
}

func TestCompressionEndsWhereItIsNotRead(t *testing.T) {
	g := newRig(t)
	must(t, g.update(Fields{Limits: []byte(`{"compression":"zstd"}`)}))
	g.serve(func(w http.ResponseWriter, _ *http.Request) { say(w, 400, `{"error":"message 0: understood"}`) })
	wantClass(t, g.produce(), RejectedRecord)
	if sent := promtest.ToFloat64(g.metrics.wireBytes); sent > float64(len(oneMessage))/2 {
		t.Errorf("%v bytes were sent of %d", sent, len(oneMessage))
	}
	g.serve(olderRelease{}.ServeHTTP)
	for _, want := range []int64{2, 1} {
		g.requests.Store(0)
		must(t, g.produce())
		if n := g.requests.Load(); n != want {
			t.Errorf("%d requests, want %d", n, want)
		}
	}
}

func TestREM9OlderTargets(t *testing.T) {
	g := newRig(t)
	for want, target := range map[Class]olderRelease{
		TargetSecurityOff: {open: true}, NoBatchProduce: {single: true}, TargetHasRemoteChildren: {children: `[{},{"remote":{"name":"a"}}]`},
	} {
		g.serve(target.ServeHTTP)
		if v := g.check(); v.Class != want || v.Result != "fail" || v.Advice != want.Advice() {
			t.Errorf("%+v, want %s", v, want)
		}
	}
	g.serve(olderRelease{}.ServeHTTP)
	if v := g.check(); v.Class != "" || *v.Capabilities != (Capabilities{MaxMessages: olderBatchMax}) || len(v.Warnings) != 2 || v.Checks[0].CertNotAfter.IsZero() {
		t.Errorf("%+v, want a pass that warns of the release and of the certificate", v)
	}
	c, err := g.Client("west")
	must(t, err)
	wantClass(t, c.Verify(t.Context(), "orders", "00000000000000bb"), TargetReplaced)
}

func TestREM9UnfitTargets(t *testing.T) {
	for want, target := range map[Class]model.Topic{TargetIsSource: {ID: targetID}, TargetIsStub: {Remote: &model.RemoteChild{}}, Edge: {ID: "a page"}} {
		if got := checkTarget(described{Topic: model.Topic{ID: targetID}}, described{Topic: target}); got != want {
			t.Errorf("%q, want %s", got, want)
		}
	}
}

func TestREM9MembersMustAgree(t *testing.T) {
	good := Report{CredentialVersion: 2, TargetID: "a"}
	for want, others := range map[Class][]Report{
		"": {good}, Stale: {{CredentialVersion: 1, TargetID: "a"}}, TargetDisagreement: {{CredentialVersion: 2, TargetID: "b"}},
		Unreachable: {{Class: AuthFailed}, {Class: Unreachable}, {Class: Edge}},
	} {
		v := Verdict{Checks: append([]Report{good}, others...)}
		if v.fold(model.Remote{CredentialVersion: 2}); v.Class != want {
			t.Errorf("%+v, want %q", v, want)
		}
	}
}

func TestREM10Blind(t *testing.T) {
	g := newRig(t)
	g.restart(func(o *Options) { o.Config.AllowedHosts = nil })
	g.serve(olderRelease{}.ServeHTTP)
	if v := g.check(); v.Checks[0] != (Report{Node: "n1", Result: "pass", CredentialVersion: 1}) || v.Warnings != nil || v.Capabilities != nil || v.TargetID != targetID {
		t.Errorf("%+v", v)
	}
	if s := g.states()["west"]; s.Connection != (Connection{}) {
		t.Errorf("%+v", s)
	}
}

func TestREM9AProxyThatRefusesCompression(t *testing.T) {
	g := newRig(t)
	g.serve(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Content-Encoding") != "" {
			say(w, 403, "Forbidden")
		} else {
			olderRelease{}.ServeHTTP(w, r)
		}
	})
	if v := g.check(); v.Class != "" || v.Capabilities.Zstd {
		t.Errorf("%+v, want a pass without compression", v)
	}
}

func TestRC12AStaleNodeDoesNotVouchForATarget(t *testing.T) {
	g := newRig(t)
	g.serve(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Query().Get("confirmed") == "true" {
			say(w, 503, `{"error":"no leader"}`)
			return
		}
		olderRelease{}.ServeHTTP(w, r)
	})
	c, err := g.Client("west")
	must(t, err)
	must(t, c.Verify(t.Context(), "orders", targetID)) // sending needs no leader
	wantClass(t, c.Identify(t.Context(), "orders", targetID), Unavailable)
}

func TestREM9AProxyThatAnswersForTheUsers(t *testing.T) {
	g := newRig(t)
	for _, c := range []struct {
		status int
		body   string
		class  Class
	}{
		{200, "a page", ""}, {302, "", ""}, {401, "a page", ""}, {403, "a page", ""}, {404, "a page", ""}, {503, "a page", ""},
		{200, `{"users":[]}`, AdminCredential}, {503, `{"error":"busy","code":"unavailable"}`, Unavailable},
	} {
		g.serve(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path == usersPath {
				say(w, c.status, c.body)
			} else {
				olderRelease{}.ServeHTTP(w, r)
			}
		})
		if v := g.check(); v.Class != c.class || strings.Contains(strings.Join(v.Warnings, ""), "admin") != (c.class == "") {
			t.Errorf("%d %s: %q with %q, want %q, and a warning if it passes", c.status, c.body, v.Class, v.Warnings, c.class)
		}
	}
}

func TestRC22AGatewayThatRefusesEveryBatchBlamesNoRecord(t *testing.T) {
	g := newRig(t)
	for want, empty := range map[Class]string{Edge: "no route to upstream", RejectedRecord: "message 0: message required"} {
		g.serve(func(w http.ResponseWriter, r *http.Request) {
			if r.ContentLength == int64(len(oneMessage)) {
				say(w, 400, `{"error":"no route to upstream"}`)
			} else {
				say(w, 400, `{"error":"`+empty+`"}`)
			}
		})
		wantClass(t, g.produce(), want)
	}
}

func TestRC22TheAdviceToSkipWarnsOfAnOutage(t *testing.T) {
	if advice := RejectedRecord.Advice(); !strings.Contains(advice, "Check the target") {
		t.Error(advice)
	}
}

func TestREM9NoAnswerForTheUsersIsAWarning(t *testing.T) {
	g := newRig(t)
	for _, hangs := range []bool{false, true} {
		g.serve(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path != usersPath {
				olderRelease{}.ServeHTTP(w, r)
				return
			}
			if hangs {
				g.clk.Advance(checkTimeMax / 4)
				<-r.Context().Done()
			}
			panic(http.ErrAbortHandler)
		})
		if v := g.check(); v.Class != "" || !strings.Contains(strings.Join(v.Warnings, ""), "admin") {
			t.Errorf("hangs %t: %q with %q, want a pass that warns", hangs, v.Class, v.Warnings)
		}
	}
}

func TestRC26OnlyNaradSaysThatItKnowsNoOrigins(t *testing.T) {
	g := newRig(t)
	for _, c := range []struct {
		of     string // the probes that are refused have this
		status int
		body   string
	}{
		{"", 415, "a page"}, {"", 415, `{"error":"no"}`}, {"", 400, `{"error":"invalid json"}`}, {"", 400, `{"error":"too many messages"}`},
		{"origin", 415, "a page"},
	} {
		g.serve(func(w http.ResponseWriter, r *http.Request) {
			switch body, _ := io.ReadAll(r.Body); {
			case r.Method == http.MethodGet:
				olderRelease{}.ServeHTTP(w, r)
			case r.Header.Get("Content-Encoding") != "", strings.Contains(string(body), c.of):
				say(w, c.status, c.body)
			default:
				say(w, 400, `{"error":"message 0: message required","code":"invalid_argument"}`)
			}
		})
		if v := g.check(); v.Class != Edge {
			t.Errorf("%+v: %q with %+v, want %s", c, v.Class, v.Capabilities, Edge)
		}
	}
}

func TestRC26AProxys415ToABatchMakesNoRemoteOlder(t *testing.T) {
	g := newRig(t)
	g.serve(func(w http.ResponseWriter, _ *http.Request) { say(w, 400, `{"error":"message 0: understood"}`) })
	c, err := g.Client("west")
	must(t, err)
	_, err = c.Capabilities(t.Context(), "orders")
	must(t, err)
	g.serve(func(w http.ResponseWriter, _ *http.Request) { say(w, 415, "a page") })
	wantClass(t, g.produce(), Edge)
	if c.knownOlder() {
		t.Error("the refusals of a gateway would count as Narad's")
	}
	_, err = c.Capabilities(t.Context(), "orders") // is asked anew
	wantClass(t, err, Edge)
}

func TestRC26AGatewayThatMindsOnlyCompression(t *testing.T) {
	g := newRig(t)
	for _, c := range []struct {
		status int // 0 = it hangs up
		body   string
		class  Class // where the remote compresses
	}{
		{415, `{"error":"no"}`, ""}, {400, `{"error":"no"}`, ""}, {403, `{"error":"no"}`, ""}, {501, "no", ""}, {0, "", ""},
		{401, "no", ""}, {429, `{"error":"no"}`, ""},
		{401, `{"error":"no","code":"unauthenticated"}`, AuthFailed}, {429, `{"error":"no","code":"rate_limited"}`, Throttled},
	} {
		for compression, want := range map[string]Class{"none": "", "zstd": c.class} {
			g.clk.Advance(time.Minute) // writes of remotes are limited
			must(t, g.update(Fields{Limits: []byte(`{"compression":"` + compression + `"}`)}))
			g.serve(func(w http.ResponseWriter, r *http.Request) {
				switch {
				case r.Header.Get("Content-Encoding") == "":
					say(w, 400, `{"error":"message 0: message required","code":"invalid_argument"}`)
				case compression == "none":
					t.Error("a compressed request for a link that does not compress")
				case c.status == 0:
					panic(http.ErrAbortHandler)
				default:
					say(w, c.status, c.body)
				}
			})
			client, err := g.Client("west")
			must(t, err)
			can, err := client.Capabilities(t.Context(), "orders")
			if ClassOf(err) != want || err == nil && can != (Capabilities{MaxMessages: model.BatchMessagesMax, Origins: true}) {
				t.Errorf("%s, %d %s: %+v, %v; want class %q", compression, c.status, c.body, can, err, want)
			}
		}
	}
}

func TestRC26AGatewayThatSwallowsWhatIsCompressed(t *testing.T) {
	g := newRig(t)
	g.serve(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Content-Encoding") == "" {
			olderRelease{}.ServeHTTP(w, r)
			return
		}
		_, _ = io.ReadAll(r.Body) // or the server does not see its client leave
		g.clk.Advance(briefTimeMax)
		<-r.Context().Done()
	})
	if v := g.check(); v.Class != "" {
		t.Errorf("%+v", v)
	}
}
