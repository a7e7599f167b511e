package client

import (
	"context"
	"net/http"
	"net/url"
	"strconv"
	"time"
)

// Remote is another cluster that this cluster can replicate to. The server never returns its password. All
// calls on remotes require an admin.
type Remote struct {
	Name              string         `json:"name"`
	ID                string         `json:"id"`
	URL               string         `json:"url"`
	Username          string         `json:"username"`
	Password          RemotePassword `json:"password"`
	CredentialVersion int            `json:"credential_version"`
	CADigest          string         `json:"ca_pem_sha512,omitempty"` // "" = it trusts the system's roots
	Limits            RemoteLimits   `json:"limits"`
	Revision          int            `json:"revision"`
	CreatedAt         time.Time      `json:"created_at"`
	CreatedBy         string         `json:"created_by"`
	Links             []string       `json:"links"` // the remote children that use it, as parent/child
	Nodes             []RemoteOnNode `json:"nodes,omitempty"`
}

// RemotePassword is the metadata of a remote's password.
type RemotePassword struct {
	Fingerprint string    `json:"fingerprint"`
	SetAt       time.Time `json:"set_at"`
	SetBy       string    `json:"set_by"`
	KeyVersion  string    `json:"key_version"`
}

// RemoteOnNode is the status of a remote on one member.
type RemoteOnNode struct {
	Node              string    `json:"node"`
	State             string    `json:"state"` // "ready" if it can send
	CredentialVersion int       `json:"credential_version,omitempty"`
	KeyVersion        string    `json:"key_version,omitempty"`
	LastOK            time.Time `json:"last_ok_at,omitzero"`
	LastError         string    `json:"last_error,omitempty"`
	CertNotAfter      time.Time `json:"server_cert_not_after,omitzero"`
}

// RemoteLimits bound the traffic of each node to a remote.
type RemoteLimits struct {
	MaxInFlight     int           `json:"max_in_flight,omitempty"`
	RequestTimeout  time.Duration `json:"-"`
	IdleConnTimeout time.Duration `json:"-"`
	ConnMaxAge      time.Duration `json:"-"`
	CheckInterval   time.Duration `json:"-"`
	Compression     string        `json:"compression,omitempty"` // "none" or "zstd"
}

// RemoteSettings are the settings of a remote. A zero field keeps its current value, or gets the default on
// creation. Changing URL, Username or CAPEM also requires Password.
type RemoteSettings struct {
	URL      string       `json:"url,omitempty"`
	Username string       `json:"username,omitempty"`
	Password string       `json:"password,omitempty"` // 24 to 72 bytes
	CAPEM    *string      `json:"ca_pem,omitempty"`   // "" = the system's roots
	Limits   RemoteLimits `json:"limits,omitzero"`
}

// RemoteList lists all remotes, and the members that may still hold a deleted one.
type RemoteList struct {
	Remotes   []Remote `json:"remotes"`
	Lingering []struct {
		Name    string   `json:"name"`
		Holding []string `json:"holding"`
	} `json:"lingering,omitempty"`
	NotAnswering []string `json:"not_answering,omitempty"`
}

// RemoteVerdict reports whether a topic on a remote can accept messages.
type RemoteVerdict struct {
	Result   string        `json:"result"` // "pass" or "fail"
	Class    string        `json:"class,omitempty"`
	Advice   string        `json:"advice,omitempty"`
	Checks   []RemoteCheck `json:"checks"`
	Warnings []string      `json:"warnings,omitempty"`
}

// RemoteCheck is one member's result in a RemoteVerdict.
type RemoteCheck struct {
	Node     string `json:"node"`
	Result   string `json:"result"`
	Class    string `json:"class,omitempty"`
	TargetID string `json:"target_id,omitempty"`
}

// Reencrypted is the result of ReencryptRemotes: the names of the remotes, grouped by outcome.
type Reencrypted struct {
	KeyVersion     string   `json:"key_version,omitempty"`
	Reencrypted    []string `json:"reencrypted"`
	AlreadyCurrent []string `json:"already_current"`
	Failed         []struct {
		Name   string `json:"name"`
		Reason string `json:"reason"`
	} `json:"failed"`
	AccessKeys *ReencryptedKeys `json:"access_keys,omitempty"` // nil if the cluster has none
}

// CreateRemote adds a remote without contacting it. It returns [ErrExists] if the name is in use.
func (c *Client) CreateRemote(ctx context.Context, name string, s RemoteSettings) (Remote, error) {
	in := struct {
		Name string `json:"name"`
		RemoteSettings
	}{name, s}
	return fetch[Remote](ctx, c, &request{op: opChange, method: http.MethodPost, path: "/v1/remotes", want: http.StatusCreated}, in)
}

// UpdateRemote changes a remote on all nodes.
func (c *Client) UpdateRemote(ctx context.Context, name string, s RemoteSettings) (Remote, error) {
	return fetch[Remote](ctx, c, &request{op: opChange, method: http.MethodPatch, path: remotePath(name, ""), want: http.StatusOK}, s)
}

// DeleteRemote removes a remote. It returns [ErrConflict] while remote children use the remote, unless force
// is true; those children then stall.
func (c *Client) DeleteRemote(ctx context.Context, name string, force bool) error {
	query := url.Values{"force": {strconv.FormatBool(force)}}
	return c.doJSON(ctx, &request{op: opChange, method: http.MethodDelete, path: remotePath(name, ""), query: query, want: http.StatusNoContent}, nil, nil)
}

// Remotes returns all remotes, sorted by name, with their status on each member.
func (c *Client) Remotes(ctx context.Context) (RemoteList, error) {
	return fetch[RemoteList](ctx, c, getRequest("/v1/remotes", nil), nil)
}

// DescribeRemote returns one remote.
func (c *Client) DescribeRemote(ctx context.Context, name string) (Remote, error) {
	return fetch[Remote](ctx, c, getRequest(remotePath(name, ""), nil), nil)
}

// remoteTestWait is how long a node may wait for a remote and the other members.
const remoteTestWait = 30 * time.Second

// TestRemote checks whether a topic on a remote can accept the messages of the local topic source, which may
// be "". It stores nothing. A failed check is reported in the verdict, not as an error.
func (c *Client) TestRemote(ctx context.Context, name, topic, source string) (RemoteVerdict, error) {
	in := map[string]string{"topic": topic, "source": source}
	return fetch[RemoteVerdict](ctx, c, &request{op: opRead, method: http.MethodPost, path: remotePath(name, "/test"), want: http.StatusOK, wait: remoteTestWait}, in)
}

// ReencryptRemotes re-encrypts the remotes' passwords and the users' access keys with the current cluster secret.
// It is idempotent.
func (c *Client) ReencryptRemotes(ctx context.Context) (Reencrypted, error) {
	return fetch[Reencrypted](ctx, c, &request{op: opChange, method: http.MethodPost, path: "/v1/cluster/reencrypt-remotes", want: http.StatusOK}, nil)
}

func remotePath(name, rest string) string { return "/v1/remotes/" + url.PathEscape(name) + rest }
