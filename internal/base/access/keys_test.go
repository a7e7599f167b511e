package access

import (
	"bytes"
	"encoding/hex"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/base/seal"
)

const keySecret = "theSecretOfAnAccessKey"

var oldSealer, newSealer = KeySealer{Secret: strings.Repeat("a1", 32)}, KeySealer{Secret: strings.Repeat("b2", 32)}

func (r *replica) AccessKeyHolders() (holders []model.Account, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.reads++
	for _, acct := range r.accounts {
		holders = append(holders, acct)
	}
	return holders, r.broken
}

func (r *replica) setKeys(name string, keys ...model.AccessKey) {
	r.mu.Lock()
	defer r.mu.Unlock()
	acct := r.accounts[name]
	acct.AccessKeys = keys
	r.accounts[name] = acct
	r.version++
}

func sealedKey(t testing.TB, s KeySealer, username, id, secret string) model.AccessKey {
	t.Helper()
	k := model.AccessKey{ID: id}
	if err := s.Seal(username, &k, secret); err != nil {
		t.Fatal(err)
	}
	return k
}

// keysOfAnn returns keys over a replica in which ann has the key ANN.
func keysOfAnn(t testing.TB, s KeySealer) (*Keys, *replica, *logBuffer) {
	users, log := newReplica(), &logBuffer{}
	users.set(t, "ann", "pw", model.Grant{Action: model.ActionProduce, Patterns: []string{"jobs"}})
	users.setKeys("ann", sealedKey(t, oldSealer, "ann", "ANN", keySecret))
	return NewKeys(users, s, clock.Real(), slog.New(slog.NewTextHandler(log, nil))), users, log
}

func mustLookup(t testing.TB, keys *Keys, id, secret string) *Key {
	t.Helper()
	k, err := keys.Lookup(id)
	if err != nil || k.ID != id || k.Secret != secret {
		t.Fatalf("key %s: %+v, %v", id, k, err)
	}
	return k
}

func lookupFails(t *testing.T, keys *Keys, id string, want error) error {
	t.Helper()
	k, err := keys.Lookup(id)
	if k != nil || !errors.Is(err, want) {
		t.Fatalf("key %s: %+v, %v; want %v", id, k, err, want)
	}
	return err
}

func TestSQS102LookupFollowsTheUsers(t *testing.T) {
	keys, users, _ := keysOfAnn(t, oldSealer)
	users.behind = true
	lookupFails(t, keys, "ANN", model.ErrUsersUnknown)
	users.behind = false
	if c := mustLookup(t, keys, "ANN", keySecret).Caller; c.Username() != "ann" || c.MayProduce("jobs") != nil {
		t.Errorf("caller %+v", c)
	}
	lookupFails(t, keys, "ann", model.AccessKeyUnknown)

	users.set(t, "ann", "another")
	c := mustLookup(t, keys, "ANN", keySecret).Caller
	if _, err := LeaderCaller(users, c.Identity()); err != nil || c.MayProduce("jobs") == nil {
		t.Errorf("after a new password and no grants: %+v, %v", c, err)
	}
	users.setKeys("ann", sealedKey(t, oldSealer, "ann", "ANN", "anotherSecret"))
	mustLookup(t, keys, "ANN", "anotherSecret")

	users.remove("ann")
	users.breakWith(errors.New("disk"))
	lookupFails(t, keys, "ANN", model.ErrAuthUnavailable)
	users.breakWith(nil)
	lookupFails(t, keys, "ANN", model.AccessKeyUnknown)
}

func TestSQS102LookupReadsAndDecryptsOncePerChange(t *testing.T) {
	keys, users, _ := keysOfAnn(t, oldSealer)
	if users.reads != 0 {
		t.Errorf("%d reads before the first look-up", users.reads)
	}
	first := mustLookup(t, keys, "ANN", keySecret)
	keys.sealer = KeySealer{} // any further decryption fails
	if n := testing.AllocsPerRun(100, func() {
		if k, _ := keys.Lookup("ANN"); k != first {
			t.Error("another key")
		}
		_, _ = keys.Lookup("UNKNOWN")
	}); n >= 1 || users.reads != 1 {
		t.Errorf("%v allocations per look-up, %d reads", n, users.reads)
	}
	users.set(t, "bob", "pw")
	mustLookup(t, keys, "ANN", keySecret)
}

// Whatever other look-ups are loading meanwhile, one that begins after a change sees it.
func TestSQS102LookupNeverSeesAnOlderTable(t *testing.T) {
	keys, users, _ := keysOfAnn(t, oldSealer)
	var all sync.WaitGroup
	for i := range 4 {
		name := fmt.Sprint("user", i)
		users.set(t, name, "")
		key := sealedKey(t, oldSealer, name, name, keySecret)
		all.Go(func() {
			for range 100 {
				users.setKeys(name, key)
				_, added := keys.Lookup(name)
				users.setKeys(name)
				if _, deleted := keys.Lookup(name); added != nil || deleted != model.AccessKeyUnknown {
					t.Errorf("after adding: %v; after deleting: %v", added, deleted)
					return
				}
			}
		})
	}
	all.Wait()
}

func TestSQS102UnreadableKeys(t *testing.T) {
	for advice, s := range map[string]KeySealer{
		"NARAD_CLUSTER_SECRET_PREVIOUS":      newSealer,
		"or delete the key":                  {},
		"security.allow_legacy_cluster_auth": {Secret: oldSealer.Secret, LegacyAuth: true},
	} {
		keys, users, log := keysOfAnn(t, s)
		for range 2 {
			r, _ := model.RefuseClient(lookupFails(t, keys, "ANN", model.ErrAccessKeyUnreadable))
			if r.Status != 500 || !strings.Contains(r.Text, advice) || log.count("access key unreadable") != 1 {
				t.Errorf("want %q and one log line: %+v", advice, r)
			}
			users.set(t, "bob", "")
		}
	}
	keys, _, _ := keysOfAnn(t, KeySealer{Secret: newSealer.Secret, Previous: oldSealer.Secret})
	mustLookup(t, keys, "ANN", keySecret)
}

func TestSQS102SealingNeedsAStrongSecret(t *testing.T) {
	for advice, s := range map[string]KeySealer{
		"is not set on this node":   {Previous: oldSealer.Secret},
		"at least 32 random bytes":  {Secret: "a passphrase"},
		"allow_legacy_cluster_auth": {Secret: oldSealer.Secret, LegacyAuth: true},
	} {
		if err := s.Seal("ann", &model.AccessKey{ID: "ANN"}, keySecret); !errors.Is(err, model.ErrPrecondition) || !strings.Contains(err.Error(), advice) {
			t.Errorf("want %q, got %v", advice, err)
		}
	}
}

// The vector was made by another implementation, from the description of the format.
func TestSQS102SealedKeyGolden(t *testing.T) {
	ciphertext, err := hex.DecodeString("afff6a9e3aba58e095d285ca732277723922aa06a359b4afefe701f0a966d37bf27ae780a3d0")
	if err != nil {
		t.Fatal(err)
	}
	golden := model.AccessKey{
		ID: "ANN", Salt: bytes.Repeat([]byte{1}, model.SaltBytes),
		Sealed: model.Sealed{Version: 1, KeyVersion: "8633f823f933fca7", Nonce: []byte("twelve bytes"), Ciphertext: ciphertext},
	}
	if secret, current, err := oldSealer.Open("ann", &golden); err != nil || !current || secret != keySecret {
		t.Fatalf("%q, %t, %v", secret, current, err)
	}
	renamed, cut := golden, golden
	renamed.ID, cut.Sealed.Nonce, cut.Sealed.Ciphertext = "BOB", nil, slices.Clone(ciphertext[:3])
	for i, c := range []struct {
		username string
		key      model.AccessKey
	}{{"admin", golden}, {"ann", renamed}, {"ann", cut}} {
		if secret, _, err := oldSealer.Open(c.username, &c.key); err != seal.ErrOpenFailed || secret != "" {
			t.Errorf("case %d: %q, %v", i, secret, err)
		}
	}
}

func BenchmarkLookupAccessKey(b *testing.B) {
	keys, users, _ := keysOfAnn(b, oldSealer)
	keys.store = constant{users}
	b.ReportAllocs()
	for b.Loop() {
		if _, err := keys.Lookup("ANN"); err != nil {
			b.Fatal(err)
		}
	}
}
