package main

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"

	"github.com/narad-mq/narad/client"
	"github.com/narad-mq/narad/internal/base/clock"
)

// Retry timing of the commands that run until they are interrupted.
const (
	retryDelayFirst = 50 * time.Millisecond // after a failed request, doubling
	retryDelayMax   = 5 * time.Second       // longest delay between attempts
	recreateWait    = 30 * time.Second      // for a deleted topic to be created again
)

// retrier decides which failures a long-running command retries, and reports them on standard error.
type retrier struct {
	notes io.Writer
	what  string // the command's action, which starts each note

	worked       bool // some request has succeeded, so the address and the topic are right
	backoff      clock.Backoff
	missingSince time.Time // zero = the topic is not known to be missing
}

// failed waits before the next attempt. It returns an error if err is not worth retrying, and nil if ctx
// ended.
func (r *retrier) failed(ctx context.Context, err error) error {
	switch {
	case ctx.Err() != nil:
		return nil
	case topicMissing(err) && r.worked:
		if r.missingSince.IsZero() {
			r.missingSince = time.Now()
			note(r.notes, "%s: the topic was deleted; waiting %v for it to be created again", r.what, recreateWait)
		}
		if time.Since(r.missingSince) >= recreateWait {
			return fmt.Errorf("%s: %w", r.what, err)
		}
	case !transient(err), !r.worked && misconfigured(err):
		return fmt.Errorf("%s: %w", r.what, err)
	default:
		note(r.notes, "%s: %v; retrying", r.what, errorText(err))
	}
	pause(ctx, r.backoff.Next(retryDelayFirst, retryDelayMax))
	return nil
}

func (r *retrier) succeeded() {
	if r.backoff.Delay > 0 {
		note(r.notes, "%s: working again", r.what)
	}
	r.backoff.Reset()
	r.worked, r.missingSince = true, time.Time{}
}

// transient reports whether the same request may succeed later.
func transient(err error) bool {
	return client.Retryable(err) || errors.Is(err, client.ErrTopicChanged)
}

func topicMissing(err error) bool {
	e, ok := errors.AsType[*client.Error](err)
	return ok && e.Code == "topic_not_found"
}

// misconfigured reports whether a node could not be reached because of the command's TLS settings.
func misconfigured(err error) bool {
	_, untrusted := errors.AsType[*tls.CertificateVerificationError](err)
	return untrusted || errors.Is(err, http.ErrSchemeMismatch)
}

// note reports something that does not end the command.
func note(w io.Writer, format string, args ...any) {
	fmt.Fprintf(w, "narad: %s\n", printable(fmt.Sprintf(format, args...), true))
}

// pause sleeps for d. It returns false if the context ended first.
func pause(ctx context.Context, d time.Duration) bool { return clock.Sleep(ctx, clock.Real(), d) }
