package client

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"
)

// Errors that a server's error response matches with errors.Is, by its status and, if a status has several
// causes, by its code. docs/errors.md lists the codes.
var (
	ErrBadRequest      = errors.New("narad: bad request")             // 400, 405, 415, 431
	ErrUnauthenticated = errors.New("narad: not authenticated")       // 401
	ErrForbidden       = errors.New("narad: not allowed")             // 403
	ErrNotFound        = errors.New("narad: not found")               // 404
	ErrConflict        = errors.New("narad: conflict")                // 409, whatever the cause
	ErrExists          = errors.New("narad: already exists")          // 409 on a create
	ErrNameTaken       = errors.New("narad: name is taken")           // 409: a name differs by case only; also ErrExists
	ErrTopicChanged    = errors.New("narad: topic changed")           // 409: recreated or given more partitions during the request
	ErrLeaseLost       = errors.New("narad: lease is lost")           // 410 on ack, extend, nack
	ErrOffsetGone      = errors.New("narad: offset cannot be read")   // 410 on a replay
	ErrUnreadable      = errors.New("narad: record is damaged")       // 410 on a replay; also ErrOffsetGone
	ErrTooLarge        = errors.New("narad: too large")               // 413, or detected before sending
	ErrThrottled       = errors.New("narad: throttled")               // 429
	ErrUnavailable     = errors.New("narad: temporarily unavailable") // 421, 503
	ErrOverloaded      = errors.New("narad: overloaded")              // 503: nothing was stored, slow down; also ErrUnavailable
	ErrServer          = errors.New("narad: server failed")           // other 5xx
)

// Errors that the client itself returns.
var (
	ErrClosed    = errors.New("narad client: closed")
	ErrNoNodes   = errors.New("narad client: no base URL given")
	ErrNoLease   = errors.New("narad client: message has no lease") // a replayed message cannot be acked, nacked or extended
	ErrBatchFull = errors.New("narad client: batch is over its limit")
)

// Error is an error response from a server.
type Error struct {
	Status     int           // HTTP status
	Code       string        // stable code for programs; "" if the response had none
	Message    string        // human-readable; may change between releases
	Node       string        // base URL of the responding node
	RetryAfter time.Duration // the server's Retry-After; 0 if there was none

	reasons *[]Blocker // a pointer, so that Error stays comparable
	acks    string     // the ackHeader of a consume
}

// Reasons lists why a decommission was rejected, as CheckDecommission does. It is nil for any other
// error, and when the server is too old to send the list.
func (e *Error) Reasons() []Blocker {
	if e.reasons == nil {
		return nil
	}
	return *e.reasons
}

func (e *Error) Error() string {
	if e.Message == "" {
		return fmt.Sprintf("narad: %d %s", e.Status, http.StatusText(e.Status))
	}
	return fmt.Sprintf("narad: %d: %s", e.Status, e.Message)
}

// Is reports whether target is a sentinel error for this status and code.
func (e *Error) Is(target error) bool {
	switch e.Status {
	case 400, 405, 415, 431:
		return target == ErrBadRequest
	case 401:
		return target == ErrUnauthenticated
	case 403:
		return target == ErrForbidden
	case 404:
		return target == ErrNotFound
	case 409:
		return target == ErrConflict || conflicts(e.Code, target)
	case 410:
		return e.gone(target)
	case 413:
		return target == ErrTooLarge
	case 429:
		return target == ErrThrottled
	case 421, 503:
		return target == ErrUnavailable || target == ErrOverloaded && e.Code == codeOverloaded
	}
	return e.Status >= 500 && target == ErrServer
}

func conflicts(code string, target error) bool {
	switch code {
	case "topic_exists", "user_exists", "remote_exists", "access_key_exists":
		return target == ErrExists
	case "topic_name_taken":
		return target == ErrNameTaken || target == ErrExists
	case "topic_changed":
		return target == ErrTopicChanged
	}
	return false
}

func (e *Error) gone(target error) bool {
	switch e.Code {
	case codeAgedOut:
		return target == ErrOffsetGone
	case codeUnreadable:
		return target == ErrOffsetGone || target == ErrUnreadable
	}
	return target == ErrLeaseLost
}

// ConnError reports that a node did not respond: it was unreachable, the connection broke, or the request
// timed out.
type ConnError struct {
	Node string // base URL
	Sent bool   // some of the request may have reached the node
	Err  error
}

func (e *ConnError) Error() string {
	return fmt.Sprintf("narad: %s did not respond: %v", e.Node, e.Err)
}

func (e *ConnError) Unwrap() error { return e.Err }

// callError is the error of a call: the last attempt's error, and a summary of all attempts.
type callError struct {
	err       error // usually an *Error or a *ConnError
	attempts  int
	uncertain bool // some attempt may have taken effect
	retryable bool
}

func (e *callError) Error() string {
	if e.attempts > 1 {
		return fmt.Sprintf("%v (after %d attempts)", e.err, e.attempts)
	}
	return e.err.Error()
}

func (e *callError) Unwrap() error { return e.err }

// Retryable reports whether the call that returned err may succeed later: the request was valid, but the
// cluster could not serve it. The client has already used up its own attempts, or stopped because a retry
// might not be safe (see [Uncertain]).
func Retryable(err error) bool {
	e, ok := errors.AsType[*callError](err)
	return ok && e.retryable
}

// Uncertain reports whether the call that returned err may have taken effect anyway, because an attempt got no
// response or the server failed while processing it. Reads are never uncertain, and neither are requests that
// a node rejected before processing them.
func Uncertain(err error) bool {
	e, ok := errors.AsType[*callError](err)
	return ok && e.uncertain
}

// op is the kind of a call, which decides when it may be retried.
type op uint8

const (
	opRead    op = iota // changes nothing
	opReceive           // takes leases, which expire by themselves if the response is lost
	opSettle            // acks, extends, nacks: safe to retry
	opProduce           // stores messages: a retry may store them twice
	opChange            // changes topics, schemas or users: retried only if it had no effect
)

// wrap returns the error of a call. err is nil, an *Error, a *ConnError, or an error found before sending. The
// last kind is returned unchanged unless an earlier attempt may have taken effect.
func wrap(err error, o op, attempts int, uncertain bool) error {
	if err == nil {
		return nil
	}
	if !errors.As(err, new(*Error)) && !errors.As(err, new(*ConnError)) && !uncertain {
		return err
	}
	uncertain = uncertain || mayHaveApplied(err, o)
	return &callError{err: err, attempts: attempts, uncertain: uncertain, retryable: transient(err)}
}

// unreadable returns the error of a call that succeeded but whose response cannot be decoded.
func unreadable(err error, o op) error {
	return &callError{err: err, uncertain: o != opRead && o != opReceive}
}

// transient reports whether the cause of err may be temporary.
func transient(err error) bool {
	var e *Error
	if !errors.As(err, &e) {
		var c *ConnError
		return errors.As(err, &c) && !errors.Is(err, context.Canceled)
	}
	switch e.Status {
	case 421, 429, 500, 502, 503, 504:
		return true
	}
	return false
}

// mayHaveApplied reports whether an attempt that failed with err may have taken
// effect (A-9, PB-18).
func mayHaveApplied(err error, o op) bool {
	if o == opRead || o == opReceive {
		return false
	}
	var e *Error
	if !errors.As(err, &e) {
		var c *ConnError
		return errors.As(err, &c) && c.Sent
	}
	switch {
	case e.Status == http.StatusServiceUnavailable && o == opSettle:
		return false // not applied
	case e.Status < 300:
		return true // an unexpected success status, as from an older release that does not wait for commits
	case e.Status == http.StatusServiceUnavailable:
		// A node's own error has a code. One without a code comes from a proxy, which may have forwarded the
		// request.
		return e.Code == "" || e.Code == codeOutcomeUnknown || e.Code == codeIncomplete || e.Code == codeKeyUnsettled
	}
	return e.Status >= 500
}

// safeToRetry reports whether an attempt that failed with err may be retried.
func safeToRetry(err error, o op, cautious bool) bool {
	if !transient(err) {
		return false
	}
	switch o {
	case opProduce:
		var e *Error // only messages with idempotency keys may be stored after codeKeyUnsettled
		return !cautious || !mayHaveApplied(err, o) || errors.As(err, &e) && e.Code == codeKeyUnsettled
	case opChange:
		return !mayHaveApplied(err, o)
	}
	return true
}

// Codes the client acts on.
const (
	codeAgedOut         = "offset_aged_out"
	codeUnreadable      = "record_unreadable"
	codeOutcomeUnknown  = "outcome_unknown"
	codeIncomplete      = "incomplete"
	codeKeyUnsettled    = "idempotency_key_unsettled"
	codeOverloaded      = "overloaded"
	codeInvalidArgument = "invalid_argument"
	codeTopicNotFound   = "topic_not_found"
)

// aboutNode reports whether an error concerns only the responding node, so that another node may serve the
// same request.
func aboutNode(e *Error, o op) bool {
	switch e.Code {
	case "not_ready", "shutting_down", "disk_reserve", "batch_body_budget", "too_many_in_flight", "authentication_busy", "node_draining":
		return true
	case "not_enough_replicas", codeOverloaded: // retrying on another node at once would only spread the load
		return false
	}
	// Every node accepts a produce, whichever node leads the partition.
	return o == opProduce
}
