package httpapi

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"strings"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
)

// streamStallMax is how long a client may take over one part of an answer that has no time limit as a whole.
const streamStallMax = time.Minute

// streamStopMax is the same once the node stops: enough to be told so.
const streamStopMax = time.Second

var errBackupStopped = fmt.Errorf("%w: take the backup again, through another node or once this one is back", model.ErrShuttingDown)

// backup serves POST /v1/cluster/backup (BK-1).
func (a *API) backup(c *call, be *Backends) error {
	const event = "cluster.backup"
	if err := c.caller.MayAdminister(); err != nil {
		return a.audited(c, event, "", 0, err)
	}
	names := [...]string{"without"}
	var without [len(names)]param
	if err := onceEach(c.query, names[:], without[:]); err != nil {
		return err
	}
	if a.stopping.Err() != nil {
		return errBackupStopped
	}
	ctx, cancel := context.WithCancelCause(c.req.Context())
	defer cancel(nil)
	defer context.AfterFunc(a.stopping, func() { cancel(errBackupStopped) })()
	out := archiveStream{a, c, be, http.NewResponseController(c.resp)}
	digest, err := be.Nodes.Backup(ctx, out, strings.FieldsFunc(without[0].value, func(r rune) bool { return r == ',' }))
	err = a.audited(c, event, "", 200, err, slog.Int("bytes", c.sent), slog.String("digest", digest))
	if err != nil && c.status != 0 { // too late for a refusal: the answer gets no end, so that no client takes it for whole
		_ = out.control.SetWriteDeadline(time.Unix(1, 0))
		return nil
	}
	return err
}

// archiveStream is an answer that begins with its first byte. Its client decides how long it
// takes, so each part needs the right anew.
type archiveStream struct {
	a       *API
	c       *call
	be      *Backends
	control *http.ResponseController
}

// Write implements io.Writer.
func (s archiveStream) Write(b []byte) (int, error) {
	caller, err := s.c.Reauthenticate()
	if err := cmp.Or(err, caller.MayAdminister()); err != nil {
		return 0, err
	}
	if s.c.status == 0 {
		s.c.status = 200
		s.c.resp.Header().Set("Content-Type", "application/octet-stream")
		s.a.audit(s.c, "cluster.backup.begin", "", 200, nil)
	}
	if err := s.control.SetWriteDeadline(s.a.clock.Now().Add(streamStallMax)); err != nil {
		return 0, err
	}
	hurried := make(chan struct{})
	stop := context.AfterFunc(s.a.stopping, func() {
		defer close(hurried)
		_ = s.control.SetWriteDeadline(s.a.clock.Now().Add(streamStopMax)) // else the write fails too
	})
	defer func() {
		if !stop() {
			<-hurried // the answer is not to be touched after its handler
		}
	}()
	n, err := s.c.resp.Write(b)
	if s.c.sent += n; err != nil {
		return n, err
	}
	return n, s.control.Flush()
}
