package remote

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/narad-mq/narad/internal/base/access"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/base/seal"
	"github.com/narad-mq/narad/internal/cluster/catalog"
)

// Write is one validated and sealed change of remotes, to be sent to the leader. Exactly one field is set.
type Write struct {
	Create *catalog.CreateRemote `json:"create,omitempty"`
	Change *catalog.ChangeRemote `json:"change,omitempty"`
	Delete *catalog.DeleteRemote `json:"delete,omitempty"`
}

// MayManage checks the permission for all operations on remotes. The methods that take a caller expect it to have
// been checked; the leader checks again.
func (r *Registry) MayManage(by *access.Caller) error {
	if !r.opts.Security.Enabled {
		return model.Forbidden("remotes require security")
	}
	return by.MayAdminister()
}

// Create adds a remote. Nothing is sent to it.
func (r *Registry) Create(ctx context.Context, by *access.Caller, name string, f Fields) (Info, error) {
	if err := model.ValidateRemoteName(name); err != nil {
		return Info{}, err
	}
	if f.Password == nil {
		return Info{}, invalid("password required")
	}
	now := r.opts.Clock.Now().UnixMilli()
	rec := model.Remote{
		Name: name, ID: string(model.NewIncarnation()), Limits: defaultLimits(),
		CreatedAtMS: now, CreatedBy: by.Username(), PasswordSetAtMS: now, PasswordSetBy: by.Username(),
	}
	for {
		salt, err := r.fill(ctx, &rec, f)
		if err != nil {
			return Info{}, err
		}
		info, err := r.commit(ctx, by, Write{Create: &catalog.CreateRemote{Remote: rec, Salt: salt}})
		if err == nil || !r.lostSalt(salt) {
			return info, err
		}
	}
}

// lostSalt reports whether a concurrent write gave the cluster another salt than this one, so that nothing sealed
// with it can be stored. The cluster's salt never changes, so a write that seals again does not lose twice.
func (r *Registry) lostSalt(salt []byte) bool {
	keys, err := r.opts.Store.RemoteKeys()
	return err == nil && keys.Salt != nil && !bytes.Equal(keys.Salt, salt)
}

// Update changes a remote. Changing where its password is sent requires the password.
func (r *Registry) Update(ctx context.Context, by *access.Caller, name string, f Fields) (Info, error) {
	switch {
	case f.Password != nil:
	case f.URL != nil || f.Username != nil || f.CAPEM != nil:
		return Info{}, invalid("url, username and ca_pem change only together with password")
	case f.Limits == nil:
		return Info{}, invalid("nothing to change: give url, username, password, ca_pem or limits")
	}
	rec, err := r.record(name)
	if err == nil {
		err = f.checkDestination(&rec, by.Username())
	}
	if err == nil {
		_, err = r.fill(ctx, &rec, f)
	}
	if err != nil {
		return Info{}, err
	}
	ch := &catalog.ChangeRemote{Name: name, ID: rec.ID, Revision: rec.Revision, Limits: &rec.Limits}
	if f.Password != nil {
		ch.URL, ch.Username, ch.CAPEM, ch.Credential = &rec.URL, &rec.Username, &rec.CAPEM, r.credential(&rec, by)
	}
	return r.commit(ctx, by, Write{Change: ch})
}

// Delete removes a remote. If remote children use it, that requires force.
func (r *Registry) Delete(ctx context.Context, by *access.Caller, name string, force bool) error {
	rec, err := r.record(name)
	if err != nil {
		return err
	}
	if links := r.opts.Store.RemoteLinks(name); len(links) > 0 && !force {
		return fmt.Errorf("%w: %s; detach them first, or force the delete, which stalls them", model.ErrRemoteInUse, strings.Join(links, ", "))
	}
	_, err = r.commit(ctx, by, Write{Delete: &catalog.DeleteRemote{Name: name, ID: rec.ID, Force: force}})
	return err
}

func (r *Registry) record(name string) (model.Remote, error) {
	if err := model.ValidateRemoteName(name); err != nil {
		return model.Remote{}, err
	}
	rec, ok, err := r.opts.Store.Remote(name)
	if err == nil && !ok {
		err = model.ErrRemoteNotFound
	}
	return rec, err
}

// fill sets the fields of a record. If it sets a password, it returns the salt of the key that sealed it.
func (r *Registry) fill(ctx context.Context, rec *model.Remote, f Fields) (salt []byte, err error) {
	at, err := f.applyTo(rec)
	if err == nil && f.URL != nil {
		err = r.guard.admit(ctx, at)
	}
	if err != nil || f.Password == nil {
		return nil, err
	}
	if !f.Private && !r.opts.Config.APIHopEncrypted {
		return nil, fmt.Errorf("%w: remote writes carry a password, so this node needs an encrypted API hop: "+
			"call it over TLS or loopback, or set remotes.api_hop_encrypted if a service mesh encrypts the connection", model.ErrPrecondition)
	}
	k, salt, err := r.sealingKey()
	if err != nil {
		return nil, err
	}
	password := []byte(*f.Password)
	defer clear(password)
	sealPassword(k, rec, password)
	return salt, nil
}

// sealingKey is the key of the cluster secret, and its salt: a new one before the first remote.
func (r *Registry) sealingKey() (*seal.Key, []byte, error) {
	if r.insecure() {
		return nil, nil, fmt.Errorf("%w: %s", model.ErrPrecondition, NodeInsecure.Advice())
	}
	if err := seal.CheckSecret(r.opts.Secret, "passwords of remotes"); err != nil {
		return nil, nil, err
	}
	keys, err := r.opts.Store.RemoteKeys()
	if err != nil {
		return nil, nil, err
	}
	if keys.Salt == nil {
		keys.Salt = seal.NewSalt()
	}
	k, err := seal.RemotePassword.Derive(r.opts.Secret, keys.Salt)
	return k, keys.Salt, err
}

func (r *Registry) credential(rec *model.Remote, by *access.Caller) *catalog.NewCredential {
	return &catalog.NewCredential{Sealed: rec.Sealed, Fingerprint: rec.Fingerprint, At: r.opts.Clock.Now().UnixMilli(), By: by.Username()}
}

// Reencrypted tells what became of each remote in a Reencrypt.
type Reencrypted struct {
	KeyVersion     string           `json:"key_version,omitempty"` // none without remotes
	Reencrypted    []string         `json:"reencrypted"`
	AlreadyCurrent []string         `json:"already_current"`
	Failed         []NotReencrypted `json:"failed"`
}

// NotReencrypted is a remote that is still under its old key.
type NotReencrypted struct {
	Name   string `json:"name"`
	Reason string `json:"reason"`
}

// Reencrypt moves the passwords that are sealed under the previous cluster secret to the current one. It can be
// repeated, also after an error, and never undoes a concurrent change.
func (r *Registry) Reencrypt(ctx context.Context, by *access.Caller) (Reencrypted, error) {
	out := Reencrypted{Reencrypted: []string{}, AlreadyCurrent: []string{}, Failed: []NotReencrypted{}}
	records, err := r.opts.Store.Remotes()
	if err != nil {
		return out, err
	}
	k, salt, err := r.sealingKey()
	if err != nil {
		return out, err
	}
	for _, rec := range records {
		if out.KeyVersion = k.Version; rec.Sealed.KeyVersion == k.Version {
			out.AlreadyCurrent = append(out.AlreadyCurrent, rec.Name)
			continue
		}
		password, err := unseal(&rec, salt, r.opts.Previous)
		if err != nil {
			out.Failed = append(out.Failed, NotReencrypted{rec.Name, err.Error()})
			continue
		}
		sealPassword(k, &rec, password)
		clear(password)
		ch := &catalog.ChangeRemote{Name: rec.Name, ID: rec.ID, Reencrypt: true, CredentialVersion: rec.CredentialVersion, Credential: r.credential(&rec, by)}
		if _, err := r.atLeader(ctx, by, Write{Change: ch}); err != nil {
			return out, err
		}
		out.Reencrypted = append(out.Reencrypted, rec.Name)
	}
	return out, nil
}

// commit is atLeader with this node's rate limit.
func (r *Registry) commit(ctx context.Context, by *access.Caller, w Write) (Info, error) {
	now := r.opts.Clock.Now()
	if !r.writes.take(now) {
		return Info{}, model.ErrRemoteWrites
	}
	info, err := r.atLeader(ctx, by, w)
	if err != nil {
		r.writes.giveBack(now)
	}
	return info, err
}

func (r *Registry) atLeader(ctx context.Context, by *access.Caller, w Write) (Info, error) {
	if r.opts.Store.IsLeader() {
		return r.Decide(ctx, by.Identity(), w)
	}
	return r.opts.Forward(ctx, by.Identity(), w)
}

// Decide commits a write on the leader, if the caller is an admin there. It returns the resulting remote, or nothing
// after a delete.
func (r *Registry) Decide(ctx context.Context, caller access.Identity, w Write) (Info, error) {
	store := r.opts.Store
	if err := store.Writable(); err != nil {
		return Info{}, err
	}
	by, err := access.LeaderCaller(store, caller)
	if err == nil {
		err = r.MayManage(by)
	}
	var name string
	switch {
	case err != nil:
	case w.Create != nil:
		name, err = w.Create.Remote.Name, store.Propose(ctx, *w.Create)
	case w.Change != nil:
		name, err = w.Change.Name, store.Propose(ctx, *w.Change)
	case w.Delete != nil:
		return Info{}, store.Propose(ctx, *w.Delete)
	default:
		err = invalid("the remote write names no change")
	}
	if err != nil {
		return Info{}, err
	}
	return r.Get(ctx, name, false)
}

// writesMax is how many writes a node accepts per minute. Each one cancels all nodes' requests to a remote. At this
// rate, no key ever seals enough passwords for random nonces to collide.
const writesMax = 10

// writeBudget counts the writes of the last minute that were committed or are under way.
type writeBudget struct {
	mu    sync.Mutex // guards times
	times []time.Time
}

func (b *writeBudget) take(now time.Time) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.times = slices.DeleteFunc(b.times, func(t time.Time) bool { return now.Sub(t) >= time.Minute })
	if len(b.times) >= writesMax {
		return false
	}
	b.times = append(b.times, now)
	return true
}

func (b *writeBudget) giveBack(taken time.Time) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if i := slices.IndexFunc(b.times, taken.Equal); i >= 0 {
		b.times = slices.Delete(b.times, i, i+1)
	}
}
