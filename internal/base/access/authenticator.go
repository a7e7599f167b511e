package access

import (
	"bytes"
	"cmp"
	"context"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"hash"
	"log/slog"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/crypto/bcrypt"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/base/telemetry"
)

// Minimum intervals between repeated log lines. The last one is per node.
const (
	throttledPeriod = 12 * time.Second // per username
	exhaustedPeriod = 10 * time.Second
	storePeriod     = time.Second
)

// Reader reads one user of the local replica.
type Reader interface {
	User(name string) (model.Account, bool, error)
}

// Users is what authentication reads of the local replica.
type Users interface {
	Reader
	// UsersVersion changes after every change of a user has become visible to User.
	UsersVersion() uint64
	// CaughtUp reports whether the replica has caught up at least once since the start. Until then it may hold stale
	// passwords and grants, so nobody is authenticated against it.
	CaughtUp() bool
}

// Options configures an Authenticator.
type Options struct {
	Users    Users // required
	Clock    clock.Clock
	Logger   *slog.Logger
	Registry prometheus.Registerer // nil = unregistered
	Cost     int                   // bcrypt cost of new hashes; 0 = DefaultCost

	// ClusterSecret signs session tokens; "" = a random one. PreviousSecret, if set, only verifies them.
	ClusterSecret, PreviousSecret string
}

// Authenticator checks credentials of one node. Safe for concurrent use. It has no
// goroutine while nothing is being checked.
type Authenticator struct {
	users    Users
	clock    clock.Clock
	log      *slog.Logger
	start    time.Time
	cost     int
	cache    *cache
	verifier *verifier
	hashing  chan struct{} // holds a token per password being hashed
	scratch  sync.Pool     // *scratch

	tokenKeys []tokenKey
	signedOut signedOut

	throttled *telemetry.Limiter
	exhausted *telemetry.Limiter
	failing   *telemetry.Limiter
}

// scratch holds the buffers of one request.
type scratch struct {
	raw []byte    // holds passwords; wiped before it is pooled
	mac hash.Hash // keyed with the process's secret
	sum []byte
}

// New returns an Authenticator over the users of the local replica.
func New(o Options) *Authenticator {
	o.Cost = cmp.Or(o.Cost, DefaultCost)
	queued := telemetry.Gauge(o.Registry, "narad_auth_verify_queued",
		"Password checks that are queued or running, including those whose client has gone.")
	secret := make([]byte, sha256.BlockSize)
	rand.Read(secret) // never fails since Go 1.24
	a := &Authenticator{
		users: o.Users, clock: o.Clock, log: o.Logger, start: o.Clock.Now(), cost: o.Cost,
		cache: newCache(), hashing: make(chan struct{}, hashingSlots),
		tokenKeys: newTokenKeys(o.ClusterSecret, o.PreviousSecret),
		throttled: telemetry.NewLimiter(o.Clock, throttledPeriod),
		exhausted: telemetry.NewLimiter(o.Clock, exhaustedPeriod),
		failing:   telemetry.NewLimiter(o.Clock, storePeriod),
	}
	a.verifier = newVerifier(queued, a.now)
	a.scratch.New = func() any { return &scratch{mac: hmac.New(sha256.New, secret)} }
	return a
}

// Close rejects the checks that have not started (model.ErrShuttingDown) and waits for the running ones. Cached
// credentials still pass. It is idempotent.
func (a *Authenticator) Close() error {
	a.verifier.close()
	return nil
}

// Authenticate returns the caller that an Authorization header identifies. Errors: model.Unauthenticated (401),
// *model.AuthThrottledError and model.ErrAuthBusy (429), model.ErrAuthUnavailable (500), model.ErrUsersUnknown and
// model.ErrShuttingDown (503), or the error of ctx if the client has gone; its check then continues.
//
// The header has a password or a session token. For a cached password it takes well under a microsecond and
// allocates nothing.
func (a *Authenticator) Authenticate(ctx context.Context, header string) (*Caller, error) {
	s := a.scratch.Get().(*scratch)
	defer a.release(s)
	cred, err := s.parseBasic(header)
	if err != nil {
		if text, ok := SessionToken(header); ok {
			return a.resumeSession(text)
		}
		return nil, err
	}
	return a.verify(ctx, s, cred)
}

// Verify checks a username and password by the same rules, cache and budgets as
// Authenticate (ESC-7).
func (a *Authenticator) Verify(ctx context.Context, username, password string) error {
	s := a.scratch.Get().(*scratch)
	defer a.release(s)
	_, err := a.verify(ctx, s, s.credential(username, password))
	return err
}

// release wipes the password from the scratch and returns it to the pool.
func (a *Authenticator) release(s *scratch) {
	clear(s.raw[:cap(s.raw)])
	a.scratch.Put(s)
}

func (s *scratch) sign(text []byte) (m mac) {
	s.mac.Reset()
	s.mac.Write(text)
	s.sum = s.mac.Sum(s.sum[:0])
	copy(m[:], s.sum)
	return m
}

func (a *Authenticator) now() time.Duration { return a.clock.Now().Sub(a.start) }

// verify checks a credential against the cache, or else against the user's record.
func (a *Authenticator) verify(ctx context.Context, s *scratch, cred credential) (*Caller, error) {
	version := a.users.UsersVersion() // before the record is read
	m := s.sign(cred.text)
	from, known := connOf(ctx), a.cache.get(cred.username)
	var st *grantState
	if known != nil {
		st = known.state.Load()
	}
	if st != nil && st.version >= version {
		if caller, err := a.recall(from, known, st.caller, m); caller != nil || err != nil {
			return caller, err
		}
	}
	if !a.users.CaughtUp() { // nothing is cached before then
		return nil, model.ErrUsersUnknown
	}
	username := string(cred.username)
	acct, ok, err := a.users.User(username)
	switch {
	case err != nil:
		return nil, a.storeFailure(err)
	case !ok:
		if known != nil {
			a.cache.replace(username, known, nil)
		}
		return nil, model.CredentialsInvalid
	case st != nil && st.version < version && known.hash == acct.PasswordHash:
		st = &grantState{version: version, caller: callerOf(acct)}
		known.state.Store(st)
		if caller, err := a.recall(from, known, st.caller, m); caller != nil || err != nil {
			return caller, err
		}
	case known != nil && st == nil && known.hash == acct.PasswordHash: // only the former password is known
		if _, err := a.recall(from, known, callerOf(acct), m); err != nil {
			return nil, err
		}
	}
	switch {
	case known != nil && known.hash == acct.PasswordHash && known.was(m):
		return nil, model.CredentialsInvalid // clients that still send it lock nobody out
	case len(cred.password) < 1 || len(cred.password) > PasswordMax || bytes.IndexByte(cred.password, 0) >= 0:
		return nil, model.CredentialsInvalid // no valid password looks like this, so nothing leaks
	}
	caller, err := a.check(ctx, acct, version, m, cred.password)
	if err == model.CredentialsInvalid && known != nil && known.is(m) {
		a.cache.replace(username, known, &verified{hash: acct.PasswordHash})
	}
	if err == nil && from != nil {
		if known = a.cache.get(cred.username); known != nil && known.is(m) {
			from.proved.Store(known)
		}
	}
	return caller, err
}

// recall compares m with a current cached credential, if the connection is allowed to learn the result (AUTH-16). It
// returns the caller if they are equal, and nil otherwise.
func (a *Authenticator) recall(from *conn, known *verified, caller *Caller, m mac) (*Caller, error) {
	right := known.is(m)
	if from != nil && from.proved.Load() != known {
		if wait := known.guesses.admit(from.source, m, known.was(m) || right, a.now()); wait > 0 {
			return nil, a.refuse(from, caller.Username(), &throttle{wait: wait})
		}
		if right {
			from.proved.Store(known)
		}
	}
	if !right {
		return nil, nil
	}
	return caller, nil
}

// check compares the password with the record's hash, through the verifier.
func (a *Authenticator) check(ctx context.Context, acct model.Account, version uint64, m mac, password []byte) (*Caller, error) {
	caller := callerOf(acct)
	c, refused := a.verifier.join(&check{
		key: checkKey{mac: m, hash: acct.PasswordHash}, username: acct.Username, password: append([]byte(nil), password...),
		verdict: func() { a.cache.put(acct.Username, newVerified(m, acct.PasswordHash, version, caller)) },
		cached: func() bool {
			known := a.cache.get([]byte(acct.Username))
			return known != nil && known.is(m) && known.hash == acct.PasswordHash
		},
	})
	if refused != nil {
		return nil, a.refuse(connOf(ctx), acct.Username, refused)
	}
	err := c.wait(ctx, a.clock)
	switch {
	case err == nil:
		return caller, nil
	case err == model.ErrAuthBusy:
		a.exhausted.Warn(a.log, "queue", "too many password checks are waiting")
		return nil, err
	case isMismatch(err):
		return nil, model.CredentialsInvalid
	case errors.Is(err, model.ErrShuttingDown), ctx.Err() != nil && errors.Is(err, ctx.Err()):
		return nil, err
	}
	return nil, a.storeFailure(fmt.Errorf("password hash of %q: %w", acct.Username, err))
}

func isMismatch(err error) bool { return errors.Is(err, bcrypt.ErrMismatchedHashAndPassword) }

// refuse logs a check that was not admitted and returns its error.
func (a *Authenticator) refuse(from *conn, username string, t *throttle) error {
	if t.byNode {
		a.exhausted.Warn(a.log, "", "authentication failure budget exhausted")
	} else {
		a.throttled.Warn(a.log, username, "authentication throttled", slog.String("username", username), slog.String("client", from.client()))
	}
	return &model.AuthThrottledError{RetryAfter: int((t.wait + time.Second - 1) / time.Second)}
}

// storeFailure logs that the user store cannot be read and returns the error for it (AUTH-11).
func (a *Authenticator) storeFailure(err error) error {
	if a.failing.Allow("") {
		a.log.Error("authentication store failure", slog.Any("err", err))
	}
	return fmt.Errorf("%w: %w", model.ErrAuthUnavailable, err)
}
