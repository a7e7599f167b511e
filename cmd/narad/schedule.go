package main

import (
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/narad-mq/narad/client"
	"github.com/narad-mq/narad/internal/base/model"
)

// scheduleFlags are the flags of narad produce that say when a message is due.
type scheduleFlags struct {
	delay     time.Duration
	at        string
	deliverAt time.Time // from at
}

func (f *scheduleFlags) bind(c *cobra.Command) {
	durationVar(c, &f.delay, "delay", 0, "deliver each message this long from now, up to 366d; 0 overrides the topic's default delay")
	c.Flags().StringVar(&f.at, "at", "", "deliver each message at this time, such as '2027-01-31 09:00' (local) or 2027-01-31T09:00:00Z")
}

func (f *scheduleFlags) parse(c *cobra.Command) (err error) {
	switch delayed := c.Flags().Changed("delay"); {
	case c.Flags().Changed("at") && delayed:
		return usagef("give --delay or --at, not both")
	case c.Flags().Changed("at"):
		if f.deliverAt, err = model.ParseTimeIn(f.at, time.Local); err != nil {
			return usagef("--at %v", err)
		}
	case f.delay < 0 || f.delay > client.DelayMax:
		return usagef("--delay must be between 0 and 366d")
	case delayed && f.delay == 0:
		f.deliverAt = time.Unix(0, 0)
	}
	return nil
}

func cancelCommand(r *app) *cobra.Command {
	var key string
	c := &cobra.Command{
		Use: "cancel <topic> <idempotency-key>", Short: "Cancel a message that has not been delivered yet",
		Long:    "Cancel a message that was produced with --idempotency-key. This fails once a consumer has received it.",
		Example: "  narad produce mail '{\"to\":\"ann\"}' --delay 24h --idempotency-key reminder-7\n  narad cancel mail reminder-7",
		Args:    cobra.ExactArgs(2),
		RunE: func(cmd *cobra.Command, args []string) error {
			cl, err := r.open()
			if err != nil {
				return err
			}
			if err := cl.Cancel(cmd.Context(), args[0], args[1], []byte(key)); err != nil {
				return fmt.Errorf("cancel %q in %q: %w", args[1], args[0], err)
			}
			fmt.Fprintln(r.err, "cancelled")
			return nil
		},
	}
	c.Flags().StringVarP(&key, "key", "k", "", "the message key, if it has one")
	return c
}
