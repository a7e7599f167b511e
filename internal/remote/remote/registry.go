package remote

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"

	"github.com/klauspost/compress/zstd"
	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/sync/semaphore"

	"github.com/narad-mq/narad/internal/base/access"
	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/config"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/base/seal"
	"github.com/narad-mq/narad/internal/cluster/catalog"
	"github.com/narad-mq/narad/internal/cluster/metastore"
	"github.com/narad-mq/narad/internal/cluster/peer"
)

// Options configures a Registry.
type Options struct {
	Config   config.Remotes
	Security config.Security
	Secret   string // the cluster secret as the operator gave it; "" = none
	Previous string // the previous secret, used only to decrypt
	Node     string
	Version  string // of this program
	Store    *metastore.Store
	Peers    *peer.Client
	// Forward calls Decide on the leader, if that is another node.
	Forward  func(ctx context.Context, caller access.Identity, w Write) (Info, error)
	Resolver *net.Resolver // nil = the system's
	Clock    clock.Clock
	Logger   *slog.Logger
	Registry prometheus.Registerer // nil = metrics are not exported
}

// Registry is one node's view of the remotes. Safe for concurrent use.
type Registry struct {
	opts    Options
	guard   *guard
	metrics *metrics
	zstd    *zstd.Encoder // takes its memory when first used
	writes  writeBudget

	cache    atomic.Pointer[cache]
	building sync.Mutex // held while the cache is replaced
	firstUse sync.Once

	life    context.Context
	end     context.CancelFunc
	watcher sync.WaitGroup
}

// cache is an immutable version of the remotes.
type cache struct {
	version    uint64
	keyVersion string // of this node's secret
	entries    map[string]*entry
}

// entry is a remote with its client, or with the reason why it has none.
type entry struct {
	record model.Remote
	client *Client
	broken Class
}

// Open reads the remotes and follows their changes until Close. It rejects settings under which the existing remotes
// could not be used (REM-12).
func Open(o Options) (*Registry, error) {
	r := &Registry{opts: o}
	held, err := o.Store.Remotes()
	switch {
	case err != nil:
		return nil, fmt.Errorf("read remotes: %w", err)
	case len(held) > 0 && !o.Security.Enabled:
		return nil, errors.New("this node's metastore holds remotes, so it must run with security.enabled")
	case len(held) > 0 && o.Secret == "":
		return nil, errors.New("this node's metastore holds remotes, so NARAD_CLUSTER_SECRET is required")
	}
	if r.guard, err = newGuard(o.Config, o.Resolver); err != nil {
		return nil, err
	}
	if r.zstd, err = zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithWindowSize(1<<20)); err != nil {
		return nil, fmt.Errorf("compression for remotes: %w", err)
	}
	if len(o.Config.AllowAddresses) > 0 || o.Config.APIHopEncrypted {
		o.Logger.Info("some safety checks for remotes are disabled by the configuration", "allow_addresses", o.Config.AllowAddresses, "api_hop_encrypted", o.Config.APIHopEncrypted)
	}
	r.life, r.end = context.WithCancel(context.Background())
	r.cache.Store(&cache{})
	r.metrics = newMetrics(r)
	r.watcher.Go(r.watch)
	return r, nil
}

// watch drops a deleted remote even if nobody asks for it again.
func (r *Registry) watch() {
	for {
		changed := r.Changed()
		r.current()
		select {
		case <-changed:
		case <-r.life.Done():
			return
		}
	}
}

// Close ends all requests and connections.
func (r *Registry) Close() error {
	r.end()
	r.watcher.Wait()
	for _, e := range r.cache.Load().entries {
		if e.client != nil {
			e.client.close()
		}
	}
	return nil
}

// Changed is closed at the next change of any remote.
func (r *Registry) Changed() <-chan struct{} { return r.opts.Store.RemotesChanged() }

// Client returns the client of a remote as this node's replica has it, at the cost of a map lookup. It
// fails as RemoteMissing, CredentialUnreadable or NodeInsecure.
func (r *Registry) Client(name string) (*Client, error) {
	switch e := r.current().entries[name]; {
	case e == nil:
		return nil, failure(RemoteMissing)
	case e.client == nil:
		return nil, failure(e.broken)
	default:
		return e.client, nil
	}
}

// current updates the cache from the replica. If the replica cannot be read, the cache is unchanged.
func (r *Registry) current() *cache {
	version := r.opts.Store.Version(catalog.DomainRemotes)
	fresh := func(c *cache) bool { return c.entries != nil && c.version >= version }
	if c := r.cache.Load(); fresh(c) {
		return c
	}
	r.building.Lock()
	defer r.building.Unlock()
	old := r.cache.Load()
	if fresh(old) {
		return old
	}
	c, err := r.build(version, old)
	if err != nil {
		r.opts.Logger.Error("cannot read the remotes", "err", err)
		return old
	}
	for name, e := range old.entries {
		if c.entries[name] != e && e.client != nil {
			e.client.close()
		}
		if c.entries[name] == nil {
			r.metrics.forget(name)
		}
	}
	r.cache.Store(c)
	return c
}

func (r *Registry) build(version uint64, old *cache) (*cache, error) {
	records, err := r.opts.Store.Remotes()
	if err != nil {
		return nil, err
	}
	keys, err := r.opts.Store.RemoteKeys() // after the remotes: the salt is created with the first one
	if err != nil {
		return nil, err
	}
	c := &cache{version: version, entries: map[string]*entry{}}
	if k, err := seal.RemotePassword.Derive(r.opts.Secret, keys.Salt); err == nil {
		c.keyVersion = k.Version
	}
	for _, rec := range records {
		e := old.entries[rec.Name]
		if e == nil || e.record.ID != rec.ID || e.record.Revision != rec.Revision {
			e = r.newEntry(rec, keys.Salt)
		}
		c.entries[rec.Name] = e
	}
	return c, nil
}

// insecure reports whether this node's settings forbid it to encrypt and decrypt passwords.
func (r *Registry) insecure() bool {
	return !r.opts.Security.Enabled || r.opts.Security.AllowLegacyClusterAuth
}

func (r *Registry) newEntry(rec model.Remote, salt []byte) *entry {
	if r.insecure() {
		r.opts.Logger.Error("remote is not used on this node", "remote", rec.Name, "advice", NodeInsecure.Advice())
		return &entry{record: rec, broken: NodeInsecure}
	}
	r.firstUse.Do(r.beginUse)
	password, unopened := unseal(&rec, salt, r.opts.Secret, r.opts.Previous)
	defer clear(password)
	at, badURL := parseURL(rec.URL)
	roots, badCA := parseCA(rec.CAPEM)
	if err := errors.Join(unopened, badURL, badCA); err != nil {
		r.opts.Logger.Error("remote credential unreadable on this node", "remote", rec.Name, "err", err, "advice", CredentialUnreadable.Advice())
		return &entry{record: rec, broken: CredentialUnreadable}
	}
	if at.scheme != "https" {
		r.opts.Logger.Warn("remote is reached without TLS: its password and records are sent unencrypted", "remote", rec.Name)
	}
	login := append([]byte(rec.Username+":"), password...)
	defer clear(login)
	c := &Client{
		registry: r, record: rec, salt: salt, authorization: "Basic " + base64.StdEncoding.EncodeToString(login),
		pool:  &pool{guard: r.guard, clock: r.opts.Clock, at: at, roots: roots, limits: rec.Limits},
		slots: semaphore.NewWeighted(int64(rec.Limits.MaxInFlight)),
	}
	c.life, c.end = context.WithCancel(r.life)
	return &entry{record: rec, client: c}
}

// beginUse runs before this process decrypts its first password.
func (r *Registry) beginUse() {
	log := r.opts.Logger
	if err := seal.ForbidDumps(); err != nil {
		log.Warn("this node holds remotes and cannot turn core dumps off", "err", err)
	}
	if r.plaintextRaft() {
		log.Warn("this node holds remotes and its Raft transport runs without TLS")
	}
	if r.guard.blind() {
		log.Warn("this node holds remotes and remotes.allowed_hosts is empty")
	}
	if !seal.Strong(r.opts.Secret) {
		log.Error("this node holds remotes and its cluster secret fails the strength rule")
	}
}

func (r *Registry) plaintextRaft() bool { return r.opts.Security.ClusterTLSCertFile == "" }
