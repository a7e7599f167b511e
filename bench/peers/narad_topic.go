package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
)

// streamWindow is how many unacked messages the stream of one consumer may have.
const streamWindow = 10

// A topic is a queue on Narad.
type topic struct {
	ctx     context.Context
	narad   *narad
	path    string
	control *httpConn
}

type partitionStats struct {
	HighWatermark  int64    `json:"high_watermark"`
	FirstUnsettled int64    `json:"first_unsettled_offset"`
	InSync         []string `json:"in_sync"`
}

func (t *topic) dial(i int) (*httpConn, error) {
	return dialHTTP(t.ctx, t.narad.addrs[i%len(t.narad.addrs)], t.narad.user)
}

func (t *topic) sum(of func(partitionStats) int64) (total int64, err error) {
	var described struct {
		Partitions []partitionStats `json:"partition_stats"`
	}
	err = t.control.getJSON(t.path, &described)
	for _, p := range described.Partitions {
		total += of(p)
	}
	return total, err
}

func (t *topic) consumable() (int64, error) {
	return t.sum(func(p partitionStats) int64 { return p.HighWatermark })
}

func (t *topic) unacked() (int64, error) {
	return t.sum(func(p partitionStats) int64 { return p.HighWatermark - p.FirstUnsettled })
}

func (t *topic) producer(i int) (producer, error) {
	c, err := t.dial(i)
	var batch []byte
	return func(payloads [][]byte) error {
		c.text("POST ", t.path, "/produce")
		body := payloads[0]
		if len(payloads) > 1 {
			c.text("/batch")
			batch = append(batch[:0], `{"messages":[`...)
			for _, payload := range payloads {
				batch = append(append(append(batch, `{"payload":`...), payload...), "},"...)
			}
			batch = append(batch[:len(batch)-1], "]}"...)
			body = batch
		}
		_, err := c.do(body, 202)
		return err
	}, err
}

func (t *topic) consumer(i int, l load) (consumer, error) {
	c, err := t.dial(i)
	if err != nil {
		return nil, err
	}
	consume := fmt.Sprintf("GET %s/consume?wait=%s", t.path, consumeWait)
	switch {
	case l.style == streamed:
		return t.streamConsumer(i, c)
	case l.batch > 1:
		return t.batchConsumer(c, fmt.Sprint(consume, "&max=", l.batch), l.batch), nil
	}
	var handle []byte // of the message that the next consume acks
	return func(deliver func([]byte) error) error {
		c.text(consume)
		if len(handle) > 0 {
			c.text("&ack=")
			c.bytes(handle)
		}
		h, err := c.send(nil)
		if err != nil {
			return err
		}
		body, err := c.finish(h, 200, 204)
		if err == nil && len(handle) > 0 && !h.acked {
			err = errors.New("the response lacks X-Narad-Ack: 204")
		}
		handle = handle[:0]
		if err != nil || h.status == 204 {
			return err
		}
		next, _, err := scanMessage(body, deliver)
		if err != nil {
			return err
		}
		if l.style == ackInConsume {
			handle = append(handle, next...)
			return nil
		}
		return t.ack(c, next)
	}, nil
}

func (t *topic) ack(c *httpConn, handle []byte) error {
	c.text("POST ", t.path, "/ack?receipt_handle=")
	c.bytes(handle)
	_, err := c.do(nil, 204)
	return err
}

func (t *topic) batchConsumer(c *httpConn, consume string, batch int) consumer {
	var acks []byte
	return func(deliver func([]byte) error) error {
		c.text(consume)
		body, err := c.do(nil, 200, 204)
		if err != nil || len(body) == 0 {
			return err
		}
		acks = append(acks[:0], `{"receipt_handles":[`...)
		count := 0
		for ; count < batch && bytes.Contains(body, payloadField); count++ {
			var handle []byte
			if handle, body, err = scanMessage(body, deliver); err != nil {
				return err
			}
			acks = append(append(append(acks, '"'), handle...), `",`...)
		}
		acks = append(acks[:len(acks)-1], "]}"...)
		c.text("POST ", t.path, "/ack")
		if body, err = c.do(acks, 200); err == nil && bytes.Count(body, []byte(`"status":204`)) != count {
			return fmt.Errorf("an ack failed: %.300s", body)
		}
		return err
	}
}

// streamConsumer reads messages from a stream of its own, and acks each on the connection acks.
func (t *topic) streamConsumer(i int, acks *httpConn) (consumer, error) {
	c, err := t.dial(i)
	if err != nil {
		return nil, err
	}
	c.text(fmt.Sprintf("GET %s/consume?stream=true&window=%d", t.path, streamWindow))
	h, err := c.send(nil)
	if err == nil && (h.status != 200 || !h.chunked) {
		_, err = c.finish(h) // no status is acceptable
	}
	if err != nil {
		return nil, fmt.Errorf("open a stream: %w", err)
	}
	return func(deliver func([]byte) error) error {
		more, err := c.readChunk()
		if err != nil {
			return err
		}
		if !more {
			return errors.New("the stream ended")
		}
		complete := bytes.LastIndexByte(c.body, '\n') + 1
		for line := range bytes.Lines(c.body[:complete]) {
			if len(bytes.TrimSpace(line)) == 0 {
				continue
			}
			handle, _, err := scanMessage(line, deliver)
			if err != nil {
				return err
			}
			if err := t.ack(acks, handle); err != nil {
				return err
			}
		}
		c.body = append(c.body[:0], c.body[complete:]...)
		return nil
	}, nil
}

var payloadField, handleField = []byte(`"payload":`), []byte(`"receipt_handle":"`)

// scanMessage delivers the payload of the first message in a response. It returns the message's receipt handle
// and the text after it.
func scanMessage(text []byte, deliver func([]byte) error) (handle, rest []byte, err error) {
	_, payload, _ := bytes.Cut(text, payloadField)
	size := min(payloadSize, len(payload))
	_, rest, _ = bytes.Cut(payload[size:], handleField)
	handle, rest, ok := bytes.Cut(rest, []byte(`"`))
	if !ok {
		return nil, nil, fmt.Errorf("expected a message, got %.300q", text)
	}
	return handle, rest, deliver(payload[:size])
}
