package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/narad-mq/narad/client"
	"github.com/narad-mq/narad/internal/base/userfile"
)

// payloadBytesMax is the server's limit for one message.
const payloadBytesMax = 1 << 20

// produceFlags are the flags of narad produce.
type produceFlags struct {
	key       string
	partition int
	file      string
	lines     bool
	count     int
	rate      float64
	committed bool

	schedule       scheduleFlags
	idempotencyKey string
	ttl            time.Duration
	headerFlags    []string
	headers        map[string]string // from headerFlags
}

func produceCommand(r *app) *cobra.Command {
	var f produceFlags
	c := &cobra.Command{
		Use: "produce <topic> [message]", Aliases: []string{"pub"}, Short: "Send messages to a topic",
		Long: "Send one message, byte for byte, from the argument, a file (--file) or standard input.\n\n" +
			"With --lines, each line of the input is a message. The input may be UTF-8 or UTF-16, with any line\n" +
			"ending. Lines are sent in batches, when a batch is full or has waited 100 ms, and one invalid line\n" +
			"fails its whole batch. Batches shrink after a 413 response, and are retried for up to 5 minutes\n" +
			"while the node is overloaded.",
		Example: "  narad produce orders '{\"id\":1}' --key customer-7\n" +
			"  narad produce orders --file order.json\n" +
			"  narad produce orders --lines --file orders.ndjson",
		Args: cobra.RangeArgs(1, 2),
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 2 && (f.file != "" || f.lines) {
				return usagef("give the message as an argument, or --file or --lines, not both")
			}
			if f.count < 1 || f.rate < 0 || f.lines && f.count > 1 {
				return usagef("--count must be at least 1, --rate at least 0, and neither can be used with --lines")
			}
			if f.idempotencyKey != "" && (f.lines || f.count > 1) {
				return usagef("--idempotency-key identifies one message: it cannot be used with --lines or --count")
			}
			var err error
			if f.headers, err = parseHeaders(f.headerFlags); err != nil {
				return err
			}
			if err := f.schedule.parse(cmd); err != nil {
				return err
			}
			cl, err := r.open()
			if err != nil {
				return err
			}
			now := time.Now()
			p := &producer{produceFlags: &f, r: r, client: cl, topic: args[0]}
			p.progress = produceProgress{w: r.err, terminal: interactive(r.err), start: now, shown: now}
			defer p.progress.clear()
			if f.lines || f.count > 1 {
				p.retryFor = busyWaitMax
			}
			if len(args) == 2 {
				return p.repeat(cmd.Context(), []byte(args[1]))
			}
			return p.fromInput(cmd.Context())
		},
	}
	c.Flags().StringVarP(&f.key, "key", "k", "", "message key; messages with the same key go to the same partition")
	c.Flags().StringVar(&f.idempotencyKey, "idempotency-key", "", "deduplication id: if the same message is sent with it again within the topic's dedup window, it is stored only once")
	c.Flags().StringArrayVarP(&f.headerFlags, "header", "H", nil, "a header of each message, as name=value; may be repeated")
	durationVar(c, &f.ttl, "ttl", 0, "time to live: after it the message is dead-lettered or dropped instead of delivered (0 = no limit)")
	f.schedule.bind(c)
	partitionVar(c, &f.partition, "send to this partition (-1 = by key, or round-robin without a key)")
	c.Flags().StringVarP(&f.file, "file", "f", "", "read from this file instead of standard input")
	c.Flags().BoolVar(&f.lines, "lines", false, "send each line as a message; blank lines are skipped")
	c.Flags().IntVar(&f.count, "count", 1, "send the message this many times")
	c.Flags().Float64Var(&f.rate, "rate", 0, "with --count: messages per second (0 = as fast as possible)")
	c.Flags().BoolVar(&f.committed, "committed", false, "wait until the messages are visible to consumers, and print the partition and offset of each")
	return c
}

func (f *produceFlags) message(body []byte) client.Message {
	return client.Message{
		Key: []byte(f.key), Payload: body, Pin: client.Partition(f.partition), IdempotencyKey: f.idempotencyKey, Headers: f.headers,
		TTL: f.ttl, Delay: f.schedule.delay, DeliverAt: f.schedule.deliverAt,
	}
}

// fromInput produces the content of --file or standard input.
func (p *producer) fromInput(ctx context.Context) error {
	in, name := p.r.in, userfile.Stdin
	if p.file != "" {
		file, err := userfile.Open(p.file)
		if err != nil {
			return err
		}
		defer file.Close()
		in, name = untilInterrupted(ctx, file), p.file
	} else {
		p.r.prompt("reading from the terminal; end with Ctrl-D\n")
	}
	if p.lines {
		return p.eachLine(ctx, in, name)
	}
	body, err := userfile.Bytes(in, name, payloadBytesMax)
	if errors.Is(err, userfile.ErrTooLarge) {
		return fmt.Errorf("%s is larger than the message size limit (%d bytes); --lines sends each line as a message", name, payloadBytesMax)
	}
	if err != nil {
		return err
	}
	if userfile.HasByteOrderMark(body) {
		p.warn("%s begins with a byte order mark and is sent unchanged; if it is text or JSON, save it as UTF-8 without one", name)
	}
	return p.repeat(ctx, body)
}

// repeat produces one message --count times.
func (p *producer) repeat(ctx context.Context, body []byte) error {
	start := time.Now()
	p.progress.start, p.progress.shown = start, start
	for n := range p.count {
		if p.rate > 0 && n > 0 && !pause(ctx, time.Until(start.Add(time.Duration(float64(n)/p.rate*float64(time.Second))))) {
			return fmt.Errorf("interrupted after %d messages", n)
		}
		if err := p.send(ctx, p.message(body)); err != nil {
			if errors.Is(err, errInterrupted) && client.Uncertain(err) {
				err = fmt.Errorf("%w; one more may have been stored", err)
			}
			return fmt.Errorf("produce to %q after %d messages: %w", p.topic, n, err)
		}
	}
	if p.count > 1 {
		return p.finish()
	}
	fmt.Fprintf(p.r.err, "accepted (%d bytes)\n", len(body))
	return p.printAccepted()
}
