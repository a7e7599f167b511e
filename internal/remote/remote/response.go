package remote

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"
)

// retryAfterMax is the longest pause that a remote can ask for, in seconds.
const retryAfterMax = 60

// response is the HTTP response from a remote's URL.
type response struct {
	status int
	header http.Header
	body   []byte
	older  bool // the remote is known to run a release whose errors have no code
}

// decode reports whether the response is JSON that fits v.
func (a *response) decode(v any) bool {
	return strings.HasPrefix(a.header.Get("Content-Type"), "application/json") && json.Unmarshal(a.body, v) == nil
}

// served reports whether the response is the requested document.
func (a *response) served() bool { return a.status == http.StatusOK && a.decode(new(json.RawMessage)) }

// refusal returns the text and code of an API error. The text is empty if the response is not one.
func (a *response) refusal() (text, code string) {
	var r struct{ Error, Code string }
	if !a.decode(&r) {
		return "", ""
	}
	return r.Error, r.Code
}

// byNarad reports whether an error response comes from Narad. Gateways have an error field too, but no code
// (BODY-3).
func (a *response) byNarad() bool {
	text, code := a.refusal()
	return text != "" && (code != "" || a.older)
}

// rejectsWith reports whether Narad rejected the request as malformed, with a text that starts with prefix.
func (a *response) rejectsWith(prefix string) bool {
	text, _ := a.refusal()
	return a.status == http.StatusBadRequest && strings.HasPrefix(text, prefix)
}

// bodyUnreadable reports whether the remote could not read the body.
func (a *response) bodyUnreadable() bool {
	return a.status == http.StatusUnsupportedMediaType || a.rejectsWith("invalid json")
}

// noRoute reports whether the server has no such path.
func (a *response) noRoute() bool {
	return a.status == http.StatusNotFound && strings.TrimSpace(string(a.body)) == "404 page not found"
}

// failure classifies an unexpected response. messages is how many were sent.
func (a *response) failure(messages int) *Failure {
	f := failure(a.class())
	f.Status, f.ByProxy = a.status, !a.byNarad()
	if f.Class == RejectedRecord && messages == 0 {
		f.Class = Edge
	}
	text, _ := a.refusal()
	var i int
	if _, err := fmt.Sscanf(text, "message %d:", &i); err == nil && i >= 0 && i < messages {
		f.Index = i
	}
	if s, err := strconv.Atoi(a.header.Get("Retry-After")); err == nil && s > 0 {
		f.RetryAfter = time.Duration(min(s, retryAfterMax)) * time.Second
	}
	return f
}

func (a *response) class() Class {
	text, code := a.refusal()
	switch s := a.status; {
	case s >= 500, s == http.StatusRequestTimeout, code == "body_unreadable", code == "client_closed_request":
		return Unavailable
	case s/100 == 3:
		return RedirectRefused
	case s == http.StatusUnauthorized:
		return AuthFailed
	case s == http.StatusTooManyRequests:
		return Throttled
	case s == http.StatusRequestEntityTooLarge:
		return RecordTooLarge
	case text == "", s < 400:
		return Edge
	case s == http.StatusForbidden:
		return Forbidden
	case s == http.StatusNotFound:
		return TargetMissing
	case code == "topic_changed":
		return TargetReplaced
	case code == "delayed_child":
		return TargetIsDelayChild
	}
	return RejectedRecord
}
