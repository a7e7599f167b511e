package sqsapi

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/narad-mq/narad/internal/api/sigv4"
	"github.com/narad-mq/narad/internal/base/access"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/service/queue"
)

// oneKey is a cluster with one access key.
type oneKey struct{ *access.Key }

func (k oneKey) Lookup(id string) (*access.Key, error) {
	if id != k.ID {
		return nil, model.AccessKeyUnknown
	}
	return k.Key, nil
}

func securedPipeline() pipeline {
	p := startingPipeline().begin(nil)
	p.secured = true
	p.serving.Load().Keys = oneKey{&access.Key{ID: "id", Secret: "secret", Caller: p.everybody}}
	return p
}

func signedProbe(size int, secret string, run func(*call) error) *http.Request {
	body := "{" + strings.Repeat(" ", size-2) + "}"
	r := probeRequest(body, run)
	sigv4.Sign(r, []byte(body), sigv4.Signer{KeyID: "id", Secret: secret}, time.Now())
	return r
}

// stalledResponse calls stall before the response is written.
type stalledResponse struct {
	*httptest.ResponseRecorder
	stall func()
}

func (w stalledResponse) WriteHeader(status int) {
	w.stall()
	w.ResponseRecorder.WriteHeader(status)
}

func TestSQS16AWrongSignatureHoldsNoMemoryDuringItsResponse(t *testing.T) {
	p := securedPipeline()
	for secret, holds := range map[string]bool{"secret": true, "wrong": false} {
		p.ServeHTTP(stalledResponse{httptest.NewRecorder(), func() {
			if used := p.pool.Used(); used > 0 != holds {
				t.Errorf("a request with the secret %q holds %d bytes", secret, used)
			}
		}}, signedProbe(1<<20, secret, nil))
	}
}

func TestSQS16ALargeBodyWaitsForItsTurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := securedPipeline()
		held, sender := io.Pipe()
		stalled := signedProbe(2, "wrong", nil)
		stalled.Body, stalled.ContentLength = held, queue.UnverifiedBytesMax
		go p.ServeHTTP(httptest.NewRecorder(), stalled)
		synctest.Wait()

		began, w := time.Now(), httptest.NewRecorder()
		p.ServeHTTP(w, signedProbe(unverifiedFree+1, "secret", nil))
		if took := time.Since(began); !strings.Contains(w.Body.String(), "RequestThrottled") || took != queue.UnverifiedWaitMax {
			t.Errorf("after %v: %s", took, w.Body)
		}

		time.AfterFunc(queue.UnverifiedWaitMax-1, func() { _ = sender.Close() })
		p.expect(t, signedProbe(unverifiedFree+1, "secret", nil), "200")
	})
}

// The turn ends with the check of the signature, so a slow action delays no other request.
func TestSQS16AVerifiedBodyIsNotCounted(t *testing.T) {
	p := securedPipeline()
	p.expect(t, signedProbe(1<<20, "secret", func(c *call) error {
		w := httptest.NewRecorder()
		if p.ServeHTTP(w, signedProbe(queue.UnverifiedBytesMax, "secret", nil)); w.Code != 200 {
			t.Errorf("%d %s", w.Code, w.Body)
		}
		return nil
	}), "200")
}
