package remote

import (
	"encoding/hex"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	promtest "github.com/prometheus/client_golang/prometheus/testutil"

	"github.com/narad-mq/narad/internal/base/access"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/base/seal"
	"github.com/narad-mq/narad/internal/cluster/catalog"
)

func TestREM1TheLeaderAsksAgain(t *testing.T) {
	g := newRig(t)
	hash := "$2a$10$" + strings.Repeat("b", 53)
	must(t, g.opts.Store.Propose(t.Context(), catalog.CreateUser{Username: "former", PasswordHash: hash}))
	former := access.OnBehalf(access.Identity{Username: "former", Stamp: access.StampOf(hash)})
	wantErr(t, g.Delete(t.Context(), former, "west", true), model.ErrForbidden)
}

func TestREM3Bounds(t *testing.T) {
	g := newRig(t)
	ca := *g.west.CAPEM
	padded := ca + strings.Repeat("\n", caBytesMax-len(ca))
	for bundle, pass := range map[string]bool{
		strings.Repeat(ca, caCertificatesMax): true, strings.Repeat(ca, caCertificatesMax+1): false, padded: true, padded + "\n": false,
		" ": false, "a\n" + ca: false, ca + "a": false, ca + strings.ReplaceAll(ca, "CERTIFICATE", "PRIVATE KEY"): false,
	} {
		if _, err := parseCA(bundle); (err == nil) != pass {
			t.Errorf("a bundle of %d bytes: %v", len(bundle), err)
		}
	}
	for n, pass := range map[int]bool{passwordMin - 1: false, passwordMin: true, passwordMax: true, passwordMax + 1: false} {
		if err := g.update(Fields{Password: new(strings.Repeat("p", n)), Private: true}); (err == nil) != pass {
			t.Errorf("a password of %d bytes: %v", n, err)
		}
	}
}

// The vector was made by another implementation, from the description of the format.
func TestREM6SealedGolden(t *testing.T) {
	ciphertext, err := hex.DecodeString("511523755fe11ed7bb5e957dd7015879d58626138a7d198641fe2aeada7699390d8fa2c01fddc4318f38d4")
	must(t, err)
	salt := make([]byte, model.SaltBytes)
	golden := model.Remote{
		Name: "west", ID: targetID, URL: "https://a", Username: "east",
		Sealed: model.Sealed{Version: 1, KeyVersion: "9e031f632b5a56e2", Nonce: []byte("twelve bytes"), Ciphertext: ciphertext},
	}
	if got, err := unseal(&golden, salt, "another", secret); err != nil || string(got) != password {
		t.Fatalf("%q, %v", got, err)
	}
	for _, tamper := range []func(*model.Remote){
		func(r *model.Remote) { r.Name += "x" },
		func(r *model.Remote) { r.ID += "x" },
		func(r *model.Remote) { r.URL += "x" },
		func(r *model.Remote) { r.Username += "x" },
		func(r *model.Remote) { r.URL, r.Username = "https://ae", "ast" },
		func(r *model.Remote) { r.CAPEM = "x" },
		func(r *model.Remote) { r.Sealed.Nonce, r.Sealed.Ciphertext = nil, nil },
		func(r *model.Remote) { r.Sealed.Version++ },
	} {
		r := golden
		tamper(&r)
		_, err := unseal(&r, salt, secret)
		wantErr(t, err, seal.ErrOpenFailed)
	}
}

func TestREM7Sealing(t *testing.T) {
	const base64 = "AAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh8="
	for s, want := range map[string]bool{
		secret: true, base64: true, "": false, secret[2:]: false, base64[4:]: false, base64 + "\n": false,
		strings.Repeat("a", 64): false, strings.Repeat("CorrectHorse", 4): false,
	} {
		if seal.Strong(s) != want {
			t.Errorf("%q is strong: %v", s, !want)
		}
	}
	g := newRig(t)
	g.west.Private = false
	wantErr(t, g.update(g.west), model.ErrPrecondition)
	g.restart(func(o *Options) { o.Config.APIHopEncrypted = true })
	must(t, g.update(g.west))
	g.restart(func(o *Options) { o.Security.AllowLegacyClusterAuth = true })
	wantErr(t, g.update(g.west), model.ErrPrecondition)
	wantClass(t, g.produce(), NodeInsecure)
}

func TestREM8DeleteInUse(t *testing.T) {
	g := newRig(t)
	rec, err := g.record("west")
	must(t, err)
	parent := model.Topic{Name: "orders", ID: model.NewIncarnation(), Partitions: 3, VisibilityTimeoutMS: 1000, MaxInFlight: 1, MaxAckedAhead: 1}
	must(t, g.opts.Store.Propose(t.Context(), catalog.CreateTopic{Topic: parent}))
	must(t, g.opts.Store.Propose(t.Context(), catalog.AttachRemote{
		Parent: "orders", ParentID: parent.ID, Child: "copy", ChildID: model.NewIncarnation(), RemoteID: rec.ID, Epoch: targetID,
		Remote: model.RemoteChild{Name: "west", Topic: "orders", Lanes: 1},
	}))
	err = g.Delete(t.Context(), g.admin, "west", false)
	if wantErr(t, err, model.ErrRemoteInUse); !strings.Contains(err.Error(), "orders/copy") {
		t.Errorf("%v names no link", err)
	}
	must(t, g.produce())
	changed := g.Changed()
	must(t, g.Delete(t.Context(), g.admin, "west", true))
	<-changed
	wantClass(t, g.produce(), RemoteMissing)
	if n, err := promtest.GatherAndCount(g.opts.Registry.(prometheus.Gatherer)); n != 0 || err != nil {
		t.Errorf("%d series are left, %v", n, err)
	}
	must(t, g.create("west", g.west))
	must(t, g.produce())
}

func TestREM12Start(t *testing.T) {
	g := newRig(t)
	for text, edit := range map[string]func(*Options){
		"must run with security.enabled":   func(o *Options) { o.Security.Enabled = false },
		"NARAD_CLUSTER_SECRET is required": func(o *Options) { o.Secret = "" },
		"remotes.allowed_hosts":            func(o *Options) { o.Config.AllowedHosts = []string{"a.*"} },
		"remotes.allow_addresses":          func(o *Options) { o.Config.AllowAddresses = []string{"127.0.0.1"} },
	} {
		o := g.opts
		edit(&o)
		if _, err := Open(o); err == nil || !strings.Contains(err.Error(), text) {
			t.Errorf("%v, want %q", err, text)
		}
	}
}

func TestREM13WriteBudget(t *testing.T) {
	g := newRig(t)
	g.clk.Advance(time.Second)
	for range writesMax - 1 {
		wantErr(t, g.create("west", g.west), model.ErrRemoteExists)
		must(t, g.update(g.west))
	}
	wantErr(t, g.update(g.west), model.ErrRemoteWrites)
	g.clk.Advance(time.Minute - time.Second)
	must(t, g.update(g.west))
	wantErr(t, g.update(g.west), model.ErrRemoteWrites)
}

func TestREM14APasswordGoesOnlyWhereItsGiverSaid(t *testing.T) {
	g := newRig(t)
	hash := "$2a$10$" + strings.Repeat("b", 53)
	must(t, g.opts.Store.Propose(t.Context(), catalog.CreateUser{Username: "other", PasswordHash: hash, Grants: []model.Grant{{Action: model.ActionAdmin}}}))
	other, err := access.LeaderCaller(g.opts.Store, access.Identity{Username: "other", Stamp: access.StampOf(hash)})
	must(t, err)
	update := func(by *access.Caller, f Fields) error {
		f.Password, f.Private = new(password), true
		_, err := g.Update(t.Context(), by, "west", f)
		return err
	}
	must(t, update(g.admin, Fields{}))
	_, err = g.Update(t.Context(), other, "west", Fields{Limits: []byte(`{"max_in_flight":9}`)})
	must(t, err)
	must(t, update(g.admin, Fields{})) // limits lead nowhere

	must(t, update(other, Fields{URL: new(*g.west.URL + "/hers"), CAPEM: g.west.CAPEM}))
	for _, f := range []Fields{{}, {Username: new("east-2")}, {URL: g.west.URL}, {CAPEM: g.west.CAPEM}} {
		wantErr(t, update(g.admin, f), model.ErrConflict)
	}
	must(t, update(g.admin, Fields{URL: g.west.URL, CAPEM: new("")}))
	must(t, update(g.admin, Fields{}))
	wantErr(t, update(other, Fields{}), model.ErrConflict)
	must(t, update(other, Fields{URL: g.west.URL})) // there is no CA to name
}

// A release that sent under another origin would have a repeat stored twice.
func TestRC29OriginGolden(t *testing.T) {
	if got, want := (&Client{salt: []byte("salt")}).Origin("stream"), "55c4131658ba6aa9f5ffb5ada9e17e20"; got != want {
		t.Errorf("origin %s, want %s", got, want)
	}
}

// Each of the first creates proposes a salt of its own, and only one salt wins.
func TestREM6ConcurrentFirstCreatesAllSucceed(t *testing.T) {
	g := newRigWithoutRemotes(t)
	names := []string{"a", "b", "c", "d"}
	var wg sync.WaitGroup
	for _, name := range names {
		wg.Go(func() {
			if err := g.create(name, g.west); err != nil {
				t.Errorf("%s: %v", name, err)
			}
		})
	}
	wg.Wait()
	keys, err := g.opts.Store.RemoteKeys()
	must(t, err)
	for _, name := range names {
		rec, err := g.record(name)
		must(t, err)
		if got, err := unseal(&rec, keys.Salt, secret); err != nil || string(got) != password {
			t.Errorf("%s: %q, %v", name, got, err)
		}
	}
}
