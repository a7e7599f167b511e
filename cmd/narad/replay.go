package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/narad-mq/narad/client"
)

func replayCommand(r *app) *cobra.Command {
	var partition int
	var since string
	var o client.ReplayOptions
	var raw bool
	c := &cobra.Command{
		Use: "replay <topic>", Short: "Read stored messages without consuming them",
		Long: "Read stored messages, acked or not, one partition after another. This takes no leases and does not\n" +
			"affect consumers.\n\n" +
			"Each message is printed on one line with control characters escaped. Use --raw or --json in scripts.",
		Example: "  narad replay orders --since 24h\n  narad replay orders --since 2026-01-31 --json\n" +
			"  narad replay orders --partition 0 --from 100 --to 200",
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			given := cmd.Flags().Changed
			switch {
			case partition < 0 && (given("from") || given("to")):
				return usagef("--from and --to are offsets within one partition: choose it with --partition")
			case o.From < 0 || given("to") && o.To <= o.From:
				return usagef("--from %d --to %d: want 0 <= from < to", o.From, o.To)
			case since != "":
				if o.Since, err = parseSince("since", since, time.Now()); err != nil {
					return err
				}
			}
			o.Pin = client.Partition(partition)
			return replay(cmd.Context(), r, args[0], o, raw)
		},
	}
	c.Flags().StringVar(&since, "since", "", "only messages committed since this time: how long ago, such as 24h or 7d, or a time such as 2026-01-31")
	partitionVar(c, &partition, "read this partition only (-1 = all)")
	c.Flags().Int64Var(&o.From, "from", 0, "with --partition: first offset (default: the oldest retained)")
	c.Flags().Int64Var(&o.To, "to", 0, "with --partition: offset to stop before (default: the end when the command starts)")
	c.Flags().BoolVar(&raw, "raw", false, "print only the payloads, unescaped")
	return c
}

func replay(ctx context.Context, r *app, topic string, o client.ReplayOptions, raw bool) error {
	out := newReplayOutput(r.stdio)
	cl, err := r.open(client.WithLogger(warnings(out.notes())))
	if err != nil {
		return err
	}
	format := r.messageFormat(raw)
	format.dated = true
	if out.live {
		out.total = replayTotal(ctx, cl, topic, o)
	}
	stop := out.start()
	var missing []error
	var failed error
	for d, err := range cl.Replay(ctx, topic, o) {
		switch {
		case errors.Is(err, client.ErrUnreadable):
			note(out.notes(), "%v; skipping it", errorText(err))
		case client.Retryable(err):
			missing = append(missing, err)
		case err != nil:
			failed = err
		default:
			failed = format.print(out, d)
		}
		if failed != nil {
			break
		}
	}
	n, err := stop()
	if failed = cmp.Or(failed, err); failed != nil {
		return fmt.Errorf("replay of %q after %d messages: %w", topic, n, failed)
	}
	fmt.Fprintf(r.err, "%d message(s) replayed\n", n)
	if len(missing) > 0 {
		return fmt.Errorf("not all of %q could be read; try again when these nodes are back:\n%w", topic, errors.Join(missing...))
	}
	return nil
}

// replayTotal returns how many messages a replay will read, or 0 if that is unknown. It leaves errors for the
// replay to report.
func replayTotal(ctx context.Context, cl *client.Client, topic string, o client.ReplayOptions) (total int64) {
	t, err := cl.DescribeTopic(ctx, topic)
	if err != nil {
		return 0
	}
	since := map[int]int64{}
	if !o.Since.IsZero() {
		places, err := cl.Offsets(ctx, topic, client.At(o.Since), o.Pin)
		if err != nil {
			return 0
		}
		for _, p := range places {
			since[p.Partition] = p.Offset
		}
	}
	for _, p := range t.PartitionStats {
		if o.Pin != (client.Pin{}) && o.Pin != client.Partition(p.Index) {
			continue
		}
		if !p.Answered() {
			return 0
		}
		end := min(p.HighWatermark, cmp.Or(o.To, p.HighWatermark))
		total += max(0, end-max(p.OldestOffset, o.From, since[p.Index]))
	}
	return total
}
