package main

import (
	"context"
	"errors"
	"fmt"
	"io"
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
			"'narad extend', or use --ack to ack each message once it is printed.",
		Example: "  narad consume orders --ack\n  narad consume orders --follow --ack --json",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if f.max < 1 || f.max > 100 {
				return usagef("--max %d: want 1 to 100", f.max)
			}
			cl, err := r.open()
			if err != nil {
				return err
			}
			if f.follow {
				return f.run(cmd.Context(), cl, r, args[0])
			}
			for until := time.Now().Add(f.wait); ; { // the server limits the length of one long poll
				left := max(time.Until(until), 0)
				ds, err := f.receive(cmd.Context(), cl, r, args[0], left)
				if err != nil {
					return fmt.Errorf("consume %q: %w", args[0], err)
				}
				if len(ds) > 0 || left == 0 {
					return f.consumer(cl, r, args[0]).deliver(cmd.Context(), ds)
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
	return c
}

// receive sends one request. It says once for each pause of the topic why nothing arrives.
func (f *consumeFlags) receive(ctx context.Context, cl *client.Client, r *app, topic string, wait time.Duration) ([]client.Delivery, error) {
	var paused bool
	ds, err := cl.Receive(ctx, topic, client.ReceiveOptions{Wait: wait, Max: f.max, Pin: client.Partition(f.partition), Lease: f.lease, Paused: &paused})
	if err != nil {
		return ds, err
	}
	if paused && !f.paused {
		note(r.err, "topic %q is paused; it delivers nothing until 'narad topic resume %[1]s'", topic)
	}
	f.paused = paused
	return ds, nil
}

// run consumes until the context ends, which is not an error. It retries after every transient failure.
func (f *consumeFlags) run(ctx context.Context, cl *client.Client, r *app, topic string) error {
	c := f.consumer(cl, r, topic)
	retry := retrier{notes: r.err, what: fmt.Sprintf("consume %q", topic)}
	for ctx.Err() == nil {
		ds, err := f.receive(ctx, cl, r, topic, followWait)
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
		switch err := c.deliver(ctx, ds); {
		case errors.Is(err, errNotAcked) && (ctx.Err() != nil || transient(err) || errors.Is(err, client.ErrLeaseLost) || topicMissing(err)):
			note(r.err, "%v", errorText(err))
		case err != nil && !errors.Is(err, context.Canceled):
			return err
		}
	}
	fmt.Fprintf(r.err, "%d message(s)\n", c.printed)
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
}

func (f *consumeFlags) consumer(cl *client.Client, r *app, topic string) *consumer {
	format := r.messageFormat(f.raw)
	format.handles = !f.ack
	return &consumer{client: cl, topic: topic, ack: f.ack, out: r.out, format: format}
}

var errNotAcked = errors.New("printed, but not acked, so it may be delivered again")

// deliver prints and acks a batch, even while the command is stopping, because it holds the leases. At the
// first failure it nacks the messages that it has not printed: their leases are as old as the one that may
// just have expired.
func (c *consumer) deliver(running context.Context, ds []client.Delivery) error {
	ctx, cancel := withGrace(running, stopGrace)
	defer cancel()
	for i, d := range ds {
		if err := c.format.print(c.out, d); err != nil {
			c.nackAll(ctx, ds[i:])
			return err
		}
		c.printed++
		if !c.ack {
			continue
		}
		if err := c.ackWithRetry(ctx, d.Handle); err != nil {
			c.nackAll(ctx, ds[i+1:])
			return fmt.Errorf("[p%d @%d] of %q was %w: %w", d.Partition, d.Offset, c.topic, errNotAcked, err)
		}
	}
	return nil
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
