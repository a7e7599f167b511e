package httpapi

import (
	"cmp"
	"strconv"
	"strings"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/base/rawjson"
	"github.com/narad-mq/narad/internal/service/queue"
	"github.com/narad-mq/narad/internal/service/request"
)

var errBodyWithHandle = &apiError{Status: 400, Code: request.CodeInvalid, Text: "invalid argument: a request with receipt_handle in the query takes no body: the route (ack, nack or extend) says what to do, " +
	"and a list of receipt_handles goes in the body without that parameter"}

// ack serves POST /v1/topics/{topic}/ack.
func (a *API) ack(c *call, be *Backends) error { return a.settle(c, be, model.Ack) }

// nack serves POST /v1/topics/{topic}/nack (SET-5).
func (a *API) nack(c *call, be *Backends) error { return a.settle(c, be, model.Nack) }

// extend serves POST /v1/topics/{topic}/extend (SET-5).
func (a *API) extend(c *call, be *Backends) error { return a.settle(c, be, model.Extend) }

// settle applies op to the handle in the query or, without one, to the list in the body.
func (a *API) settle(c *call, be *Backends, op model.SettleOp) error {
	settler, err := be.Queue.AdmitSettle(c.by(), c.topic)
	if err != nil {
		return err
	}
	var p settleQuery
	if err := onceEach(c.query, settleParams[:], p[:]); err != nil {
		return err
	}
	s, err := p.settlement(op)
	if err != nil {
		return err
	}
	if op == model.Ack && s.Op != model.Nack && p[paramReason].set {
		c.ignoreReason()
	}
	if !p[paramHandle].set {
		return a.settleBatch(c, settler, s)
	}
	if p[paramHandle].value == "" {
		return queue.ErrNoHandle
	}
	if c.req.ContentLength != 0 {
		if words, err := c.strayWords(errBodyWithHandle); err != nil || len(words) > 0 {
			return cmp.Or[error](err, errBodyWithHandle)
		}
	}
	s.Handle, _ = model.ParseHandle(p[paramHandle].value) // the service rejects the zero handle
	if err := settler.One(c.req.Context(), s); err != nil {
		return err
	}
	if settler.ReasonDropped {
		c.ignoreReason()
	}
	c.empty(204)
	return nil
}

// settleBatch applies s to each handle in the body, and responds with one result each (AB-1, AB-2).
func (a *API) settleBatch(c *call, settler queue.Settler, s model.Settlement) error {
	body, err := readBody(c.req, ackBodyMax, errBodyTooLarge, nil)
	if err != nil {
		return err
	}
	if len(body) == 0 {
		return queue.ErrNoHandle
	}
	list, err := decodeHandles(withoutBOM(body), s)
	if err != nil {
		return err
	}
	errs, err := settler.Many(c.req.Context(), list)
	if err != nil {
		return err
	}
	if settler.ReasonDropped {
		c.ignoreReason()
	}
	buf := a.buffers.get(16 + 96*len(list))
	defer a.buffers.put(buf)
	*buf = appendResults(*buf, c.route.op, errs)
	_ = c.send(200, typeJSON, *buf)
	return nil
}

// decodeHandles reads {"receipt_handles":[...]} into a copy of each for every handle, with the body's
// other fields applied, and stops at the 101st. A malformed handle becomes the zero handle.
func decodeHandles(body []byte, each model.Settlement) ([]model.Settlement, error) {
	s := rawjson.NewScanner(body)
	var list []model.Settlement
	elem := func() error {
		if len(list) == model.ScanMessagesMax {
			return queue.ErrTooManyHandles
		}
		if s.Peek() != '"' {
			return s.Mistyped("receipt_handles", "string")
		}
		text, _, err := s.Text()
		if err != nil {
			return err
		}
		handle, _ := model.ParseHandle(string(text))
		list = append(list, model.Settlement{Handle: handle})
		return nil
	}
	err := s.Object("body", func(name []byte) error {
		if string(name) != "receipt_handles" {
			return decodeSettleField(s, string(name), &each)
		}
		if null, err := s.Null(); null {
			return err
		}
		if list != nil {
			return request.InvalidJSON(`json: field "receipt_handles" appears twice`)
		}
		return s.Array("receipt_handles", elem)
	})
	if err != nil {
		return nil, err
	}
	for i := range list {
		each.Handle = list[i].Handle
		list[i] = each
	}
	return list, s.End()
}

func appendResults(dst []byte, op string, errs []error) []byte {
	dst = append(dst, `{"results":[`...)
	for i, err := range errs {
		if i > 0 {
			dst = append(dst, ',')
		}
		if err == nil {
			dst = append(dst, `{"status":204}`...)
			continue
		}
		r := request.Translate(op, err)
		dst = append(dst, `{"status":`...)
		dst = strconv.AppendInt(dst, int64(r.Status), 10)
		dst = append(dst, `,"error":`...)
		dst = rawjson.AppendString(dst, strings.ToValidUTF8(r.Text, "\ufffd"))
		dst = append(dst, `,"code":`...)
		dst = rawjson.AppendString(dst, r.Code)
		dst = append(dst, '}')
	}
	return append(dst, "]}\n"...)
}
