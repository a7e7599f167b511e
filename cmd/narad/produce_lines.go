package main

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"time"
	"unicode/utf8"

	"github.com/narad-mq/narad/client"
	"github.com/narad-mq/narad/internal/base/userfile"
)

// Bounds of producing lines.
const (
	batchMessages = 500                    // lines in one request
	batchBytesMax = 4 << 20                // of one request, until a 413 lowers it
	batchOverhead = 16                     // about what a message adds to a request beyond its payload and key
	batchLinger   = 100 * time.Millisecond // how long a line from a pipe or a terminal waits for more
)

// lineProducer sends the lines of one input in batches, in order.
type lineProducer struct {
	*producer
	name string // of the input

	pending      []client.Message // read and not yet accepted
	numbers      []int            // the line number of each
	pendingBytes int
	batchBytes   int // size limit of a batch of several messages
	lastLine     int // the last line that was accepted

	onlyArray     bool // the input so far is one line, with a JSON array
	warnedNotJSON bool
}

// eachLine produces every non-blank line of in. Its error says how many messages were accepted, and from which
// line on nothing is known to be stored.
func (p *producer) eachLine(ctx context.Context, in io.Reader, name string) error {
	l := &lineProducer{producer: p, name: name, batchBytes: batchBytesMax}
	p.progress.file = fileOf(in)
	var failed error // of a batch that was sent while a read waited
	linger := time.NewTimer(batchLinger)
	defer linger.Stop()
	if pipe, ok := in.(*interruptible); ok {
		pipe.alarm, pipe.onAlarm = linger.C, func() error { failed = l.flush(ctx); return failed }
	}
	lines := userfile.NewLines(in, name, payloadBytesMax)
	for ctx.Err() == nil && lines.Next() {
		if err := l.inspect(lines.Bytes(), lines.Number()); err != nil {
			return err
		}
		if l.add(lines.Bytes(), lines.Number()); len(l.pending) == 1 {
			linger.Reset(batchLinger)
		}
		if len(l.pending) == batchMessages || l.pendingBytes >= batchBytesMax {
			if err := l.flush(ctx); err != nil {
				return err
			}
		}
	}
	switch {
	case failed != nil:
		return failed
	case ctx.Err() != nil:
		return l.stopped(errInterrupted)
	case lines.Err() != nil:
		return l.stopped(lines.Err())
	}
	if err := l.flush(ctx); err != nil {
		return err
	}
	if l.onlyArray {
		p.warn("%s is one line with a JSON array, so it became one message; jq -c '.[]' writes a line for each element", name)
	}
	return p.finish()
}

// inspect rejects input that is one JSON document over several lines, and warns of JSON that
// consumers would not get as JSON.
func (l *lineProducer) inspect(line []byte, number int) error {
	first, start := l.sent+len(l.pending) == 0, bytes.TrimLeft(line, " \t\r")[0]
	l.onlyArray = first && start == '[' && json.Valid(line)
	if start != '[' && start != '{' {
		return nil
	}
	if first && errors.Is(json.NewDecoder(bytes.NewReader(line)).Decode(new(json.RawMessage)), io.ErrUnexpectedEOF) {
		if start == '[' {
			return userfile.Errorf(l.name, number, "this is a JSON array, not one message per line; jq -c '.[]' writes a line for each element")
		}
		return userfile.Errorf(l.name, number, "the JSON object does not end on this line; jq -c . writes one message per line, or leave out --lines for a single message")
	}
	if l.warnedNotJSON || json.Valid(line) && utf8.Valid(line) || start == '[' && !json.Valid(line) { // logs begin with [ too
		return nil
	}
	if mistake, ok := errors.AsType[*userfile.Error](userfile.CheckJSON(l.name, line)); ok {
		l.warnedNotJSON = true
		l.warn("%s:%d: %v; consumers get such lines as text or binary data, not as JSON", l.name, number, mistake.Err)
	}
	return nil
}

func (l *lineProducer) add(line []byte, number int) {
	m := l.message(bytes.Clone(line))
	l.pending, l.numbers = append(l.pending, m), append(l.numbers, number)
	l.pendingBytes += batchShare(m)
}

func batchShare(m client.Message) int {
	n := len(m.Payload) + len(m.Key) + batchOverhead
	for name, value := range m.Headers {
		n += len(name) + len(value) + len(`"":"",`)
	}
	return n
}

// nextBatch returns how many of the pending messages fit into a request, and their size.
func (l *lineProducer) nextBatch() (n, size int) {
	for _, m := range l.pending {
		if n > 0 && size+batchShare(m) > l.batchBytes {
			break
		}
		n, size = n+1, size+batchShare(m)
	}
	return n, size
}

// flush sends all pending messages. After a 413 it continues with batches of half the size.
func (l *lineProducer) flush(ctx context.Context) error {
	for len(l.pending) > 0 {
		n, size := l.nextBatch()
		batch := l.pending[:n]
		var err error
		if n == 1 && l.batchBytes < batchBytesMax { // in a batch, base64 would add a third to its size
			err = l.send(ctx, batch[0])
		} else {
			err = l.sendBatch(ctx, batch)
		}
		switch _, oneMessage := client.RefusedMessage(err, n); {
		case err == nil:
			l.lastLine, l.pendingBytes = l.numbers[n-1], l.pendingBytes-size
			l.pending, l.numbers = l.pending[n:], l.numbers[n:]
		case errors.Is(err, errInterrupted) && !client.Uncertain(err):
			return l.stopped(errInterrupted)
		case tooLarge(err) && oneMessage == nil && (n > 1 || l.batchBytes == batchBytesMax):
			l.batchBytes = size / 2
		default:
			return fmt.Errorf("produce to %q: %d messages accepted; %w", l.topic, l.sent, batchError(err, l.numbers[:n], l.name))
		}
	}
	return nil
}

func tooLarge(err error) bool {
	return errors.Is(err, client.ErrTooLarge) || errors.Is(err, client.ErrBatchFull)
}

// stopped returns the error for a stop that leaves no line's outcome uncertain.
func (l *lineProducer) stopped(cause error) error {
	return fmt.Errorf("produce to %q: %d messages accepted, and none from line %d of %s on: %w", l.topic, l.sent, l.lastLine+1, l.name, cause)
}

// batchError describes a failed batch by its line numbers, counted from 1.
func batchError(err error, lines []int, name string) error {
	outcome := "failed"
	apiErr, _ := errors.AsType[*client.Error](err)
	if i, own := client.RefusedMessage(err, len(lines)); own != nil {
		outcome, err = fmt.Sprintf("was rejected because of line %d", lines[i]), own
	} else if client.Uncertain(err) {
		outcome = "may have been stored"
	} else if tooLarge(err) && cmp.Or(apiErr, &client.Error{}).Code == "" { // the body is a proxy's HTML page
		err = errors.New("413: the line is larger than a proxy in front of the node accepts; raise its limit (client_max_body_size in nginx)")
	}
	return fmt.Errorf("the batch of lines %d to %d of %s %s: %w", lines[0], lines[len(lines)-1], name, outcome, err)
}
