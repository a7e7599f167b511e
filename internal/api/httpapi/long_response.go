package httpapi

import (
	"context"
	"net/http"
	"time"
)

// streamStopMax is how long the client of a long response may take to read one part once the node is stopping:
// enough to tell the client.
const streamStopMax = time.Second

// longResponse is a 200 that has no time limit as a whole. Its header is sent with the first write, and every write
// is flushed.
type longResponse struct {
	c           *call
	control     *http.ResponseController
	contentType string
	stallMax    time.Duration // how long the client may take to read one write
}

func (c *call) longResponse(contentType string, stallMax time.Duration) longResponse {
	return longResponse{c, http.NewResponseController(c.resp), contentType, stallMax}
}

// Write implements io.Writer.
func (s longResponse) Write(b []byte) (int, error) {
	if s.c.status == 0 {
		s.c.status = 200
		s.c.resp.Header().Set("Content-Type", s.contentType)
	}
	if err := s.control.SetWriteDeadline(s.c.api.clock.Now().Add(s.stallMax)); err != nil {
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
