package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"time"

	"github.com/narad-mq/narad/client"
)

// Timeouts and intervals of narad produce.
const (
	busyWaitMax    = 5 * time.Minute // for one request that nodes keep rejecting with "retry later"
	interruptGrace = 3 * time.Second // for the response to a request that is in flight at SIGINT or SIGTERM

	progressEvery    = 500 * time.Millisecond // on a terminal
	progressLogEvery = 10 * time.Second       // elsewhere
)

// errInterrupted differs from context.Canceled, for which the command would exit without a message.
var errInterrupted = errors.New("interrupted")

// producer sends the messages of one narad produce, and counts those that are accepted.
type producer struct {
	*produceFlags
	r        *app
	client   *client.Client
	topic    string
	retryFor time.Duration // see request
	sent     int
	progress produceProgress
}

// send produces a message, and with --committed prints its partition and offset.
func (p *producer) send(ctx context.Context, m client.Message) error {
	return p.request(ctx, 1, func(ctx context.Context) ([]client.Place, error) {
		if !p.committed {
			return nil, p.client.Produce(ctx, p.topic, m)
		}
		at, err := p.client.ProduceCommitted(ctx, p.topic, m)
		return []client.Place{at}, err
	})
}

// sendBatch is send for several messages.
func (p *producer) sendBatch(ctx context.Context, ms []client.Message) error {
	return p.request(ctx, len(ms), func(ctx context.Context) ([]client.Place, error) {
		if !p.committed {
			return nil, p.client.ProduceBatch(ctx, p.topic, ms)
		}
		return p.client.ProduceBatchCommitted(ctx, p.topic, ms)
	})
}

// request makes a call that produces n messages. It retries for up to p.retryFor while nodes store nothing and
// ask for a retry. When ctx ends, a call in flight gets interruptGrace to finish, so that the count of
// accepted messages is exact.
func (p *producer) request(ctx context.Context, n int, call func(context.Context) ([]client.Place, error)) error {
	graceful, cancel := withGrace(ctx, interruptGrace)
	defer cancel()
	for giveUp := time.Now().Add(p.retryFor); ctx.Err() == nil; {
		places, err := call(graceful)
		if err == nil {
			p.sent += n
			if p.lines || p.count > 1 {
				p.progress.update(p.sent, time.Now())
			}
			return printPlaces(p.r, places)
		}
		if ctx.Err() != nil {
			return interruptedError{err}
		}
		wait, busy := retryLater(err)
		if !busy || wait > time.Until(giveUp) {
			return err
		}
		p.warn("%d messages accepted; retrying in %v: %s", p.sent, wait, printable(errorText(err), true))
		pause(ctx, wait)
	}
	return errInterrupted
}

// interruptedError is errInterrupted for a call that was in flight. client.Uncertain sees the error of that
// call, but errors.Is does not see its context.Canceled.
type interruptedError struct{ call error }

func (interruptedError) Error() string        { return errInterrupted.Error() }
func (interruptedError) Is(target error) bool { return target == errInterrupted }
func (e interruptedError) As(target any) bool { return errors.As(e.call, target) }

// retryLater reports whether err says that nothing was stored and that a retry may succeed, and
// how long to wait for it.
func retryLater(err error) (time.Duration, bool) {
	e, ok := errors.AsType[*client.Error](err)
	if !ok || client.Uncertain(err) {
		return 0, false
	}
	return max(e.RetryAfter, time.Second), e.Status == http.StatusTooManyRequests || e.Status == http.StatusServiceUnavailable && e.RetryAfter > 0
}

func printPlaces(r *app, places []client.Place) error {
	if len(places) == 0 {
		return nil
	}
	var b []byte
	for _, at := range places {
		if r.json {
			b = fmt.Appendf(b, "{\"partition\":%d,\"offset\":%d}\n", at.Partition, at.Offset)
		} else {
			b = fmt.Appendf(b, "[p%d @%d]\n", at.Partition, at.Offset)
		}
	}
	_, err := r.out.Write(b)
	return err
}

func (p *producer) warn(format string, args ...any) {
	p.progress.clear()
	fmt.Fprintf(p.r.err, "warning: "+format+"\n", args...)
}

// finish prints the result of producing several messages.
func (p *producer) finish() error {
	p.progress.clear()
	took := time.Since(p.progress.start)
	fmt.Fprintf(p.r.err, "accepted %d messages in %v (%.0f msg/s)\n", p.sent, took.Round(time.Millisecond), float64(p.sent)/took.Seconds())
	return p.printAccepted()
}

// printAccepted prints the --json result of a produce without --committed.
func (p *producer) printAccepted() error {
	if !p.r.json || p.committed {
		return nil
	}
	_, err := fmt.Fprintf(p.r.out, "{\"accepted\":%d}\n", p.sent)
	return err
}

// produceProgress shows the progress of a long produce: on a terminal in one line that is redrawn, and
// otherwise in an occasional new line.
type produceProgress struct {
	w            io.Writer
	terminal     bool
	file         *os.File // the input; for a regular file, the percentage read is shown
	start, shown time.Time
	width        int // of the line that is on the terminal
}

func (p *produceProgress) update(accepted int, now time.Time) {
	if since := now.Sub(p.shown); since < progressEvery || !p.terminal && since < progressLogEvery {
		return
	}
	p.shown = now
	text := fmt.Sprintf("%d messages so far (%.0f msg/s)", accepted, float64(accepted)/now.Sub(p.start).Seconds())
	if info, err := p.file.Stat(); err == nil && info.Mode().IsRegular() && info.Size() > 0 {
		if at, err := p.file.Seek(0, io.SeekCurrent); err == nil {
			text += fmt.Sprintf(", %d%% of the input", 100*at/info.Size())
		}
	}
	if !p.terminal {
		fmt.Fprintln(p.w, text)
		return
	}
	p.width = max(p.width, len(text))
	fmt.Fprintf(p.w, "\r%-*s", p.width, text)
}

// clear removes the line from the terminal, before other text is written.
func (p *produceProgress) clear() {
	if p.width > 0 {
		fmt.Fprintf(p.w, "\r%*s\r", p.width, "")
		p.width = 0
	}
}
