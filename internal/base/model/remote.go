package model

import (
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"
)

// Sentinels of remotes; see errors.go for the rules.
var (
	// ErrRemoteNotFound: no remote of that name.
	ErrRemoteNotFound = errors.New("remote not found")
	// ErrRemoteExists: a remote create names one that exists.
	ErrRemoteExists = errors.New("remote already exists")
	// ErrRemoteChanged: the remote changed after the request's password was encrypted for it.
	ErrRemoteChanged = errors.New("remote changed since it was read")
	// ErrRemoteInUse: a delete without force of a remote that remote children name.
	ErrRemoteInUse = errors.New("remote is used by remote children")
	// ErrRemoteWrites: the node's rate limit for changes to remotes is reached.
	ErrRemoteWrites = errors.New("at most 10 remote writes a minute on this node")
	// ErrPrecondition: the node's settings do not allow what is asked.
	ErrPrecondition = errors.New("precondition failed")
)

// Limits of remotes.
const (
	RemotesMax               = 64         // per cluster
	RemoteChildrenMax        = 16         // per parent
	RemoteRetentionMin int64 = 86_400_000 // milliseconds, of a parent with remote children; 0 = forever
	RemoteSkipsMax           = 4000       // kept per parent partition
	RemoteLanesMax           = 8
)

var remoteName = regexp.MustCompile(`^[a-z][a-z0-9-]{0,62}$`)

// ValidateRemoteName returns ErrInvalid if name is not a valid name for a remote.
func ValidateRemoteName(name string) error {
	if !remoteName.MatchString(name) {
		return fmt.Errorf("%w: the name of a remote is a letter and up to 62 letters, digits and hyphens, in lower case", ErrInvalid)
	}
	return nil
}

// Remote is the replicated record of a remote cluster. Times are Unix milliseconds.
type Remote struct {
	Name              string       `json:"name"`
	ID                string       `json:"id"` // 16 hex, new per create
	URL               string       `json:"url"`
	Username          string       `json:"username"`
	Sealed            Sealed       `json:"sealed"`
	Fingerprint       string       `json:"fingerprint"`
	PasswordSetAtMS   int64        `json:"password_set_at_ms"`
	PasswordSetBy     string       `json:"password_set_by"`
	CredentialVersion int          `json:"credential_version"` // 1 at create, +1 per new ciphertext
	CAPEM             string       `json:"ca_pem,omitempty"`   // "" = the system's roots
	Limits            RemoteLimits `json:"limits"`
	Revision          int          `json:"revision"` // 1 at create, +1 per change
	CreatedAtMS       int64        `json:"created_at_ms"`
	CreatedBy         string       `json:"created_by"`
}

// SaltBytes is the length of the salt from which the key of a Sealed is derived.
const SaltBytes = 32

// Sealed is an encrypted credential.
type Sealed struct {
	Version    int    `json:"v"`
	KeyVersion string `json:"kv"`
	Nonce      []byte `json:"n"`
	Ciphertext []byte `json:"c"`
}

// RemoteLimits are the limits of the traffic to a remote. Times are milliseconds.
type RemoteLimits struct {
	MaxInFlight       int    `json:"max_in_flight"`
	RequestTimeoutMS  int64  `json:"request_timeout_ms"`
	IdleConnTimeoutMS int64  `json:"idle_conn_timeout_ms"`
	ConnMaxAgeMS      int64  `json:"conn_max_age_ms"`
	CheckIntervalMS   int64  `json:"check_interval_ms"`
	Compression       string `json:"compression"`
}

// RemoteKeys is the cluster's record of its password encryption keys. It outlives every remote.
type RemoteKeys struct {
	Salt []byte               `json:"salt"` // 32 bytes, chosen when the first remote is created
	Keys map[string]RemoteKey `json:"keys"` // by key version
}

// RemoteKey counts the passwords that a key has encrypted, as a lower bound.
type RemoteKey struct {
	FirstSealedAtMS int64 `json:"first_sealed_at_ms"` // Unix milliseconds
	Seals           int64 `json:"seals"`
}

// RemoteChild is the target and state of a remote child. CreatedBy and PausedBy are shown to admins only.
type RemoteChild struct {
	Name        string          `json:"name"`                // of the remote
	Topic       string          `json:"topic"`               // on the remote
	TargetID    string          `json:"target_id,omitempty"` // "" = unknown
	From        string          `json:"from,omitempty"`
	Lanes       int             `json:"lanes"`
	Paused      bool            `json:"paused,omitempty"`
	PauseReason string          `json:"pause_reason,omitempty"`
	PausedBy    string          `json:"paused_by,omitempty"`
	PausedAtMS  int64           `json:"paused_at_ms,omitempty"`
	Skip        map[int][]int64 `json:"skip,omitempty"` // offsets by parent partition, ascending
	CreatedBy   string          `json:"created_by,omitempty"`
	// SkipCommittedAt is when each record of Skip was committed, by partition and offset.
	SkipCommittedAt map[int]map[int64]int64 `json:"skip_committed_at_ms,omitempty"`
}

// TargetID returns the id by which a link recognises its target (RC-30). The topic id alone is not enough: a restore
// keeps it but may lose messages.
func TargetID(topic Incarnation, restore ID) string {
	if restore.IsZero() {
		return string(topic)
	}
	return string(topic) + "." + restore.String()
}

// HeldBackError rejects a request that some member's release does not support (412). It matches ErrHeldBack.
type HeldBackError struct {
	EntryType int
	Name      string     // of the entry type
	Remotes   bool       // the entry type is for remotes, which have no older fallback
	Format    DataFormat // that the entry type starts; zero for any other type
	Members   []string   // ids of the members that are too old, ascending; the reason names the first
	Reason    string
}

func (e *HeldBackError) Error() string {
	if e.Format != 0 {
		return fmt.Sprintf("this request needs data format %d, which not every cluster member reads; upgrade or remove %s: %s",
			e.Format, quoteAll(e.Members), e.Reason)
	}
	if e.Remotes {
		return "not every cluster member runs a release that applies the remote Raft entry types; " +
			"upgrade or remove the member named here: " + e.Reason
	}
	return fmt.Sprintf("not every cluster member applies raft entry type %d (%s): %s", e.EntryType, e.Name, e.Reason)
}

// Is makes the error match ErrHeldBack.
func (e *HeldBackError) Is(target error) bool { return target == ErrHeldBack }

func quoteAll(ids []string) string {
	quoted := make([]string, len(ids))
	for i, id := range ids {
		quoted[i] = strconv.Quote(id)
	}
	return strings.Join(quoted, ", ")
}
