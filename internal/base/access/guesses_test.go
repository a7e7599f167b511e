package access

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
)

// After a restart nothing is cached, and a client that nobody updated is there first.
func TestAUTH17AStaleClientLocksNobodyOut(t *testing.T) {
	r := newRig(t)
	r.users.set(t, "ada", "right")
	for range 2 * userPeriod / (time.Second / 2) {
		_, _ = r.Authenticate(t.Context(), basic("ada", "stale"))
		r.clock.Advance(time.Second / 2)
	}
	r.refused(t, "ada", "stale", model.CredentialsInvalid)
	if n := r.runs.count(); n != 1+repeatsMax {
		t.Errorf("%d bcrypt runs", n)
	}
	r.mustLogin(t, "ada", "right")

	r.refused(t, "ada", "next", model.CredentialsInvalid)
	r.users.set(t, "ada", "next") // what was wrong need not stay so
	r.mustLogin(t, "ada", "next")
}

func TestAUTH17WrongPasswordsAreBounded(t *testing.T) {
	r := newRig(t)
	r.users.set(t, "ada", "right")
	for i := range wrongMax + 1 {
		r.refused(t, "ada", fmt.Sprint("guess", i), model.CredentialsInvalid)
		r.clock.Advance(userPeriod)
	}
	for i := range repeatsMax {
		r.refused(t, "ada", fmt.Sprint("guess", i+1), model.CredentialsInvalid)
		r.clock.Advance(userPeriod)
	}
	before := r.runs.count()
	for i := wrongMax; i > 0; i-- {
		r.refused(t, "ada", fmt.Sprint("guess", i), model.CredentialsInvalid)
	}
	kept := r.runs.count()
	r.refused(t, "ada", "guess0", model.CredentialsInvalid)
	if all := r.runs.count(); kept != before || all != kept+1 {
		t.Errorf("%d runs, %d with the last %d, and %d with the oldest", before, kept, wrongMax, all)
	}
}

// guessed is a rig in which the password of ada is cached, and the connection that sent it.
func guessed(t *testing.T) (*rig, context.Context) {
	r, service := newRig(t), from("10.0.0.1")
	r.users.set(t, "ada", "right")
	r.ada(t, service, "right", nil)
	return r, service
}

// from is a new connection.
func from(host string) context.Context { return WithConn(context.Background(), host+":1") }

func (r *rig) ada(t *testing.T, conn context.Context, password string, want error) {
	t.Helper()
	if _, err := r.Authenticate(conn, basic("ada", password)); !errors.Is(err, want) {
		t.Fatalf("%s: got %v, want %v", password, err, want)
	}
}

// guess sends n passwords for ada, each over a new connection.
func (r *rig) guess(host string, n int) {
	for i := range n {
		_, _ = r.Authenticate(from(host), basic("ada", fmt.Sprint(n, "-", i)))
	}
}

func TestAThrottledClientIsLoggedWithItsAddress(t *testing.T) {
	r, _ := guessed(t)
	r.clock.Advance(throttledPeriod)
	r.guess("10.0.0.7", sourceBurst)
	if n := r.log.count(`msg="authentication throttled" username=ada client=10.0.0.7:1`); n != 1 {
		t.Fatalf("%d log lines", n)
	}
}

func TestAUTH16SourceBudget(t *testing.T) {
	r, checked := guessed(t)
	cached, other := from("10.0.0.1"), from("10.0.0.1")
	r.users.set(t, "eve", "hers")
	r.guess("10.0.0.1", sourceBurst-1)
	r.ada(t, cached, "right", nil) // which gives nothing back
	r.guess("10.0.0.1", 1)
	if _, err := r.Authenticate(other, basic("eve", "hers")); err != nil {
		t.Fatal(err)
	}
	for _, password := range []string{"right", "wrong", "right"} {
		_, err := r.Authenticate(other, basic("ada", password))
		if e, ok := errors.AsType[*model.AuthThrottledError](err); !ok || e.RetryAfter != 12 {
			t.Fatalf("%s: %#v", password, err)
		}
		r.users.set(t, "eve", "") // the cached grants are read again
	}
	r.ada(t, checked, "right", nil)
	r.ada(t, cached, "right", nil)
	r.ada(t, from("10.0.0.2"), "right", nil)

	r.clock.Advance(userPeriod)
	r.ada(t, from("10.0.0.1"), "right", nil)
	r.guess("10.0.0.1", 2)
	r.ada(t, other, "right", model.ErrAuthThrottled)

	r.users.set(t, "ada", "new")
	r.ada(t, other, "new", nil)
	r.guess("10.0.0.1", sourceBurst)
	r.ada(t, checked, "new", model.ErrAuthThrottled) // it proved the old one
}

func TestAUTH16WhatIsOneSource(t *testing.T) {
	for _, hosts := range [][3]string{ // a guesser, the same source, another
		{"[2001:db8::1]", "[2001:db8::ffff:0:0:2]", "[2001:db8:0:1::1]"},
		{"[::ffff:10.0.0.2]", "10.0.0.2", "[::ffff:10.0.0.3]"},
	} {
		r, _ := guessed(t)
		r.guess(hosts[0], sourceBurst)
		r.ada(t, from(hosts[1]), "right", model.ErrAuthThrottled)
		r.ada(t, from(hosts[2]), "right", nil)
	}
}

func TestAUTH16SourcesAreBounded(t *testing.T) {
	r, service := guessed(t)
	for i := range sourcesMax {
		r.guess(fmt.Sprintf("[2001:db8:%x::1]", i), 1)
	}
	r.guess("10.0.0.2", sourceBurst-1)
	r.ada(t, from("10.0.0.3"), "right", nil)
	r.guess("10.0.0.4", 1)
	r.ada(t, from("10.0.0.3"), "right", model.ErrAuthThrottled)
	r.ada(t, service, "right", nil)
	g := &r.cache.get([]byte("ada")).guesses
	if len(g.sources) != sourcesMax {
		t.Errorf("%d sources", len(g.sources))
	}
	r.clock.Advance(userPeriod)
	if r.guess("10.0.0.2", 1); len(g.sources) != 1 {
		t.Errorf("%d sources after their budgets came back", len(g.sources))
	}
}

// The stale client shares its address with others, and a guesser sees to it that it is never checked.
func TestAUTH17RepeatsDoNotCountForTheSource(t *testing.T) {
	r, _ := guessed(t)
	r.guess("10.0.0.2", userBurst)
	for range 2 * sourceBurst {
		r.guess("10.0.0.1", wrongMax)
	}
	r.ada(t, from("10.0.0.1"), "right", nil)
}

func TestAUTH17SeveralStaleClientsShareTheirRepeats(t *testing.T) {
	for n := 1; n <= wrongMax; n++ {
		r := newRig(t)
		r.users.set(t, "ada", "right")
		for range n + 1 {
			r.resend(n)
			r.throttled429(t, "ada", "right")
			r.clock.Advance(userPeriod)
		}
		r.resend(n)
		if _, err := r.login("ada", "right"); err != nil {
			t.Errorf("%d stale passwords, after %v: %v", n, r.now(), err)
		}
	}
}

// resend has n stale clients try, one after the other, for as long as it could take an attempt.
func (r *rig) resend(n int) {
	for i := range n {
		for range 1 + repeatsMax {
			_, _ = r.login("ada", fmt.Sprint("stale", i))
		}
	}
}

func TestAUTH17RepeatsCountAgainOnceAllAttemptsAreBack(t *testing.T) {
	r := newRig(t)
	r.users.set(t, "ada", "right")
	for range 2 {
		r.resend(1)
		r.clock.Advance(userBurst * userPeriod)
	}
	for range userBurst {
		r.refused(t, "ada", "another", model.CredentialsInvalid)
	}
	r.throttled429(t, "ada", "another")
}

// Nobody has sent the new password yet, so the one before it is all that is remembered.
func TestAUTH16GuessesAtTheFormerPasswordAreBounded(t *testing.T) {
	r, service := guessed(t)
	r.users.set(t, "ada", "new")
	for range 2 * sourceBurst {
		r.ada(t, service, "right", model.CredentialsInvalid)
	}
	r.guess("10.0.0.9", sourceBurst)
	r.ada(t, from("10.0.0.9"), "wrong", model.ErrAuthThrottled)
	r.ada(t, from("10.0.0.9"), "right", model.ErrAuthThrottled)
	r.clock.Advance(userPeriod)
	r.ada(t, service, "new", nil)
}

// bcrypt repeats a password with a NUL in between, so it takes these for the right one.
func TestAUTH3APasswordWithNULIsWrongWithoutACheck(t *testing.T) {
	r, service := guessed(t)
	r.ada(t, service, "right\x00right", model.CredentialsInvalid)
	if err := r.Verify(t.Context(), "ada", "right\x00right\x00right"); !errors.Is(err, model.CredentialsInvalid) {
		t.Errorf("as the current password: %v", err)
	}
	if n := r.runs.count(); n != 1 {
		t.Errorf("%d bcrypt runs", n)
	}
}

// More clients than sources are told apart all send the same stale password.
func TestAUTH17RepeatsDoNotCountForTheSharedBudget(t *testing.T) {
	r, _ := guessed(t)
	for i := range sourcesMax + 2*sourceBurst {
		r.guess(fmt.Sprintf("[2001:db8:%x::1]", i), 1)
	}
	r.ada(t, from("10.0.0.3"), "right", nil)
}
