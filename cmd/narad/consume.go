package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"

	"github.com/narad-mq/narad/client"
	"github.com/narad-mq/narad/internal/base/clock"
)

const (
	followWait  = 5 * time.Second  // one long poll of --follow
	ackRetryMax = 10 * time.Second // how long one ack is retried
	stopGrace   = 3 * time.Second  // how long acks and nacks may take after SIGINT or SIGTERM
)

// consumeFlags are the flags of narad consume.
type consumeFlags struct {
	partition int
	max       int
	wait      time.Duration
	lease     time.Duration
	follow    bool
	ack       bool
	raw       bool
	stream    bool
	window    int
	previous  []string // receipt handles to ack with the first request

	paused bool // what the last response said about the topic
}

func consumeCommand(r *app) *cobra.Command {
	var f consumeFlags
	c := &cobra.Command{
		Use: "consume <topic>", Short: "Receive messages and print them",
		Long: "Receive messages and print one per line, with control characters escaped:\n\n" +
			"  [p<partition> @<offset>] key=<key> <time> <payload> <handle>\n\n" +
			"A received message is leased: other consumers do not see it until the topic's visibility timeout\n" +
			"ends, and then it is delivered again. Pass its receipt handle to 'narad ack', 'narad nack' or\n" +
			"'narad extend', or use --ack to ack each message once it is printed. --ack-previous acks earlier\n" +
			"messages and receives the next in one request.\n\n" +
			"With --stream the server sends each message as soon as it is ready, while fewer than --window\n" +
			"messages are unacked.",
		Example: "  narad consume orders --ack\n  narad consume orders --follow --ack --json\n" +
			"  narad consume orders --ack-previous \"$handle\" --wait 10s\n  narad consume orders --stream --window 10",
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := f.check(cmd.Flags().Changed); err != nil {
				return err
			}
			cl, err := r.open()
			if err != nil {
				return err
			}
			if f.stream {
				return f.runStream(cmd.Context(), cl, r, args[0])
			}
			if f.follow {
				return f.run(cmd.Context(), cl, r, args[0])
			}
			var notAcked error
			for until := time.Now().Add(f.wait); ; { // the server limits the length of one long poll
				left := max(time.Until(until), 0)
				ds, acks, err := f.receive(cmd.Context(), cl, r, args[0], f.previous, left)
				for i, err := range acks {
					if err != nil {
						notAcked = errors.Join(notAcked, fmt.Errorf("ack %s: %w", f.previous[i], err))
					}
				}
				f.previous = nil
				if err != nil {
					return errors.Join(notAcked, fmt.Errorf("consume %q: %w", args[0], err))
				}
				if len(ds) > 0 || left == 0 {
					_, err := f.consumer(cl, r, args[0]).deliver(cmd.Context(), ds)
					return errors.Join(notAcked, err)
				}
			}
		},
	}
	partitionVar(c, &f.partition, "consume from this partition only (-1 = any)")
	c.Flags().IntVar(&f.max, "max", 1, "maximum number of messages per request, 1 to 100")
	durationVar(c, &f.wait, "wait", 0, "how long to wait for a message if none is ready")
	leaseVar(c, &f.lease, "how long the messages stay leased")
	c.Flags().BoolVar(&f.follow, "follow", false, "keep consuming until interrupted")
	c.Flags().BoolVar(&f.ack, "ack", false, "ack each message after printing it")
	c.Flags().BoolVar(&f.raw, "raw", false, "print only the payloads, unescaped")
	c.Flags().StringSliceVar(&f.previous, "ack-previous", nil, "receipt handles to ack in the same request, separated by commas")
	c.Flags().BoolVar(&f.stream, "stream", false, "like --follow, over one request that stays open")
	c.Flags().IntVar(&f.window, "window", client.DefaultWindow, "with --stream: maximum number of unacked messages, 1 to 1000")
	return c
}

// check rejects values and combinations of flags that make no sense. given reports whether a flag was set.
func (f *consumeFlags) check(given func(flag string) bool) error {
	switch {
	case f.max < 1 || f.max > client.ReceiveMax:
		return usagef("--max %d: want 1 to %d", f.max, client.ReceiveMax)
	case f.window < 1 || f.window > client.WindowMax:
		return usagef("--window %d: want 1 to %d", f.window, client.WindowMax)
	case given("window") && !f.stream:
		return usagef("--window needs --stream")
	case f.stream && (given("max") || given("wait")):
		return usagef("--stream takes --window instead of --max, and waits until it is interrupted")
	case len(f.previous) > client.ReceiveMax:
		return usagef("--ack-previous has %d handles: want at most %d", len(f.previous), client.ReceiveMax)
	case len(f.previous) > 0 && (f.follow || f.stream):
		return usagef("--ack-previous is for a single consume; use --ack with --follow and --stream")
	}
	return nil
}

// receive acks the handles, if any, and receives messages.
func (f *consumeFlags) receive(ctx context.Context, cl *client.Client, r *app, topic string, handles []string, wait time.Duration) (ds []client.Delivery, acks []error, err error) {
	var paused bool
	ds, acks, err = cl.AckAndReceive(ctx, topic, handles, client.ReceiveOptions{Wait: wait, Max: f.max, Pin: client.Partition(f.partition), Lease: f.lease, Paused: &paused})
	if err != nil {
		return ds, acks, err
	}
	f.notePause(r.err, topic, paused)
	return ds, acks, nil
}

// notePause records whether the topic is paused, and says so once for each pause.
func (f *consumeFlags) notePause(notes io.Writer, topic string, paused bool) {
	if paused && !f.paused {
		note(notes, "topic %q is paused; it delivers nothing until 'narad topic resume %[1]s'", topic)
	}
	f.paused = paused
}

// watchPause notes the pauses of a topic until ctx ends, because a stream does not report them. It asks every
// followWait, unless a message has set arrived since the last time.
func (f *consumeFlags) watchPause(ctx context.Context, cl *client.Client, r *app, topic string, arrived *atomic.Bool) {
	for more := true; more; more = pause(ctx, followWait) {
		if arrived.Swap(false) {
			f.paused = false
		} else if t, err := cl.DescribeTopic(ctx, topic); err == nil { // the stream reports failures
			f.notePause(r.err, topic, t.Paused)
		}
	}
}

// run consumes until the context ends, which is not an error. It retries after every transient failure.
func (f *consumeFlags) run(ctx context.Context, cl *client.Client, r *app, topic string) error {
	c := f.consumer(cl, r, topic)
	retry := retrier{notes: r.err, what: fmt.Sprintf("consume %q", topic)}
	c.next = func(ctx context.Context, handle string) ([]client.Delivery, error) {
		ds, acks, err := f.receive(ctx, cl, r, topic, []string{handle}, 0)
		if err != nil && !errors.As(err, new(*client.Error)) && !errors.As(err, new(*client.ConnError)) {
			note(r.err, "%v", errorText(err)) // a message that cannot be decoded; the next poll reports the others
		}
		return ds, acks[0]
	}
	for ctx.Err() == nil {
		ds, _, err := f.receive(ctx, cl, r, topic, nil, followWait)
		if err != nil && len(ds) == 0 {
			if err := retry.failed(ctx, err); err != nil {
				return err
			}
			continue
		}
		retry.succeeded()
		if err != nil {
			note(r.err, "%v", errorText(err))
		}
		for len(ds) > 0 {
			ds, err = c.deliver(ctx, ds)
			if err := survive(ctx, r.err, err); err != nil {
				c.nackAll(ctx, ds)
				return err
			}
		}
	}
	fmt.Fprintf(r.err, "%d message(s)\n", c.printed)
	return nil
}

// runStream is run over a stream.
func (f *consumeFlags) runStream(ctx context.Context, cl *client.Client, r *app, topic string) error {
	c := f.consumer(cl, r, topic)
	retry := retrier{notes: r.err, what: fmt.Sprintf("consume %q", topic)}
	var arrived atomic.Bool
	var watcher sync.WaitGroup
	watching, stopWatching := context.WithCancel(ctx)
	defer watcher.Wait()
	defer stopWatching()
	o := client.StreamOptions{Window: f.window, Pin: client.Partition(f.partition), Lease: f.lease, Connected: func() {
		if !retry.worked {
			watcher.Go(func() { f.watchPause(watching, cl, r, topic, &arrived) })
		}
		retry.succeeded()
	}}
	for ctx.Err() == nil {
		for d, err := range cl.Stream(ctx, topic, o) {
			switch {
			case err == nil:
				arrived.Store(true)
				_, err = c.deliver(ctx, []client.Delivery{d})
				err = survive(ctx, r.err, err)
			case d.Topic != "": // only this message is affected
				note(r.err, "%v", errorText(err))
				continue
			default:
				err = retry.failed(ctx, err)
			}
			if err != nil {
				return err
			}
		}
	}
	fmt.Fprintf(r.err, "%d message(s)\n", c.printed)
	return nil
}

// survive returns an error of deliver if it must end a command that runs until it is interrupted.
func survive(ctx context.Context, notes io.Writer, err error) error {
	switch {
	case errors.Is(err, errNotAcked) && (ctx.Err() != nil || transient(err) || errors.Is(err, client.ErrLeaseLost) || topicMissing(err)):
		note(notes, "%v", errorText(err))
	case !errors.Is(err, context.Canceled):
		return err
	}
	return nil
}

// consumer prints leased messages, and acks each one after it was written out.
type consumer struct {
	client  *client.Client
	topic   string
	ack     bool
	out     io.Writer
	format  messageFormat
	printed int

	// next, if not nil, acks the last message of a batch and receives the next batch in one request. Its
	// error is that of the ack.
	next func(ctx context.Context, handle string) ([]client.Delivery, error)
}

func (f *consumeFlags) consumer(cl *client.Client, r *app, topic string) *consumer {
	format := r.messageFormat(f.raw)
	format.handles = !f.ack
	return &consumer{client: cl, topic: topic, ack: f.ack, out: r.out, format: format}
}

var errNotAcked = errors.New("printed, but not acked, so it may be delivered again")

// deliver prints and acks a batch, even while the command is stopping, because it holds the leases. At the
// first failure it nacks the messages that it has not printed: their leases are as old as the one that may
// just have expired. It returns the messages that came with the last ack, even if that ack failed.
func (c *consumer) deliver(running context.Context, ds []client.Delivery) (next []client.Delivery, err error) {
	ctx, cancel := withGrace(running, stopGrace)
	defer cancel()
	for i, d := range ds {
		if err := c.format.print(c.out, d); err != nil {
			c.nackAll(ctx, ds[i:])
			return nil, err
		}
		c.printed++
		if !c.ack {
			continue
		}
		if c.next == nil || i < len(ds)-1 || running.Err() != nil {
			err = c.ackWithRetry(ctx, d.Handle)
		} else if next, err = c.next(ctx, d.Handle); client.Retryable(err) {
			err = c.ackWithRetry(ctx, d.Handle)
		}
		if err != nil {
			c.nackAll(ctx, ds[i+1:])
			return next, fmt.Errorf("[p%d @%d] of %q was %w: %w", d.Partition, d.Offset, c.topic, errNotAcked, err)
		}
	}
	return next, nil
}

// ackWithRetry retries an ack for up to ackRetryMax while the cluster is unavailable or throttling.
func (c *consumer) ackWithRetry(ctx context.Context, handle string) error {
	until := time.Now().Add(ackRetryMax)
	var backoff clock.Backoff
	for {
		err := c.client.Ack(ctx, c.topic, handle)
		delay := backoff.Next(retryDelayFirst, retryDelayMax)
		if !client.Retryable(err) || time.Until(until) < delay || !pause(ctx, delay) {
			return err
		}
	}
}

// nackAll nacks messages. If that fails, they are redelivered when their leases expire.
func (c *consumer) nackAll(ctx context.Context, ds []client.Delivery) {
	var handles []string
	for _, d := range ds {
		handles = append(handles, d.Handle)
	}
	if len(handles) > 0 {
		_, _ = c.client.NackBatch(ctx, c.topic, handles)
	}
}
