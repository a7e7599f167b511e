package admin

import (
	"bytes"
	"context"
	"encoding/base64"
	"errors"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	"go.uber.org/goleak"
	"golang.org/x/crypto/bcrypt"

	"github.com/narad-mq/narad/internal/base/access"
	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/base/telemetry"
	"github.com/narad-mq/narad/internal/cluster/catalog"
	"github.com/narad-mq/narad/internal/cluster/metastore"
	"github.com/narad-mq/narad/internal/service/request"
	"github.com/narad-mq/narad/internal/testing/clocktest"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

var ctx = context.Background()

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// logBuffer is a concurrent buffer.
type logBuffer struct {
	mu sync.Mutex // guards b
	b  bytes.Buffer
}

func (l *logBuffer) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.Write(p)
}

func (l *logBuffer) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.String()
}

func (l *logBuffer) count(text string) int { return strings.Count(l.String(), text) }

func openStore(t testing.TB, edit ...func(*metastore.Options)) *metastore.Store {
	t.Helper()
	o := metastore.Options{Dir: t.TempDir(), NodeID: "narad-0", BindAddr: "127.0.0.1:0", APIAddr: "127.0.0.1:7942", Clock: clock.Real(), Logger: telemetry.Discard()}
	for _, f := range edit {
		f(&o)
	}
	store, err := metastore.Open(ctx, o)
	must(t, err)
	t.Cleanup(func() { must(t, store.Close()) })
	wait, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	must(t, store.WaitReady(wait))
	return store
}

// rig is one secured node: the service over a real metastore and bcrypt.
type rig struct {
	*Service
	auth  *access.Authenticator
	store *metastore.Store
	clock *clocktest.Fake
	log   *logBuffer
}

func newRig(t testing.TB, edit ...func(*metastore.Options)) *rig {
	t.Helper()
	r := &rig{clock: clocktest.NewFake(time.Unix(1_700_000_000, 0)), log: &logBuffer{}}
	logger := slog.New(slog.NewTextHandler(r.log, nil))
	r.store = openStore(t, append(edit, func(o *metastore.Options) { o.Logger = logger })...)
	r.auth = access.New(access.Options{Users: r.store, Clock: r.clock, Logger: logger, Cost: bcrypt.MinCost})
	t.Cleanup(func() { must(t, r.auth.Close()) })
	r.Service = serviceOver(r.store, r.auth, true, r.clock)
	hash, err := r.auth.Hash(ctx, "root")
	must(t, err)
	err = r.store.Propose(ctx, catalog.CreateUser{Username: "admin", PasswordHash: hash, Root: true, At: 1})
	must(t, err)
	return r
}

// serviceOver returns the service of a Raft leader that has only users.
func serviceOver(store UserStore, auth Passwords, secured bool, clk clock.Clock) *Service {
	return New(Options{Users: store, Passwords: auth, Leader: alone{}, Secured: secured, Timeout: time.Minute, Clock: clk, Logger: telemetry.Discard()})
}

// alone is the leader of a cluster of one.
type alone struct{ Leader }

func (alone) LeaderIsHere() bool             { return true }
func (alone) WaitUntilShown(context.Context) {}

// session is credentials that stand for one caller for good.
type session struct{ caller *access.Caller }

func (s session) Reauthenticate() (*access.Caller, error) { return s.caller, nil }

func callerOf(c *access.Caller) request.Caller {
	return request.Caller{Caller: c, Credentials: session{c}}
}

func given[T any](req T) Input[T] { return func(into *T) error { *into = req; return nil } }

func grants(list []model.Grant) Input[GrantsRequest] { return given(GrantsRequest{&list}) }

func (r *rig) login(username, password string) (*access.Caller, error) {
	return r.auth.Authenticate(ctx, "Basic "+base64.StdEncoding.EncodeToString([]byte(username+":"+password)))
}

// as is a caller that logged in.
func (r *rig) as(t testing.TB, username, password string) request.Caller {
	t.Helper()
	c, err := r.login(username, password)
	if err != nil {
		t.Fatalf("log in as %s: %v", username, err)
	}
	return callerOf(c)
}

func (r *rig) root(t testing.TB) request.Caller { return r.as(t, "admin", "root") }

// add creates a user as root; its password is its name.
func (r *rig) add(t testing.TB, name string, grants ...model.Grant) request.Caller {
	t.Helper()
	_, err := r.CreateUser(ctx, r.root(t), given(CreateUserRequest{Username: name, Password: name, Grants: grants}))
	must(t, err)
	return r.as(t, name, name)
}

// wants requires an error and, of a refusal, its exact text.
func wants(t testing.TB, what string, err, want error) {
	t.Helper()
	if !errors.Is(err, want) {
		t.Errorf("%s: got %v, want %v", what, err, want)
		return
	}
	var f model.Forbidden
	if errors.As(want, &f) && err.Error() != string(f) {
		t.Errorf("%s: text %q, want %q", what, err, f)
	}
}

var (
	admin   = model.Grant{Action: model.ActionAdmin}
	produce = model.Grant{Action: model.ActionProduce, Patterns: []string{"orders-*"}}
)
