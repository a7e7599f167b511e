package main

import (
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/narad-mq/narad/client"
)

const partitionUsage = "this partition only (-1 = all)"

func topicPeek(r *app) *cobra.Command {
	var o client.PeekOptions
	var partition, limit int
	c := &cobra.Command{
		Use: "peek <name>", Short: "Show ready, leased or delayed messages without consuming them", Args: cobra.ExactArgs(1),
		Example: "  narad topic peek orders\n  narad topic peek orders --leased --limit 100",
		RunE: r.ask("peek at topic", func(ctx context.Context, cl *client.Client, args []string) (any, error) {
			o.Pin = client.Partition(partition)
			var seen []client.Peeked
			var failed error
			for m, err := range cl.Peek(ctx, args[0], o) {
				if err != nil {
					failed = errors.Join(failed, err)
				} else if seen = append(seen, m); len(seen) == limit {
					break
				}
			}
			if failed != nil && seen == nil {
				return nil, failed
			}
			return nil, errors.Join(r.show(jsonPeeked(seen), func(w io.Writer) { printPeeked(w, seen, o.Delayed) }), failed)
		}),
	}
	partitionVar(c, &partition, partitionUsage)
	c.Flags().BoolVar(&o.Leased, "leased", false, "show leased (in-flight) messages instead of ready ones")
	c.Flags().BoolVar(&o.Delayed, "delayed", false, "show messages that are scheduled or wait for a retry instead of ready ones")
	c.MarkFlagsMutuallyExclusive("leased", "delayed")
	c.Flags().IntVar(&limit, "limit", 20, "maximum number of messages to show (0 = all)")
	c.Flags().IntVar(&o.PreviewBytes, "preview-bytes", 120, "bytes to show of each payload")
	return c
}

// peekHeadersMax is how many bytes of a message's headers the table of a peek shows.
const peekHeadersMax = 1024

// lastReason returns the reason of a message's last nack, or why it is a dead letter.
func lastReason(m client.Peeked) string { return cmp.Or(m.LastReason, m.Headers["narad-reason"]) }

func printPeeked(w io.Writer, seen []client.Peeked, delayed bool) {
	until, reasons := "LEASE ENDS IN", slices.ContainsFunc(seen, func(m client.Peeked) bool { return lastReason(m) != "" })
	last, headers := "PAYLOAD", slices.ContainsFunc(seen, func(m client.Peeked) bool { return len(m.Headers) > 0 })
	if headers {
		last += "\tHEADERS"
	}
	if delayed {
		until = "DUE IN"
	}
	if reasons {
		until += "\tLAST REASON"
	}
	cell := func(b []byte) string {
		if !utf8.Valid(b) {
			return hex.EncodeToString(b)
		}
		return cmp.Or(printable(strings.Join(strings.Fields(string(b)), " "), true), "-")
	}
	fmt.Fprintln(w, "PARTITION\tOFFSET\tAGE\tDELIVERIES\t"+until+"\tSIZE\tKEY\t"+last)
	for _, m := range seen {
		left := ageText(cmp.Or(m.LeaseEndsIn, m.DueIn))
		if reasons {
			left += "\t" + cell([]byte(lastReason(m)))
		}
		payload := cell(m.Payload)
		if len(m.Payload) < m.Size {
			payload += "..."
		}
		if headers {
			text := headersText(m.Headers)
			if len(text) > peekHeadersMax {
				text = strings.ToValidUTF8(text[:peekHeadersMax], "") + "..."
			}
			payload += "\t" + cell([]byte(text))
		}
		fmt.Fprintf(w, "%d\t%d\t%s\t%d\t%s\t%s\t%s\t%s\n", m.Partition, m.Offset, ageText(m.Age), m.DeliveryCount,
			left, sizeText(int64(m.Size)), cell(m.Key), payload)
	}
}

// jsonPeeked returns the message objects as the server sends them.
func jsonPeeked(seen []client.Peeked) []map[string]any {
	list := make([]map[string]any, len(seen))
	for i, p := range seen {
		m := jsonMessage(p.Delivery)
		m["size"], m["payload_truncated"], m["delivery_count"] = p.Size, len(p.Payload) < p.Size, p.DeliveryCount
		m["age_ms"], m["lease_ends_in_ms"] = p.Age.Milliseconds(), p.LeaseEndsIn.Milliseconds()
		if m["due_in_ms"] = p.DueIn.Milliseconds(); p.LastReason != "" {
			m["last_reason"] = p.LastReason
		}
		list[i] = m
	}
	return list
}

// scopeText names what a purge or seek is about to change.
func scopeText(topic string, partition int) string {
	if partition == client.AnyPartition {
		return fmt.Sprintf("%q", topic)
	}
	return fmt.Sprintf("partition %d of %q", partition, topic)
}

// purgeTimeout is longer than the default http.write_timeout: a node with stale metadata waits nearly that
// long before it rejects a purge.
const purgeTimeout = 35 * time.Second

func topicPurge(r *app) *cobra.Command {
	var o client.PurgeOptions
	var partition int
	var force bool
	c := &cobra.Command{
		Use: "purge <name>", Short: "Discard all ready and delayed messages, or free the disk space of acked ones", Args: cobra.ExactArgs(1),
		Example: "  narad topic purge orders\n  narad topic purge orders --storage\n  narad topic purge orders --acked-only",
		PreRunE: func(_ *cobra.Command, args []string) error {
			states := "ready and delayed"
			if o.Leased {
				states = "ready, delayed and leased"
			}
			question := "discard every " + states + " message of %s without delivering it?"
			switch {
			case force:
				return nil
			case o.AckedOnly:
				question = "permanently delete the acked messages of %s?"
			case o.Storage:
				question = "permanently delete the " + states + " messages of %s, and the acked ones?"
			}
			return confirm(r.stdio, fmt.Sprintf(question, scopeText(args[0], partition)))
		},
		RunE: r.ask("purge topic", func(ctx context.Context, cl *client.Client, args []string) (any, error) {
			o.Pin = client.Partition(partition)
			done, err := cl.Purge(ctx, args[0], o)
			if err != nil {
				return nil, err
			}
			return nil, r.show(done, func(w io.Writer) {
				fmt.Fprintf(w, "%d message(s) purged, %s freed\n", done.Messages, sizeText(done.FreedBytes))
				if done.Kept > 0 {
					fmt.Fprintf(w, "%d message(s) stay on disk: only whole segment files are deleted, oldest first, and the next has a message that is not acked "+
						"or not yet copied to a child.\nAck the remaining messages, let the children catch up, and purge again.\n", done.Kept)
				}
			})
		}, client.WithTimeout(purgeTimeout)),
	}
	partitionVar(c, &partition, partitionUsage)
	c.Flags().BoolVar(&o.Storage, "storage", false, "also delete the purged and the acked messages from disk; replay and seek cannot bring them back")
	c.Flags().BoolVar(&o.AckedOnly, "acked-only", false, "only delete acked messages from disk; keep the ready ones")
	c.Flags().BoolVar(&o.Leased, "leased", false, "also discard leased (in-flight) messages")
	c.MarkFlagsMutuallyExclusive("leased", "acked-only")
	c.Flags().BoolVarP(&force, "force", "f", false, "do not ask for confirmation")
	return c
}

func topicSeek(r *app) *cobra.Command {
	var to client.Moment
	var partition int
	var force bool
	c := &cobra.Command{
		Use: "seek <name> --to <time>", Short: "Rewind or fast-forward delivery to a point in time", Args: cobra.ExactArgs(1),
		Long:    "Deliver every message committed at or after --to, even if it was acked, and skip all earlier\nmessages. This affects all consumers of the topic, and ends their leases.",
		Example: "  narad topic seek orders --to 2h\n  narad topic seek orders --to oldest",
		PreRunE: func(_ *cobra.Command, args []string) error {
			if to != client.Oldest && to != client.Newest {
				at, err := parseSince("to", string(to), time.Now())
				if err != nil {
					return fmt.Errorf("%w, or oldest or newest", err)
				}
				to = client.At(at.Truncate(time.Millisecond))
			}
			if force {
				return nil
			}
			return confirm(r.stdio, fmt.Sprintf("deliver every message of %s from %s on, acked or not, and skip all earlier ones?", scopeText(args[0], partition), to))
		},
		RunE: r.ask("seek topic", func(ctx context.Context, cl *client.Client, args []string) (any, error) {
			places, err := cl.Seek(ctx, args[0], to, client.Partition(partition))
			if err != nil {
				return nil, err
			}
			return nil, r.show(places, func(w io.Writer) {
				fmt.Fprintln(w, "PARTITION\tGOES ON AT")
				for _, p := range places {
					fmt.Fprintf(w, "%d\t%d\n", p.Partition, p.Offset)
				}
			})
		}),
	}
	partitionVar(c, &partition, partitionUsage)
	c.Flags().StringVar((*string)(&to), "to", "", "how long ago, such as 2h; a past time, such as 2026-01-31 (local) or 2026-01-31T09:00:00Z; a message's timestamp; oldest; or newest")
	c.Flags().BoolVarP(&force, "force", "f", false, "do not ask for confirmation")
	return c
}
