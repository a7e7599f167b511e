package client

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/http"
	"testing"
	"testing/synctest"
	"time"
)

func TestConsumeWaitsForANodeThatIsNotReadyAtItsStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		node := newPipedScript(t, hangs, refuses(503, "not_ready"), answers(200, `{"visibility_timeout_ms":30000}`), refuses(404, "not_found"))
		err := over(t, []*script{node}, WithRetries(1)).Consume(t.Context(), "t", nil, ConsumeOptions{})
		if n := node.calls.Load(); !errors.Is(err, ErrNotFound) || n != 4 {
			t.Errorf("%v after %d requests, want the answer to its first poll", err, n)
		}
	})
}

func TestConsumeWaitsForAConnectionButNotForTrust(t *testing.T) {
	untrusted := &tls.CertificateVerificationError{Err: errors.New("unknown authority")}
	for dialled, want := range map[error]error{errors.New("refused"): nil, untrusted: untrusted} {
		synctest.Test(t, func(t *testing.T) {
			c := quick(t, "127.0.0.1:1", WithBackoff(time.Second, time.Second))
			c.http.Transport = &http.Transport{DialContext: func(context.Context, string, string) (net.Conn, error) { return nil, dialled }}
			ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
			defer cancel()
			if err := c.Consume(ctx, "t", nil, ConsumeOptions{}); !errors.Is(err, want) {
				t.Errorf("%v: got %v, want %v", dialled, err, want)
			}
		})
	}
}
