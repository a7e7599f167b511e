package client

import (
	"context"
	"net/http"
	"net/url"
	"time"
)

// ChildStatus describes a child topic and its lag behind the parent.
type ChildStatus struct {
	Name  string        `json:"name"`
	Delay time.Duration `json:"-"`
	// LagMessages is the number of committed parent messages that the child does not have yet. For a child
	// with a delay it includes the messages that are not due.
	LagMessages int64 `json:"lag_messages"`
	LagComplete bool  `json:"lag_complete"` // false if a partition did not report, so LagMessages is a lower bound

	RemoteStatus

	// Deprecated: Use Delay.
	DelayMS int64 `json:"-"`
}

// Children lists the children of a parent topic, in the order they were attached.
type Children struct {
	Parent          string        `json:"parent"`
	ParentID        string        `json:"parent_id"`                   // changes when the parent is deleted and recreated
	ParentRestoreID string        `json:"parent_restore_id,omitempty"` // see Topic.RestoreID
	Children        []ChildStatus `json:"children"`
}

// Attach makes child a child of parent, and returns the parent. From then on, every message committed to the
// parent is copied to the child after delay. Earlier messages are not copied. It returns [ErrConflict] if the
// two topics cannot be linked.
func (c *Client) Attach(ctx context.Context, parent, child string, delay time.Duration) (Topic, error) {
	in := struct {
		Child string `json:"child"`
		Delay millis `json:"delay_ms,omitempty"`
	}{child, millis(delay)}
	return fetch[Topic](ctx, c, &request{op: opChange, method: http.MethodPost, path: topicPath(parent, "/children"), want: http.StatusOK}, in)
}

// Detach stops copying messages to a child, which keeps the messages it has. It returns [ErrConflict] for a
// remote child with unsent messages; see [Client.Abandon].
func (c *Client) Detach(ctx context.Context, parent, child string) error {
	return c.detach(ctx, parent, child, nil)
}

func (c *Client) detach(ctx context.Context, parent, child string, query url.Values) error {
	return c.doJSON(ctx, &request{op: opChange, method: http.MethodDelete, path: childPath(parent, child), query: query, want: http.StatusNoContent}, nil, nil)
}

func childPath(parent, child string) string {
	return topicPath(parent, "/children/"+url.PathEscape(child))
}

// Children lists a parent's children with their lag. The call is cheap: the server opens no log for it.
func (c *Client) Children(ctx context.Context, parent string) (Children, error) {
	return c.children(ctx, parent, nil)
}

func (c *Client) children(ctx context.Context, parent string, query url.Values) (Children, error) {
	return fetch[Children](ctx, c, getRequest(topicPath(parent, "/children"), query), nil)
}
