package client

import (
	"context"
	"net/http"
	"net/url"
)

// Action is what a grant allows.
type Action string

// The actions of grants.
const (
	ActionProduce Action = "produce"
	ActionConsume Action = "consume" // also allows replay, ack, extend and nack
	ActionRead    Action = "read"    // describe, peek and replay, but no leases
	ActionCreate  Action = "create"  // create topics with matching names; the creator owns them
	ActionAdmin   Action = "admin"   // everything; takes no patterns
)

// Grant allows an action on the topics that match one of its patterns. A pattern is a name, or a prefix
// followed by *.
type Grant struct {
	Action   Action   `json:"action"`
	Patterns []string `json:"patterns,omitempty"`
}

// User is an account on the cluster. The server never returns its password.
type User struct {
	Username    string  `json:"username"`
	Grants      []Grant `json:"grants,omitempty"`
	Root        bool    `json:"root,omitempty"`
	CreatedAtMS int64   `json:"created_at_ms"` // Unix milliseconds
	UpdatedAtMS int64   `json:"updated_at_ms"`
}

// CreateUser creates an account. The password must have 1 to 72 bytes and no NUL. It returns [ErrExists] if
// the name is in use.
func (c *Client) CreateUser(ctx context.Context, username, password string, grants ...Grant) (User, error) {
	in := struct {
		Username string  `json:"username"`
		Password string  `json:"password"`
		Grants   []Grant `json:"grants,omitempty"`
	}{username, password, grants}
	return fetch[User](ctx, c, &request{op: opChange, method: http.MethodPost, path: "/v1/users", want: http.StatusCreated}, in)
}

// Users returns all accounts, sorted by name.
func (c *Client) Users(ctx context.Context) ([]User, error) {
	return fetch[[]User](ctx, c, getRequest("/v1/users", nil), nil)
}

// DescribeUser returns one account.
func (c *Client) DescribeUser(ctx context.Context, username string) (User, error) {
	return fetch[User](ctx, c, getRequest(userPath(username, ""), nil), nil)
}

// DeleteUser deletes an account and its access keys. Its topics are left without an owner.
func (c *Client) DeleteUser(ctx context.Context, username string) error {
	return c.doJSON(ctx, &request{op: opChange, method: http.MethodDelete, path: userPath(username, ""), want: http.StatusNoContent}, nil, nil)
}

// SetGrants replaces all grants of an account. Passing no grants removes them all.
func (c *Client) SetGrants(ctx context.Context, username string, grants ...Grant) (User, error) {
	in := struct {
		Grants []Grant `json:"grants"`
	}{append([]Grant{}, grants...)} // never null
	return fetch[User](ctx, c, &request{op: opChange, method: http.MethodPut, path: userPath(username, "/grants"), want: http.StatusOK}, in)
}

// SetPassword changes an account's password. Non-admins can change only their own password and must pass the
// current one. An admin may leave current empty.
func (c *Client) SetPassword(ctx context.Context, username, current, password string) error {
	in := struct {
		New     string `json:"new_password"`
		Current string `json:"current_password,omitempty"`
	}{password, current}
	return c.doJSON(ctx, &request{op: opChange, method: http.MethodPut, path: userPath(username, "/password"), want: http.StatusNoContent}, in, nil)
}

func userPath(username, rest string) string { return "/v1/users/" + url.PathEscape(username) + rest }
