package httpapi

import (
	"cmp"
	"strconv"
	"strings"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/base/rawjson"
	"github.com/narad-mq/narad/internal/queue/broker"
	"github.com/narad-mq/narad/internal/service/request"
)

var ackParams = [...]string{"receipt_handle", "extend"}

var errBodyBesideHandle = &refusal{Status: 400, Code: request.CodeInvalid, Text: "invalid argument: a request with receipt_handle in the query takes no body: the route (ack, nack or extend) says what to do, " +
	"and a list of receipt_handles goes in the body without that parameter"}

// ack serves POST /v1/topics/{topic}/ack.
func (a *API) ack(c *call, be *Backends) error { return a.settle(c, be, model.Ack) }

// nack serves POST /v1/topics/{topic}/nack (SET-5).
func (a *API) nack(c *call, be *Backends) error { return a.settle(c, be, model.Nack) }

// extend serves POST /v1/topics/{topic}/extend (SET-5).
func (a *API) extend(c *call, be *Backends) error { return a.settle(c, be, model.Extend) }

// settle applies op to the handle in the query or, without one, to the list in the body. The
// parameter extend can turn an ack into either of the other two.
func (a *API) settle(c *call, be *Backends, op model.SettleOp) error {
	if err := c.caller.MayConsume(c.topic); err != nil {
		return err
	}
	var p [len(ackParams)]param
	if err := onceEach(c.query, ackParams[:], p[:]); err != nil {
		return err
	}
	if op == model.Ack {
		var err error
		if op, err = settleOp(p[1]); err != nil {
			return err
		}
	}
	if !p[0].set {
		return a.ackBatch(c, be, op)
	}
	if p[0].value == "" {
		return errHandleRequired
	}
	if c.req.ContentLength != 0 {
		if words, err := c.strayWords(errBodyBesideHandle); err != nil || len(words) > 0 {
			return cmp.Or[error](err, errBodyBesideHandle)
		}
	}
	h, err := model.ParseHandle(p[0].value)
	if err != nil {
		be.Router.CountRejected(broker.RejectBadHandle)
		return err
	}
	if err := be.Router.Settle(c.req.Context(), c.topic, model.Settlement{Handle: h, Op: op}); err != nil {
		return err
	}
	c.empty(204)
	return nil
}

func settleOp(extend param) (model.SettleOp, error) {
	switch {
	case !extend.set || extend.value == "false":
		return model.Ack, nil
	case extend.value == "true" || extend.value == "1":
		return model.Extend, nil
	case extend.value == "0":
		return model.Nack, nil
	}
	return 0, request.Invalid("extend must be true or 1 to extend, 0 to nack, or false")
}

// ackBatch settles a list of handles in order and answers with one result each:
// exactly what the single form would have answered.
func (a *API) ackBatch(c *call, be *Backends, op model.SettleOp) error {
	body, err := readBody(c.req, ackBodyMax, errBodyTooLarge, nil)
	if err != nil {
		return err
	}
	if len(body) == 0 {
		return errHandleRequired
	}
	list, err := decodeHandles(withoutBOM(body))
	if err != nil {
		return err
	}
	if len(list) == 0 {
		return errHandleRequired
	}
	results := make([]*refusal, len(list))
	handles := make([]model.Handle, 0, len(list))
	places := make([]int, 0, len(list)) // of handles in results
	for i, item := range list {
		if item.err != nil {
			be.Router.CountRejected(broker.RejectBadHandle)
			results[i] = request.Translate(c.route.op, item.err)
			continue
		}
		handles, places = append(handles, item.handle), append(places, i)
	}
	errs, err := be.Router.SettleMany(c.req.Context(), c.topic, model.Settlements(op, handles))
	if err != nil {
		return err
	}
	for j, err := range errs {
		if err != nil {
			results[places[j]] = request.Translate(c.route.op, err)
		}
	}
	buf := a.buffers.get(16 + 96*len(list))
	defer a.buffers.put(buf)
	*buf = appendResults(*buf, results)
	_ = c.send(200, typeJSON, *buf)
	return nil
}

// listedHandle is one entry of a batch: a handle, or why it is none.
type listedHandle struct {
	handle model.Handle
	err    error
}

// decodeHandles reads {"receipt_handles":[...]} one handle at a time and stops
// at the 101st.
func decodeHandles(body []byte) ([]listedHandle, error) {
	s := rawjson.NewScanner(body)
	var list []listedHandle
	elem := func() error {
		if len(list) == model.ScanMessagesMax {
			return errTooManyHandles
		}
		if s.Peek() != '"' {
			return s.Mistyped("receipt_handles", "string")
		}
		text, _, err := s.Text()
		if err != nil {
			return err
		}
		h, err := model.ParseHandle(string(text))
		list = append(list, listedHandle{handle: h, err: err})
		return nil
	}
	err := s.Object("body", func(name []byte) error {
		if string(name) != "receipt_handles" {
			return rawjson.UnknownField(name)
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
	return list, s.End()
}

func appendResults(dst []byte, results []*refusal) []byte {
	dst = append(dst, `{"results":[`...)
	for i, r := range results {
		if i > 0 {
			dst = append(dst, ',')
		}
		if r == nil {
			dst = append(dst, `{"status":204}`...)
			continue
		}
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
