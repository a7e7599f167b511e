package access

import (
	"bytes"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/base/seal"
	"github.com/narad-mq/narad/internal/base/telemetry"
)

// KeyStore is what the look-up of access keys reads of the local replica.
type KeyStore interface {
	Users
	AccessKeyHolders() ([]model.Account, error)
}

// Key is a decrypted access key with the user that it acts as (SQS-102). It is shared, and immutable but for Derived.
type Key struct {
	ID, Secret string
	Caller     *Caller
	// Derived is for whoever verifies signatures, to cache what it derives from Secret. Any change of users empties it.
	Derived atomic.Value

	salt       []byte // identifies the ciphertext
	unreadable error  // why there is no Secret
}

// LogValue keeps the secret out of logs.
func (k *Key) LogValue() slog.Value { return slog.StringValue(k.ID) }

// Keys finds the access keys of the local replica. It holds all of them in memory, and reads them again at the first
// look-up after a change of users; only new ciphertexts are decrypted then. Until the first look-up it holds and does
// nothing. Safe for concurrent use.
type Keys struct {
	store   KeyStore
	sealer  KeySealer
	log     *slog.Logger
	failing *telemetry.Limiter

	table    atomic.Pointer[keyTable] // nil before the first look-up
	loading  sync.Mutex               // held while the table is replaced
	firstUse sync.Once
}

// keyTable is the keys as of one version of the users. It is immutable.
type keyTable struct {
	version uint64
	byID    map[string]*Key
}

// NewKeys returns the access keys of a replica.
func NewKeys(store KeyStore, sealer KeySealer, clk clock.Clock, log *slog.Logger) *Keys {
	return &Keys{store: store, sealer: sealer, log: log, failing: telemetry.NewLimiter(clk, storePeriod)}
}

// Lookup returns the key with this id. Errors: model.AccessKeyUnknown, model.ErrAccessKeyUnreadable,
// model.ErrUsersUnknown (503) and model.ErrAuthUnavailable (500).
//
// While the users do not change, it costs two atomic loads and a map look-up, for an unknown id too.
func (ks *Keys) Lookup(id string) (*Key, error) {
	version := ks.store.UsersVersion() // before the records are read
	t := ks.table.Load()
	if t == nil || t.version < version {
		var err error
		if t, err = ks.load(version); err != nil {
			return nil, err
		}
	}
	switch k := t.byID[id]; {
	case k == nil:
		return nil, model.AccessKeyUnknown
	case k.unreadable != nil:
		return nil, k.unreadable
	default:
		return k, nil
	}
}

// load returns a table of at least this version. If the replica cannot be read, no key works: the old table may
// hold one that was deleted.
func (ks *Keys) load(version uint64) (*keyTable, error) {
	if !ks.store.CaughtUp() {
		return nil, model.ErrUsersUnknown
	}
	ks.loading.Lock()
	defer ks.loading.Unlock()
	var known map[string]*Key
	if old := ks.table.Load(); old != nil {
		if old.version >= version {
			return old, nil
		}
		known = old.byID
	}
	t := &keyTable{version: ks.store.UsersVersion(), byID: map[string]*Key{}}
	holders, err := ks.store.AccessKeyHolders()
	if err != nil {
		if ks.failing.Allow("") {
			ks.log.Error("cannot read the access keys", "err", err)
		}
		return nil, fmt.Errorf("%w: %w", model.ErrAuthUnavailable, err)
	}
	for _, acct := range holders {
		caller := callerOf(acct)
		for _, rec := range acct.AccessKeys {
			t.byID[rec.ID] = ks.open(caller, &rec, known[rec.ID])
		}
	}
	ks.table.Store(t)
	return t, nil
}

// open returns the key of a record. It decrypts the secret unless old, which may be nil, came from the same ciphertext.
func (ks *Keys) open(caller *Caller, rec *model.AccessKey, old *Key) *Key {
	k := &Key{ID: rec.ID, Caller: caller, salt: rec.Salt}
	if old != nil && bytes.Equal(old.salt, rec.Salt) && old.Caller.Username() == caller.Username() {
		k.Secret, k.unreadable = old.Secret, old.unreadable
		return k
	}
	ks.firstUse.Do(func() {
		if err := seal.ForbidDumps(); err != nil {
			ks.log.Warn("this node holds access keys and cannot turn core dumps off", "err", err)
		}
	})
	var err error
	if k.Secret, _, err = ks.sealer.Open(caller.Username(), rec); err != nil {
		k.unreadable = ks.sealer.unreadable()
		ks.log.Error("access key unreadable on this node", "user", caller.Username(), "access_key_id", rec.ID, "reason", err, "err", k.unreadable)
	}
	return k
}
