package sqsapi

import (
	"errors"
	"io"
	"net"

	"github.com/narad-mq/narad/internal/api/httpserver"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/service/queue"
	"github.com/narad-mq/narad/internal/service/request"
)

// bodyBytesMax bounds a request body. Escaping makes a message of 1 MiB up to six times as long (SQS-7).
const bodyBytesMax = 8 << 20

// discardBytesMax bounds what is read of a body after its request was rejected.
const discardBytesMax = 4 * bodyBytesMax

var (
	errBodyTooLarge   = &apiError{kind: invalidParameterValue, message: "the request body is larger than 8 MiB; a message or a batch may have 1 MiB"}
	errBodyTimeout    = &apiError{kind: invalidParameterValue, message: "the request body did not arrive within http.read_timeout"}
	errBodyUnreadable = &apiError{kind: invalidParameterValue, message: "the request body could not be read"}
)

// readBody waits for the memory of the body, and reads it. The memory is held until the request ends,
// because messages share it (LIM-16).
func (c *call) readBody() error {
	size := c.req.ContentLength
	switch {
	case size > bodyBytesMax:
		return errBodyTooLarge
	case size == 0:
		return nil
	}
	c.memory, c.reserved = c.be.Queue.BodyMemory(), true
	if size < 0 {
		size = queue.FirstReadBytes
	}
	waited, err := c.memory.Reserve(c.ctx(), size)
	if waited {
		httpserver.RestartReadTimeout(c.resp, c.req, c.api.clock.Now())
	}
	if err != nil {
		return err
	}
	body, err := c.memory.Read(c.req.Body, c.req.ContentLength, bodyBytesMax, errBodyTooLarge)
	c.memory.Done()
	if err != nil {
		return c.bodyError(err)
	}
	c.body = body
	return c.checkCurrent() // the client may have held the body back (AUTH-15)
}

func (c *call) releaseBody() {
	if c.reserved {
		c.memory.Release()
	}
}

// discardBody follows the response to a request whose body was not read. Without it, a client that is
// still sending would see a broken connection instead of the error. The read timeout bounds it, and
// the connection may be evicted meanwhile.
func (c *call) discardBody() {
	if c.body != nil || c.req.ContentLength == 0 || c.req.Header["Expect"] != nil { // such a client has waited for the response
		return
	}
	httpserver.Stranger(c.ctx())
	_, _ = io.CopyN(io.Discard, c.req.Body, discardBytesMax)
}

// bodyError classifies a failed read.
func (c *call) bodyError(err error) error {
	_, refused := errors.AsType[*model.Refusal](err)
	network, _ := errors.AsType[net.Error](err)
	switch {
	case refused, errors.Is(err, errBodyTooLarge), errors.Is(err, model.ErrOverloaded):
		return err
	case network != nil && network.Timeout(): // first, because net/http also cancels the context then
		return errBodyTimeout
	case c.ctx().Err() != nil, errors.Is(err, io.ErrUnexpectedEOF):
		return request.ErrClientGone
	}
	return errBodyUnreadable
}
