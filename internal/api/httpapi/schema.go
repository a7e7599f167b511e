package httpapi

import (
	"encoding/json"
)

// Schemas reads the schema histories of the local replica.
type Schemas interface {
	// LatestSchema is the newest version of a topic's schema; version 0 = none.
	LatestSchema(topic string) (doc []byte, version int, err error)
	// Schemas is the whole history; version n is at index n-1.
	Schemas(topic string) (history [][]byte, err error)
}

// schemaVersion is one version of a history.
type schemaVersion struct {
	Version int             `json:"version"`
	Schema  json.RawMessage `json:"schema"`
}

// getSchema serves GET /v1/topics/{topic}/schema.
func (a *API) getSchema(c *call, be *Backends) error {
	if _, err := readable(c, be); err != nil {
		return err
	}
	history, err := be.Schemas.Schemas(c.topic)
	if err != nil {
		return err
	}
	answer := struct {
		Topic    string          `json:"topic"`
		Version  int             `json:"version"`
		Versions []schemaVersion `json:"versions"`
	}{Topic: c.topic, Version: len(history), Versions: make([]schemaVersion, len(history))}
	for i, doc := range history {
		answer.Versions[i] = schemaVersion{Version: i + 1, Schema: doc}
	}
	return a.sendJSON(c, 200, answer)
}
