package httpapi

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
)

// A backup has no time limit as a whole. These bound how long the client may take to read one part.
const (
	streamStallMax = time.Minute
	streamStopMax  = time.Second // once the node is stopping: enough to tell the client
)

var errBackupStopped = fmt.Errorf("%w: take the backup again, through another node or once this one is back", model.ErrShuttingDown)

func (a *API) backup(c *call, be *Backends) error {
	ctx, cancel := context.WithCancelCause(c.req.Context())
	defer cancel(nil)
	defer context.AfterFunc(a.stopping, func() { cancel(errBackupStopped) })()
	out := archiveStream{c, http.NewResponseController(c.resp)}
	err := be.Admin.Backup(ctx, c.by(), func(without *[]string) error {
		names := [...]string{"without"}
		var p [len(names)]param
		err := onceEach(c.query, names[:], p[:])
		*without = strings.FieldsFunc(p[0].value, func(r rune) bool { return r == ',' })
		if err == nil && a.stopping.Err() != nil {
			return errBackupStopped
		}
		return err
	}, out)
	if err != nil && c.status != 0 { // too late for an error response: break off, so that no client takes the archive as complete
		_ = out.control.SetWriteDeadline(time.Unix(1, 0))
		return nil
	}
	return err
}

// archiveStream is a response whose header is sent with the first write.
type archiveStream struct {
	c       *call
	control *http.ResponseController
}

// Write implements io.Writer.
func (s archiveStream) Write(b []byte) (int, error) {
	if s.c.status == 0 {
		s.c.status = 200
		s.c.resp.Header().Set("Content-Type", "application/octet-stream")
	}
	if err := s.control.SetWriteDeadline(s.c.api.clock.Now().Add(streamStallMax)); err != nil {
		return 0, err
	}
	hurried := make(chan struct{})
	stop := context.AfterFunc(s.c.api.stopping, func() {
		defer close(hurried)
		_ = s.control.SetWriteDeadline(s.c.api.clock.Now().Add(streamStopMax)) // else the write fails too
	})
	defer func() {
		if !stop() {
			<-hurried // the response must not be used after the handler returns
		}
	}()
	n, err := s.c.resp.Write(b)
	if s.c.sent += n; err != nil {
		return n, err
	}
	return n, s.control.Flush()
}
