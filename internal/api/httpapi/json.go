package httpapi

import (
	"bytes"
	"encoding/json"
	"fmt"

	"github.com/narad-mq/narad/internal/base/rawjson"
	"github.com/narad-mq/narad/internal/service/admin"
)

// readJSON reads a strict JSON body: unknown fields, wrong types and a second value are rejected
// (BODY-1). A body that is too long is rejected with over.
func (a *API) readJSON(c *call, over *apiError, into any) error {
	body, err := readBody(c.req, bodyMax, over, nil)
	if err != nil {
		return err
	}
	return rawjson.DecodeStrict(withoutBOM(body), "the body", into)
}

// jsonInput is the body of a request about users or remotes.
func jsonInput[T any](a *API, c *call) admin.Input[T] {
	return func(into *T) error { return a.readJSON(c, errUserBody, into) }
}

// optionalInput is a body that may be absent; over is the error for one that is too long.
func optionalInput[T any](a *API, c *call, over *apiError) admin.Input[T] {
	return func(into *T) error {
		if c.req.ContentLength == 0 {
			return nil
		}
		return a.readJSON(c, over, into)
	}
}

// withoutBOM drops the byte order mark of a JSON body that was saved on Windows.
func withoutBOM(body []byte) []byte { return bytes.TrimPrefix(body, []byte("\ufeff")) }

// ok, created and done send the result of a service call with status 200, 201 and 204, or return its error.
func (c *call) ok(v any, err error) error      { return c.sendJSON(200, v, err) }
func (c *call) created(v any, err error) error { return c.sendJSON(201, v, err) }

func (c *call) done(err error) error {
	if err == nil {
		c.empty(204)
	}
	return err
}

func (c *call) sendJSON(status int, v any, err error) error {
	if err != nil {
		return err
	}
	body, err := json.Marshal(v)
	if err != nil {
		return fmt.Errorf("encode the response: %w", err)
	}
	c.resp.Header().Set("X-Content-Type-Options", "nosniff") // the result may come from another node (BODY-5)
	_ = c.send(status, typeJSON, append(body, '\n'))
	return nil
}
