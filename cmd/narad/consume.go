package main

import (
	"bytes"
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/narad-mq/narad/client"
)

// Pace of the commands that keep going.
const (
	followWait      = 5 * time.Second       // one long poll of --follow
	retryDelayFirst = 50 * time.Millisecond // after a failed request, doubling
	retryDelayMax   = 5 * time.Second       // longest pause between tries
)

// consumeFlags are the flags of narad consume.
type consumeFlags struct {
	partition int
	max       int
	wait      time.Duration
	follow    bool
	ack       bool
	raw       bool
	dated     bool // times are printed with their dates
}

func consumeCommand(r *remote) *cobra.Command {
	var f consumeFlags
	c := &cobra.Command{
		Use: "consume <topic>", Short: "Lease messages and print them",
		Long: "Lease messages and print them, one a line: [p<partition> @<offset>] key=<key> <time> <payload> <handle>.\n" +
			"Without --ack a message comes back when its lease ends; settle it with 'narad ack <topic> <handle>'.\n" +
			"With --ack each message is acked once it was printed.",
		Example: "  narad consume orders --ack\n  narad consume orders --follow --ack --json",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if f.max < 1 || f.max > 100 {
				return usageError{fmt.Errorf("--max %d: want 1 to 100", f.max)}
			}
			cl, err := r.open()
			if err != nil {
				return err
			}
			if f.follow {
				return f.run(cmd.Context(), cl, r, args[0])
			}
			for until := time.Now().Add(f.wait); ; { // a server waits for some seconds at most
				left := max(time.Until(until), 0)
				ds, err := cl.Receive(cmd.Context(), args[0], client.ReceiveOptions{Wait: left, Max: f.max, Pin: client.Partition(f.partition)})
				if err != nil {
					return fmt.Errorf("consume %q: %w", args[0], err)
				}
				if len(ds) > 0 || left == 0 {
					return f.handle(cmd.Context(), cl, r, args[0], ds)
				}
			}
		},
	}
	partitionVar(c, &f.partition, "take from this partition only (-1 = any)")
	c.Flags().IntVar(&f.max, "max", 1, "messages to take at once, 1 to 100")
	durationVar(c, &f.wait, "wait", 0, "wait this long for a message when there is none")
	c.Flags().BoolVar(&f.follow, "follow", false, "keep consuming until interrupted")
	c.Flags().BoolVar(&f.ack, "ack", false, "ack each message after printing it")
	c.Flags().BoolVar(&f.raw, "raw", false, "print payloads alone")
	return c
}

// run consumes until the context ends; failures that may pass are retried with a
// growing pause. Ctrl-C after any number of messages is a normal end.
func (f *consumeFlags) run(ctx context.Context, cl *client.Client, r *remote, topic string) error {
	delay := retryDelayFirst
	for total := 0; ; {
		ds, err := cl.Receive(ctx, topic, client.ReceiveOptions{Wait: followWait, Max: f.max, Pin: client.Partition(f.partition)})
		switch {
		case ctx.Err() != nil:
			fmt.Fprintf(r.err, "%d message(s)\n", total)
			return nil
		case err != nil && !client.Retryable(err):
			return fmt.Errorf("consume %q: %w", topic, err)
		case err != nil:
			fmt.Fprintf(r.err, "narad: consume %q: %v; trying again\n", topic, errorText(err))
			if !pause(ctx, delay) {
				return nil
			}
			delay = min(2*delay, retryDelayMax)
			continue
		}
		delay = retryDelayFirst
		// What was taken is printed and acked even while stopping: its lease is ours.
		if err := f.handle(context.WithoutCancel(ctx), cl, r, topic, ds); err != nil {
			return err
		}
		total += len(ds)
	}
}

func (f *consumeFlags) handle(ctx context.Context, cl *client.Client, r *remote, topic string, ds []client.Delivery) error {
	for _, d := range ds {
		if err := f.print(r, d); err != nil {
			return err
		}
		if !f.ack {
			continue
		}
		if err := cl.Ack(ctx, topic, d.Handle); err != nil {
			return fmt.Errorf("ack %s of %q: %w", d.Handle, topic, err)
		}
	}
	return nil
}

func (f *consumeFlags) print(r *remote, d client.Delivery) error {
	w := r.out
	var err error
	switch {
	case r.json:
		e := json.NewEncoder(w)
		e.SetEscapeHTML(false) // it would rewrite payloads
		err = e.Encode(jsonMessage(d))
	case f.raw:
		_, err = w.Write(append(bytes.Clone(d.Payload), '\n'))
	default:
		line := messageLine(d, f.dated, interactive(w))
		if !f.ack && d.Handle != "" {
			line += " " + d.Handle
		}
		_, err = fmt.Fprintln(w, line)
	}
	return err
}

// pause waits d; false means the context ended first.
func pause(ctx context.Context, d time.Duration) bool {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return true
	case <-ctx.Done():
		return false
	}
}

func replayCommand(r *remote) *cobra.Command {
	var partition int
	var since string
	var o client.ReplayOptions
	out := consumeFlags{dated: true}
	c := &cobra.Command{
		Use: "replay <topic>", Short: "Read stored messages again, without leases",
		Long: "Read stored messages again, one partition after the other, without leases. Consumers notice nothing.",
		Example: "  narad replay orders --since 24h\n  narad replay orders --since 2026-01-31 --json\n" +
			"  narad replay orders --partition 0 --from 100 --to 200",
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			given := cmd.Flags().Changed
			switch {
			case partition < 0 && (given("from") || given("to")):
				return usageError{errors.New("--from and --to are offsets of one partition: say which with --partition")}
			case o.From < 0 || given("to") && o.To <= o.From:
				return usageError{fmt.Errorf("--from %d --to %d: want 0 <= from < to", o.From, o.To)}
			case since != "":
				if o.Since, err = parseSince("since", since, time.Now()); err != nil {
					return err
				}
			}
			o.Pin = client.Partition(partition)
			cl, err := r.open()
			if err != nil {
				return err
			}
			n := 0
			var missing []error
			for d, err := range cl.Replay(cmd.Context(), args[0], o) {
				switch {
				case errors.Is(err, client.ErrUnreadable):
					fmt.Fprintf(r.err, "narad: %v; going on behind it\n", errorText(err))
					continue
				case client.Retryable(err):
					missing = append(missing, err)
					continue
				case err == nil:
					err = out.print(r, d)
				}
				if err != nil {
					return fmt.Errorf("replay of %q after %d messages: %w", args[0], n, err)
				}
				n++
			}
			fmt.Fprintf(r.err, "%d message(s) replayed\n", n)
			if len(missing) > 0 {
				return fmt.Errorf("not all of %q could be read; try again when these nodes are back:\n%w", args[0], errors.Join(missing...))
			}
			return nil
		},
	}
	c.Flags().StringVar(&since, "since", "", "only what was committed since then: how long ago, such as 24h or 7d, or a time such as 2026-01-31")
	partitionVar(c, &partition, "partition to read (-1 = all, one after the other)")
	c.Flags().Int64Var(&o.From, "from", 0, "with --partition: first offset (default: the oldest retained)")
	c.Flags().Int64Var(&o.To, "to", 0, "with --partition: offset to stop before (default: the end when the command starts)")
	c.Flags().BoolVar(&out.raw, "raw", false, "print payloads alone")
	return c
}

func ackCommand(r *remote) *cobra.Command {
	var extend, nack bool
	c := &cobra.Command{
		Use: "ack <topic> <handle>...", Short: "Settle leases: ack, extend or give back",
		Example: "  narad ack orders 2:1187:5530917400218863\n  narad ack orders 2:1187:5530917400218863 --extend",
		Args:    cobra.MinimumNArgs(2),
		RunE: func(cmd *cobra.Command, args []string) error {
			if extend && nack {
				return usageError{errors.New("--extend and --nack exclude each other")}
			}
			cl, err := r.open()
			if err != nil {
				return err
			}
			settle := cl.Ack
			switch {
			case extend:
				settle = cl.Extend
			case nack:
				settle = cl.Nack
			}
			var failed error
			for _, h := range args[1:] {
				if err := settle(cmd.Context(), args[0], h); err != nil {
					failed = errors.Join(failed, fmt.Errorf("%s: %w", h, err))
				}
			}
			return failed
		},
	}
	c.Flags().BoolVar(&extend, "extend", false, "restart the lease instead of acking")
	c.Flags().BoolVar(&nack, "nack", false, "give the message back instead of acking")
	return c
}

// messageLine is the one-line form of a message: JSON verbatim, text as text, binary
// as hex with its size (CLI-4). On a terminal control characters are escaped.
func messageLine(d client.Delivery, dated, terminal bool) string {
	var b strings.Builder
	fmt.Fprintf(&b, "[p%d @%d] ", d.Partition, d.Offset)
	if len(d.Key) > 0 {
		if utf8.Valid(d.Key) {
			fmt.Fprintf(&b, "key=%s ", printable(string(d.Key), terminal))
		} else {
			fmt.Fprintf(&b, "key=%s(binary) ", hex.EncodeToString(d.Key))
		}
	}
	layout := time.TimeOnly
	if dated {
		layout = time.DateTime
	}
	b.WriteString(d.Timestamp.Local().Format(layout))
	b.WriteByte(' ')
	if utf8.Valid(d.Payload) {
		b.WriteString(printable(string(d.Payload), terminal))
	} else {
		fmt.Fprintf(&b, "%s (%d bytes)", hex.EncodeToString(d.Payload), len(d.Payload))
	}
	return b.String()
}

func printable(s string, terminal bool) string {
	if !terminal {
		return s
	}
	return strings.Map(func(c rune) rune {
		if c < ' ' && c != '\t' || c == 0x7f {
			return utf8.RuneError
		}
		return c
	}, s)
}

// jsonMessage is the message object as the server sends it, but for white space in the
// payload.
func jsonMessage(d client.Delivery) map[string]any {
	m := map[string]any{
		"topic": d.Topic, "partition": d.Partition, "offset": d.Offset, "timestamp": d.Timestamp.Unix(),
	}
	switch {
	case !utf8.Valid(d.Payload):
		m["payload"], m["payload_encoding"] = d.Payload, "base64"
	case !json.Valid(d.Payload):
		m["payload"] = string(d.Payload)
	default:
		m["payload"] = json.RawMessage(d.Payload)
		if bytes.TrimLeft(d.Payload, " \t\r\n")[0] == '"' {
			m["payload_encoding"] = "json"
		}
	}
	if len(d.Key) > 0 {
		if utf8.Valid(d.Key) {
			m["key"] = string(d.Key)
		} else {
			m["key"], m["key_encoding"] = d.Key, "base64"
		}
	}
	if d.Handle != "" {
		m["receipt_handle"], m["delivery_count"] = d.Handle, d.DeliveryCount
	}
	return m
}
