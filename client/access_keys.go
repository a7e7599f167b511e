package client

import (
	"context"
	"net/http"
	"net/url"
)

// AccessKey is a key with which a user signs requests to the SQS API. It has the user's grants.
type AccessKey struct {
	ID          string `json:"access_key_id"`
	Secret      string `json:"secret_access_key,omitempty"` // set only by CreateAccessKey; it cannot be read later
	Username    string `json:"username"`
	CreatedAtMS int64  `json:"created_at_ms"` // Unix milliseconds
	CreatedBy   string `json:"created_by"`
	// Encryption says which cluster secret decrypts the key on the node that responded: "current", "previous"
	// (see ReencryptRemotes), or "unreadable" if neither does, so that the key does not work there.
	Encryption string `json:"encryption"`
}

// ReencryptedKeys is the part of [Reencrypted] about access keys: their ids, grouped by outcome.
type ReencryptedKeys struct {
	Reencrypted    []string `json:"reencrypted"`
	AlreadyCurrent []string `json:"already_current"`
	Failed         []struct {
		ID       string `json:"access_key_id"`
		Username string `json:"username"`
		Reason   string `json:"reason"`
	} `json:"failed"`
}

// CreateAccessKey generates an access key for a user. The caller must be that user or an admin. It returns
// [ErrConflict] if the user already has 5 keys.
func (c *Client) CreateAccessKey(ctx context.Context, username string) (AccessKey, error) {
	return c.addAccessKey(ctx, username, map[string]string{})
}

// ImportAccessKey gives a user a key with the given id (3 to 128 letters and digits) and secret (16 to 128). Only
// an admin may do that. It returns [ErrExists] if any user has a key with that id.
func (c *Client) ImportAccessKey(ctx context.Context, username, id, secret string) (AccessKey, error) {
	return c.addAccessKey(ctx, username, map[string]string{"access_key_id": id, "secret_access_key": secret})
}

func (c *Client) addAccessKey(ctx context.Context, username string, in map[string]string) (AccessKey, error) {
	return fetch[AccessKey](ctx, c, &request{op: opChange, method: http.MethodPost, path: userPath(username, "/access-keys"), want: http.StatusCreated}, in)
}

// AccessKeys returns a user's access keys without their secrets, oldest first.
func (c *Client) AccessKeys(ctx context.Context, username string) ([]AccessKey, error) {
	list, err := fetch[struct {
		Keys []AccessKey `json:"access_keys"`
	}](ctx, c, getRequest(userPath(username, "/access-keys"), nil), nil)
	return list.Keys, err
}

// DeleteAccessKey revokes a user's access key on all nodes. It returns [ErrNotFound] if the user has no such key.
func (c *Client) DeleteAccessKey(ctx context.Context, username, id string) error {
	path := userPath(username, "/access-keys/"+url.PathEscape(id))
	return c.doJSON(ctx, &request{op: opChange, method: http.MethodDelete, path: path, want: http.StatusNoContent}, nil, nil)
}
