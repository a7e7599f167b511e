package remote

import (
	"cmp"
	"context"
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/peer"
)

// Info is a remote as admins see it, without its password in any form.
type Info struct {
	Name              string             `json:"name"`
	ID                string             `json:"id"`
	URL               string             `json:"url"`
	Username          string             `json:"username"`
	Password          PasswordInfo       `json:"password"`
	CredentialVersion int                `json:"credential_version"`
	CADigest          string             `json:"ca_pem_sha512,omitempty"`
	Limits            model.RemoteLimits `json:"limits"`
	Revision          int                `json:"revision"`
	CreatedAt         time.Time          `json:"created_at"`
	CreatedBy         string             `json:"created_by"`
	Links             []string           `json:"links"` // parent/child
	Nodes             []NodeState        `json:"nodes,omitempty"`
}

// Audit is what the audit line says of a remote.
func (i Info) Audit() []slog.Attr {
	return []slog.Attr{slog.String("host", Endpoint(model.Remote{URL: i.URL})), slog.String("fingerprint", i.Password.Fingerprint)}
}

// PasswordInfo is the metadata of a password that may be shown.
type PasswordInfo struct {
	Fingerprint string    `json:"fingerprint"`
	SetAt       time.Time `json:"set_at"`
	SetBy       string    `json:"set_by"`
	KeyVersion  string    `json:"key_version"`
}

// NodeState is the state of a remote on one member.
type NodeState struct {
	Node              string    `json:"node"`
	State             string    `json:"state"` // ready, stale, credential_unreadable, node_insecure, missing, unknown
	CredentialVersion int       `json:"credential_version,omitempty"`
	KeyVersion        string    `json:"key_version,omitempty"`
	Fingerprint       string    `json:"fingerprint,omitempty"`
	LastOK            time.Time `json:"last_ok_at,omitzero"`
	LastError         Class     `json:"last_error,omitempty"`
	Connection
}

// List is all remotes.
type List struct {
	Allowlist    string      `json:"allowlist"` // set or none
	Key          *KeyInfo    `json:"key,omitempty"`
	Remotes      []Info      `json:"remotes"`
	Lingering    []Lingering `json:"lingering,omitempty"`
	NotAnswering []string    `json:"not_answering,omitempty"`
}

// KeyInfo describes the current encryption key, once it has been used.
type KeyInfo struct {
	Version       string    `json:"key_version"`
	FirstSealedAt time.Time `json:"first_sealed_at"`
	Seals         int64     `json:"seals"`
}

// Lingering is a deleted remote that some members still have.
type Lingering struct {
	Name    string   `json:"name"`
	Holding []string `json:"holding"`
}

// Get returns a remote, and with nodes also its state on every member.
func (r *Registry) Get(ctx context.Context, name string, nodes bool) (Info, error) {
	rec, err := r.record(name)
	if err != nil {
		return Info{}, err
	}
	return r.info(rec, r.survey(ctx, nodes)), nil
}

// List is Get of all remotes.
func (r *Registry) List(ctx context.Context, nodes bool) (List, error) {
	members := r.survey(ctx, nodes) // first, so that this replica has caught up with theirs afterwards
	c := r.current()
	keys, err := r.opts.Store.RemoteKeys()
	if err != nil {
		return List{}, err
	}
	l := List{Allowlist: "set", Remotes: []Info{}}
	if r.guard.blind() {
		l.Allowlist = "none"
	}
	if k, ok := keys.Keys[c.keyVersion]; ok {
		l.Key = &KeyInfo{Version: c.keyVersion, FirstSealedAt: utc(k.FirstSealedAtMS), Seals: k.Seals}
	}
	for _, name := range slices.Sorted(maps.Keys(c.entries)) {
		l.Remotes = append(l.Remotes, r.info(c.entries[name].record, members))
	}
	holding := map[string][]string{}
	for _, m := range members {
		if m.silent != "" {
			l.NotAnswering = append(l.NotAnswering, m.node)
		}
		for name := range m.value {
			if c.entries[name] == nil {
				holding[name] = append(holding[name], m.node)
			}
		}
	}
	for _, name := range slices.Sorted(maps.Keys(holding)) {
		l.Lingering = append(l.Lingering, Lingering{name, holding[name]})
	}
	return l, nil
}

func utc(ms int64) time.Time { return time.UnixMilli(ms).UTC() }

func (r *Registry) info(rec model.Remote, members []reply[states]) Info {
	info := Info{
		Name: rec.Name, ID: rec.ID, URL: rec.URL, Username: rec.Username, CredentialVersion: rec.CredentialVersion,
		Password: PasswordInfo{Fingerprint: rec.Fingerprint, SetAt: utc(rec.PasswordSetAtMS), SetBy: rec.PasswordSetBy, KeyVersion: rec.Sealed.KeyVersion},
		CADigest: caDigest(&rec), Limits: rec.Limits, Revision: rec.Revision, CreatedAt: utc(rec.CreatedAtMS), CreatedBy: rec.CreatedBy,
		Links: r.opts.Store.RemoteLinks(rec.Name),
	}
	for _, m := range members {
		s, has := m.value[rec.Name]
		switch s.Node = m.node; {
		case m.silent != "":
			s.State, s.LastError = "unknown", m.silent
		case !has:
			s.State = "missing"
		case s.CredentialVersion < rec.CredentialVersion:
			s.State = string(Stale)
		}
		info.Nodes = append(info.Nodes, s)
	}
	return info
}

// states are the remotes of one node, by name.
type states map[string]NodeState

// survey asks all members, if wanted. That includes the dead: one that is only cut off from the leader keeps
// sending.
func (r *Registry) survey(ctx context.Context, wanted bool) []reply[states] {
	if !wanted {
		return nil
	}
	all := askAll[states](ctx, r.opts.Peers, r.others(), peer.RemoteQuestion{})
	all = append(all, reply[states]{node: r.opts.Node, value: r.states()})
	slices.SortFunc(all, func(a, b reply[states]) int { return cmp.Compare(a.node, b.node) })
	return all
}

func (e *entry) state() string { return cmp.Or(string(e.broken), "ready") }

func (r *Registry) states() states {
	all := states{}
	for name, e := range r.current().entries {
		s := NodeState{State: e.state(), CredentialVersion: e.record.CredentialVersion, KeyVersion: e.record.Sealed.KeyVersion, Fingerprint: e.record.Fingerprint}
		if c := e.client; c != nil {
			c.mu.Lock()
			s.LastOK, s.LastError = c.lastOK.UTC(), c.lastError
			c.mu.Unlock()
			if !r.guard.blind() {
				s.Connection = c.pool.lastConnection()
			}
		}
		all[name] = s
	}
	return all
}
