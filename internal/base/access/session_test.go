package access

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
)

// nodeWith returns another node of the rig's cluster.
func (r *rig) nodeWith(t *testing.T, secret, previous string) *rig {
	other := *r
	other.Authenticator = New(Options{Users: r.users, Clock: r.clock, Logger: slog.New(slog.DiscardHandler), ClusterSecret: secret, PreviousSecret: previous})
	t.Cleanup(func() { _ = other.Close() })
	return &other
}

func (r *rig) signIn(t *testing.T, username, password string) string {
	t.Helper()
	text, _, err := r.StartSession(r.mustLogin(t, username, password))
	if err != nil {
		t.Fatal(err)
	}
	return text
}

// resume requires the error want, which may be nil, for a token.
func (r *rig) resume(t *testing.T, text string, want error) *Caller {
	t.Helper()
	c, err := r.Authenticate(context.Background(), "Bearer "+text)
	if !errors.Is(err, want) || (c == nil) != (want != nil) {
		t.Fatalf("token %q: got %v, %v; want %v", text, c, err, want)
	}
	return c
}

func TestSES2_ATokenNeedsTheClusterSecret(t *testing.T) {
	r := newRig(t)
	r.users.set(t, "ada", "pw")
	text := r.nodeWith(t, "old", "").signIn(t, "ada", "pw")
	r.nodeWith(t, "old", "").resume(t, text, nil)
	r.nodeWith(t, "new", "").resume(t, text, model.SessionEnded)

	rotating := r.nodeWith(t, "new", "old")
	rotating.resume(t, text, nil)
	r.nodeWith(t, "new", "").resume(t, rotating.signIn(t, "ada", "pw"), nil)

	// A backup has the hash, and no secret.
	forged := token{expiresAtMS: r.clock.Now().UnixMilli() + 1, username: "ada"}
	text = forged.encode(deriveTokenKey("").sign(&forged, r.users.accounts["ada"].PasswordHash))
	r.nodeWith(t, "", "").resume(t, text, model.SessionEnded)
	r.nodeWith(t, "new", "").resume(t, text, model.SessionEnded)
}

func TestAChangedTokenIsRejectedAndLocksNobodyOut(t *testing.T) {
	r := newRig(t)
	r.users.set(t, "ada", "pw")
	text := r.signIn(t, "ada", "pw")
	for i := len(tokenPrefix); i < len(text); i++ {
		other := "A"
		if text[i] == 'A' {
			other = "B"
		}
		r.resume(t, text[:i]+other+text[i+1:], model.SessionEnded)
		r.resume(t, text[:i], model.SessionEnded)
	}
	r.resume(t, text, nil)
	r.mustLogin(t, "ada", "pw")
}

func TestASessionExpires(t *testing.T) {
	r := newRig(t)
	r.users.set(t, "ada", "pw")
	text := r.signIn(t, "ada", "pw")
	r.clock.Advance(SessionLifetime - time.Millisecond)
	r.resume(t, text, nil)
	r.clock.Advance(time.Millisecond)
	r.resume(t, text, model.SessionEnded)
}

func TestASessionDoesNotOutliveItsPassword(t *testing.T) {
	r := newRig(t)
	r.users.set(t, "ada", "pw")
	checked, text := r.mustLogin(t, "ada", "pw"), r.signIn(t, "ada", "pw")
	r.users.remove("ada")
	r.users.set(t, "ada", "pw")
	r.resume(t, text, model.SessionEnded)
	if _, _, err := r.StartSession(checked); !errors.Is(err, model.CredentialsInvalid) {
		t.Errorf("a sign-in whose password changed after the check: %v", err)
	}
}

func TestASessionNeedsCurrentUsers(t *testing.T) {
	r := newRig(t)
	r.users.set(t, "ada", "pw")
	text := r.signIn(t, "ada", "pw")
	r.users.breakWith(errors.New("I/O error"))
	r.resume(t, text, model.ErrAuthUnavailable)
	r.users.behind = true
	r.resume(t, text, model.ErrUsersUnknown)
}

func TestSignOutsAreBoundedAndReviveNoSession(t *testing.T) {
	r := newRig(t)
	r.users.set(t, "ada", "pw")
	r.users.set(t, "bob", "pw")
	older, bobs := r.signIn(t, "ada", "pw"), r.signIn(t, "bob", "pw")
	var ended []string
	signOutOne := func() {
		r.clock.Advance(time.Second)
		ended = append(ended, r.signIn(t, "ada", "pw"))
		r.EndSession(r.resume(t, ended[len(ended)-1], nil))
	}
	for range signedOutPerUserMax {
		signOutOne()
	}
	r.resume(t, older, nil)

	signOutOne()
	r.resume(t, older, model.SessionEnded)
	for _, text := range ended {
		r.resume(t, text, model.SessionEnded)
	}
	r.resume(t, bobs, nil)
	r.resume(t, r.signIn(t, "ada", "pw"), nil)
	if n := len(r.signedOut.byUser["ada"].tokens); n != signedOutPerUserMax {
		t.Errorf("%d tokens are remembered", n)
	}

	r.clock.Advance(SessionLifetime)
	r.EndSession(r.resume(t, r.signIn(t, "bob", "pw"), nil))
	if r.signedOut.byUser["ada"] != nil {
		t.Error("expired tokens are remembered")
	}
}

// goldenToken must stay valid, because the nodes of a cluster may run different releases.
const goldenToken = "nst1.AAABi8_laAABAgMAAAAAAAAAAAAAAAAAYWRhwjbF2Vs4GXNuBUIGS9H7B2gphKGXpfC2Rg5w0Dx3JYc"

func TestTokenFormat(t *testing.T) {
	want := token{expiresAtMS: 1_700_000_000_000, id: [tokenIDBytes]byte{1, 2, 3}, username: "ada"}
	signature := deriveTokenKey("secret").sign(&want, "hash")
	if text := want.encode(signature); text != goldenToken {
		t.Errorf("encoded as %s", text)
	}
	if got, _, ok := decodeToken(goldenToken); !ok || got != want {
		t.Errorf("decoded as %+v, %v", got, ok)
	}
	for nameBytes, valid := range map[int]bool{0: false, UsernameMax: true, 132: true, 133: false} { // 132 fill tokenMax
		want.username = strings.Repeat("a", nameBytes)
		if _, _, ok := decodeToken(want.encode(signature)); ok != valid {
			t.Errorf("a username of %d bytes: decoded = %v", nameBytes, ok)
		}
	}
}

func FuzzDecodeToken(f *testing.F) {
	for _, seed := range []string{goldenToken, goldenToken + "\n", tokenPrefix, ""} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if decoded, signature, ok := decodeToken(text); ok && decoded.encode(signature) != text {
			t.Errorf("%q is a second spelling of %q", text, decoded.encode(signature))
		}
	})
}
