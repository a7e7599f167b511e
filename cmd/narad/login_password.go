package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/narad-mq/narad/client"
	"github.com/narad-mq/narad/internal/base/userfile"
)

// passwordProbeTimeout bounds the requests that find out which form of a password is right.
const passwordProbeTimeout = 10 * time.Second

// acceptedPassword returns the password of a login, without its line ending or byte order mark if the server
// accepts only that form (INP-3). Either form can be right: the same Kubernetes Secret provides
// NARAD_ADMIN_PASSWORD and NARAD_PASS, and a root user created by an earlier release has the line ending in
// its password. A password that needs no trimming costs no request.
func (r *remote) acceptedPassword(l login) string {
	trimmed := l
	if trimmed.Password = userfile.TrimValue(l.Password); trimmed == l || l.User == "" {
		return l.Password
	}
	ctx, cancel := context.WithTimeout(r.root.Context(), passwordProbeTimeout)
	defer cancel()
	if !rejects(ctx, l) || rejects(ctx, trimmed) {
		return l.Password
	}
	fmt.Fprintln(r.err, "warning: the password was accepted only without its line ending or byte order mark; remove that to avoid a failed login with each command")
	return trimmed.Password
}

// rejects reports whether a node rejects the credentials. Any request would do.
func rejects(ctx context.Context, l login) bool {
	cl, err := l.client(client.WithBackoff(time.Millisecond, time.Millisecond))
	if err != nil {
		return false // the command reports it
	}
	defer cl.Close()
	_, err = cl.Schemas(ctx, "password-check")
	refused, ok := errors.AsType[*client.Error](err)
	return ok && (refused.Status == http.StatusUnauthorized || refused.Status == http.StatusTooManyRequests)
}
