package client

import (
	"crypto/tls"
	"fmt"
	"log/slog"
	"time"
)

// Defaults of the options.
const (
	DefaultTimeout         = 10 * time.Second      // per attempt; a long poll adds its wait
	DefaultRetries         = 4                     // attempts per call, including the first
	DefaultBackoff         = 50 * time.Millisecond // upper bound of the first retry delay; doubles with each attempt
	DefaultBackoffMax      = 5 * time.Second       // longest retry delay
	DefaultBreakerFailures = 5                     // consecutive failures before a node is avoided
	DefaultBreakerOpen     = 2 * time.Second       // how long the node is then avoided
	DefaultIdleConnections = 64                    // kept alive per node
)

// Limits of the client.
const (
	// responseBytesMax bounds a response that is read into memory: the server's 8 MiB of encoded records, with
	// room for the envelope.
	responseBytesMax = 9 << 20
	// errorBytesMax bounds how much of an error response is read.
	errorBytesMax = 64 << 10
	// waitMargin is the extra timeout of a long poll, beyond its wait.
	waitMargin = 5 * time.Second
	// writeBufferBytes is the buffer of a connection: a batch of 100 messages of 1 KiB
	// goes out with one system call.
	writeBufferBytes = 128 << 10
	// dialTimeout bounds connecting to a node, and the TLS handshake after it.
	dialTimeout = 5 * time.Second
	// retryAfterMax is the longest Retry-After that the client waits for. After a longer one the call fails.
	retryAfterMax = 30 * time.Second
)

// options are the settings of a Client.
type options struct {
	name            string
	user, password  string
	sessionToken    string
	timeout         time.Duration
	retries         int
	backoff         time.Duration
	backoffMax      time.Duration
	breakAfter      int
	breakFor        time.Duration
	idleConnections int
	cautious        bool
	tls             *tls.Config
	caFile          *string
	log             *slog.Logger
}

func defaults() options {
	return options{
		name: "narad-go", timeout: DefaultTimeout, retries: DefaultRetries,
		backoff: DefaultBackoff, backoffMax: DefaultBackoffMax,
		breakAfter: DefaultBreakerFailures, breakFor: DefaultBreakerOpen,
		idleConnections: DefaultIdleConnections, log: slog.Default(),
	}
}

func (o *options) validate() error {
	switch {
	case o.timeout < time.Millisecond: // a bare number, which is nanoseconds
		return fmt.Errorf("narad client: timeout %v: want 1ms or more, such as 30*time.Second", o.timeout)
	case o.retries < 1:
		return fmt.Errorf("narad client: %d attempts: want 1 or more", o.retries)
	case o.backoff <= 0 || o.backoffMax < o.backoff:
		return fmt.Errorf("narad client: backoff %v to %v: want 0 < first <= longest", o.backoff, o.backoffMax)
	case o.breakAfter < 1 || o.breakFor <= 0:
		return fmt.Errorf("narad client: breaker after %d failures for %v: want 1 or more, and more than 0", o.breakAfter, o.breakFor)
	case o.idleConnections < 1:
		return fmt.Errorf("narad client: %d idle connections: want 1 or more", o.idleConnections)
	case o.name == "":
		return fmt.Errorf("narad client: the name is empty; batch consumes require one")
	}
	return nil
}

// Option configures a Client in [New].
type Option func(*options)

// WithTimeout sets the timeout of one attempt, including reading the response. A long poll adds its wait. Use
// the context to bound a whole call.
func WithTimeout(d time.Duration) Option { return func(o *options) { o.timeout = d } }

// WithRetries sets the maximum number of attempts per call, including the first. 1 disables retries.
func WithRetries(attempts int) Option { return func(o *options) { o.retries = attempts } }

// WithBackoff sets the delay between attempts, and before a message is nacked after its handler failed. The
// delay is random, up to a bound that starts at first and doubles up to longest. A server's Retry-After can
// lengthen it.
func WithBackoff(first, longest time.Duration) Option {
	return func(o *options) { o.backoff, o.backoffMax = first, longest }
}

// WithBreaker configures the per-node circuit breaker. After that many consecutive failures the client avoids
// a node for the duration open, and then probes it with one request.
func WithBreaker(failures int, open time.Duration) Option {
	return func(o *options) { o.breakAfter, o.breakFor = failures, open }
}

// WithCautiousRetries disables retries of a produce whose outcome is unknown. The call returns an [Uncertain]
// error instead of risking a duplicate. A produce that a node rejected without storing it is still retried.
func WithCautiousRetries() Option { return func(o *options) { o.cautious = true } }

// WithBasicAuth sends HTTP Basic credentials with every request. Without TLS, anyone on the network path can
// read them.
func WithBasicAuth(user, password string) Option {
	return func(o *options) { o.user, o.password = user, password }
}

// WithSessionToken sends a token from [Client.SignIn] with every request, in place of a password. Once the session
// has ended, calls return [ErrUnauthenticated].
func WithSessionToken(token string) Option { return func(o *options) { o.sessionToken = token } }

// WithTLS sets the TLS configuration for https base URLs, such as trusted CAs and a client certificate.
func WithTLS(cfg *tls.Config) Option { return func(o *options) { o.tls = cfg } }

// WithCAFile verifies https servers against the certificates in a PEM file, instead of those of the system or
// of [WithTLS]. New reads the file, which must be UTF-8 or UTF-16 and at most 4 MiB. An empty path keeps the
// existing certificates, but still makes https the default scheme.
func WithCAFile(path string) Option { return func(o *options) { o.caFile = &path } }

// WithName sets the X-Narad-Client header. The server uses it to distinguish programs from browsers, and
// operators use it to identify programs.
func WithName(name string) Option { return func(o *options) { o.name = name } }

// WithIdleConnections sets how many idle connections are kept per node. To avoid reconnects, set it to at
// least the number of goroutines that use the client concurrently.
func WithIdleConnections(n int) Option { return func(o *options) { o.idleConnections = n } }

// WithLogger sets the logger for background events: failed handlers, lost leases, retries, and circuit breaker
// changes. The default is slog.Default().
func WithLogger(l *slog.Logger) Option { return func(o *options) { o.log = l } }
