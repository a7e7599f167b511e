package main

import (
	"github.com/spf13/cobra"
)

// subscribeFlags are the flags of narad sub.
type subscribeFlags struct {
	noAck     bool
	peek      bool
	raw       bool
	partition int
	from      int64
}

func subscribeCommand(r *app) *cobra.Command {
	var f subscribeFlags
	c := &cobra.Command{
		Use: "sub <topic>", Short: "Subscribe to a topic: print and ack messages until interrupted",
		Long: "Consume from a topic until interrupted, printing and acking every message. With --peek, print new\n" +
			"messages as they are committed without consuming them, like tail -f.\n\n" +
			"Restarts, failovers and expired leases are reported on standard error and do not end the command.",
		Example: "  narad sub orders\n  narad sub orders --peek --partition 0 --from 100",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if cmd.Flags().Changed("from") && !(f.peek && f.partition >= 0) {
				return usagef("--from needs --peek and --partition")
			}
			if f.from < 0 {
				return usagef("--from: want an offset of 0 or more")
			}
			cl, err := r.open()
			if err != nil {
				return err
			}
			if f.peek {
				t := newTail(cl, r, args[0], f.partition, f.raw)
				if cmd.Flags().Changed("from") {
					t.from = &f.from
				}
				return t.run(cmd.Context())
			}
			q := consumeFlags{partition: f.partition, max: 1, ack: !f.noAck, raw: f.raw}
			return q.run(cmd.Context(), cl, r, args[0])
		},
	}
	c.Flags().BoolVar(&f.noAck, "no-ack", false, "do not ack; messages are delivered again when their leases expire")
	c.Flags().BoolVar(&f.peek, "peek", false, "print new messages without consuming them")
	c.Flags().BoolVar(&f.raw, "raw", false, "print only the payloads, unescaped")
	partitionVar(c, &f.partition, "this partition only (-1 = all)")
	c.Flags().Int64Var(&f.from, "from", 0, "with --peek and --partition: start at this offset instead of the end")
	return c
}
