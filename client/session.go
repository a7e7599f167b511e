package client

import (
	"context"
	"net/http"
)

const sessionPath = "/v1/session"

// Session describes the caller as the server sees it.
type Session struct {
	Token           string  `json:"token,omitempty"` // set only by SignIn; see [WithSessionToken]
	SecurityEnabled bool    `json:"security_enabled"`
	Username        string  `json:"username"` // "" without credentials, and with security off
	Admin           bool    `json:"admin"`
	Root            bool    `json:"root,omitempty"`
	Grants          []Grant `json:"grants"`
	ExpiresAtMS     int64   `json:"expires_at_ms,omitempty"` // Unix milliseconds; 0 without a session token
}

// WhoAmI returns the client's user with its current grants. It also succeeds without credentials.
func (c *Client) WhoAmI(ctx context.Context) (Session, error) {
	return fetch[Session](ctx, c, getRequest(sessionPath, nil), nil)
}

// SignIn exchanges the password of [WithBasicAuth] for a session token, which is valid for 12 hours. The client
// itself keeps sending the password.
func (c *Client) SignIn(ctx context.Context) (Session, error) {
	// No node stores a session, so a sign-in is as safe to retry as a read.
	return fetch[Session](ctx, c, &request{op: opRead, method: http.MethodPost, path: sessionPath, want: http.StatusCreated}, nil)
}

// SignOut revokes the token of [WithSessionToken] on the one node that receives the request. To end a user's sessions
// on all nodes, use [Client.SetPassword].
func (c *Client) SignOut(ctx context.Context) error {
	return c.doJSON(ctx, &request{op: opChange, method: http.MethodDelete, path: sessionPath, want: http.StatusNoContent}, nil, nil)
}
