package client

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
)

// batch holds the encoded messages of one request of a Producer.
type batch struct {
	body    []byte // batchHead, messages with commas between; the tail comes last
	buf     *[]byte
	items   []item
	encoded int           // bytes of the messages
	overdue bool          // the linger time ended while no request was free
	free    bool          // no request still reads body
	lost    error         // first failure of a message without a callback
	done    chan struct{} // closed once all results are reported
}

// item is one message of a batch: body[from:to] and its callback.
type item struct {
	from, to int
	done     func(error)
}

func pooled(from *sync.Pool) *[]byte {
	if b, ok := from.Get().(*[]byte); ok {
		return b
	}
	return new([]byte)
}

func (p *Producer) newBatch() *batch {
	b := &batch{buf: pooled(&p.large), done: make(chan struct{})}
	b.body = append((*b.buf)[:0], batchHead...)
	return b
}

// recycle returns the body to the pool, unless a request may still read it. A transport can do so after it has
// returned, unless the response shows that the server received the whole body.
func (p *Producer) recycle(b *batch) {
	if b.free {
		*b.buf = b.body
		p.large.Put(b.buf)
	}
	b.body, b.buf = nil, nil
}

func (b *batch) add(encoded []byte, done func(error)) {
	if len(b.items) > 0 {
		b.body = append(b.body, ',')
	}
	from := len(b.body)
	b.body = append(b.body, encoded...)
	b.items = append(b.items, item{from: from, to: len(b.body), done: done})
	b.encoded += len(encoded)
}

func (b *batch) report(it item, err error) {
	switch {
	case it.done != nil:
		it.done(err)
	case b.lost == nil:
		b.lost = err
	}
}

// removedMax is how many messages of one batch the server may reject before the rest are sent one by one.
const removedMax = 8

// send sends b and reports every result. The server rejects a whole batch for one invalid message, so send
// removes that message and resends the rest.
func (p *Producer) send(b *batch) {
	b.body = append(b.body, batchTail...)
	rep, err := p.post(b.body)
	b.free = err == nil && rep.attempts == 1
	rest := b.items
	for removed := 0; len(rest) > 0; removed++ {
		i, own := RefusedMessage(err, len(rest))
		if own == nil {
			break
		}
		b.report(rest[i], own)
		rest = append(slices.Clone(rest[:i]), rest[i+1:]...)
		switch {
		case len(rest) == 0:
			return
		case removed == removedMax:
			p.sendEach(b, rest)
			return
		}
		_, err = p.post(b.bodyOf(rest))
	}
	for _, it := range rest {
		b.report(it, err)
	}
}

// sendEach sends messages as batches of one.
func (p *Producer) sendEach(b *batch, items []item) {
	for _, it := range items {
		_, err := p.post(b.bodyOf([]item{it}))
		if _, own := RefusedMessage(err, 1); own != nil {
			err = own
		}
		b.report(it, err)
	}
}

// bodyOf builds a new request body from some messages of b.
func (b *batch) bodyOf(items []item) []byte {
	out := append(make([]byte, 0, len(b.body)), batchHead...)
	for i, it := range items {
		if i > 0 {
			out = append(out, ',')
		}
		out = append(out, b.body[it.from:it.to]...)
	}
	return append(out, batchTail...)
}

func (p *Producer) post(body []byte) (reply, error) {
	if p.ctx.Err() != nil {
		return reply{}, fmt.Errorf("produce to %s: %w", p.topic, ErrClosed)
	}
	return p.c.do(p.ctx, batchRequest(p.topic, body))
}

// RefusedMessage finds the message that caused the server to reject a batch of n messages. It returns the
// message's index and the error that producing it alone would have returned. The error is nil if err is not
// about a single message (PB-4, PB-5, PB-9).
func RefusedMessage(err error, n int) (int, error) {
	var e *Error
	if !errors.As(err, &e) || e.Status < 400 || e.Status >= 499 {
		return 0, nil
	}
	text, ok := strings.CutPrefix(e.Message, "message ")
	number, text, colon := strings.Cut(text, ": ")
	i, bad := strconv.Atoi(number)
	if !ok || !colon || bad != nil || i < 0 || i >= n || Uncertain(err) {
		return 0, nil
	}
	own := *e
	own.Message = text
	return i, wrap(&own, opProduce, 1, false)
}
