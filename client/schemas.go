package client

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
)

// SchemaHistory is every version of a topic's schema.
type SchemaHistory struct {
	Topic    string          `json:"topic"`
	Version  int             `json:"version"`  // the current one; 0 = no schema
	Versions []SchemaVersion `json:"versions"` // oldest first
}

// SchemaVersion is one version of a topic's schema.
type SchemaVersion struct {
	Version int             `json:"version"`
	Schema  json.RawMessage `json:"schema"`
}

// Schemas returns the schema history of a topic.
func (c *Client) Schemas(ctx context.Context, topic string) (SchemaHistory, error) {
	return fetch[SchemaHistory](ctx, c, getRequest(topicPath(topic, "/schema"), nil), nil)
}

// SetSchema registers the next version of a topic's JSON Schema. The new version must accept every payload
// that the current one accepts. It returns [ErrBadRequest] if the schema cannot be registered. Setting the
// current schema again changes nothing.
func (c *Client) SetSchema(ctx context.Context, topic string, schema json.RawMessage) (Topic, error) {
	return c.setSchema(ctx, topic, schema, nil)
}

// SetSchemaOver is like [Client.SetSchema], but returns [ErrConflict] unless base is the current version. A
// base of 0 means that the topic has no schema yet.
func (c *Client) SetSchemaOver(ctx context.Context, topic string, base int, schema json.RawMessage) (Topic, error) {
	return c.setSchema(ctx, topic, schema, &base)
}

// RemoveSchema makes a topic accept any payload again. The next schema need not be compatible with earlier
// ones.
func (c *Client) RemoveSchema(ctx context.Context, topic string) (Topic, error) {
	return c.setSchema(ctx, topic, json.RawMessage("null"), nil)
}

func (c *Client) setSchema(ctx context.Context, topic string, schema json.RawMessage, base *int) (Topic, error) {
	if len(schema) == 0 { // it would be sent as null
		return Topic{}, errors.New("narad client: the schema is empty; RemoveSchema removes one")
	}
	in := struct {
		Schema json.RawMessage `json:"schema"`
		Base   *int            `json:"schema_base_version,omitempty"`
	}{schema, base}
	return fetch[Topic](ctx, c, &request{op: opChange, method: http.MethodPatch, path: topicPath(topic, ""), want: http.StatusOK}, in)
}
