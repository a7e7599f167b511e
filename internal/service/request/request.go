// Package request holds what the services have in common: the caller of a request, the audit log,
// and the translation of errors into API errors.
package request

import (
	"context"
	"errors"
	"log/slog"

	"github.com/narad-mq/narad/internal/base/access"
	"github.com/narad-mq/narad/internal/base/model"
)

// Caller is the user that a front end authenticated. Services take it by value and do not keep it
// after the call.
type Caller struct {
	*access.Caller // the user and its grants; nil may do nothing
	// LimitKey is whom limits count against: the username or, with security off, the client's host.
	LimitKey string
	Credentials
}

// Credentials are what a client sent to prove who it is.
type Credentials interface {
	// Reauthenticate checks the credentials again and returns the user with its current grants, or
	// nil and an error. A service calls it after any wait that the client controls, because the
	// password or a grant may have been revoked meanwhile (AUTH-5), or a node with security off may
	// have learnt that its cluster is secured (AUTH-15).
	Reauthenticate() (*access.Caller, error)
}

// Audit writes the audit line of one operation (AUD-1) and returns err. status is the HTTP status
// of success; after an error the line has the error's status. The actor is "" with security off.
func Audit(log *slog.Logger, by Caller, event, target string, status int, err error, extra ...slog.Attr) error {
	if err != nil {
		status = Translate(event, err).Status
	}
	AuditStatus(log, by, event, target, status, err, extra...)
	return err
}

// AuditStatus is Audit for one part of a request. status is that of the whole request, and err
// gives the outcome of the part.
func AuditStatus(log *slog.Logger, by Caller, event, target string, status int, err error, extra ...slog.Attr) {
	outcome, level := auditOutcome(status, err)
	attrs := append([]slog.Attr{
		slog.String("component", "audit"),
		slog.String("event", event),
		slog.String("actor", by.Username()),
		slog.String("target", target),
		slog.Int("status", status),
		slog.String("outcome", outcome),
	}, extra...)
	log.LogAttrs(context.Background(), level, "audit", attrs...)
}

func auditOutcome(status int, err error) (string, slog.Level) {
	switch {
	case err == nil:
		return "ok", slog.LevelInfo
	case status == 403:
		return "denied", slog.LevelWarn
	case status == ErrClientGone.Status, errors.Is(err, model.ErrOutcomeUnknown), errors.Is(err, model.ErrIncomplete), errors.Is(err, context.DeadlineExceeded):
		return "unknown", slog.LevelInfo
	case status < 500:
		return "rejected", slog.LevelInfo
	}
	return "failed", slog.LevelInfo
}
