package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/narad-mq/narad/client"
	"github.com/narad-mq/narad/internal/base/model"
)

// settlement is Ack, Nack or Extend of the client.
type settlement func(cl *client.Client, ctx context.Context, topic, handle string) error

func ackCommand(r *app) *cobra.Command {
	var extend, nack bool
	c := settleCommand(r, "ack", "Acknowledge messages, so that they are not delivered again", (*client.Client).Ack)
	ack := c.RunE
	c.RunE = func(cmd *cobra.Command, args []string) error {
		switch {
		case extend && nack:
			return usagef("--extend and --nack exclude each other")
		case extend:
			return extendCommand(r).RunE(cmd, args)
		case nack:
			return nackCommand(r).RunE(cmd, args)
		}
		return ack(cmd, args)
	}
	c.Flags().BoolVar(&extend, "extend", false, "extend the leases instead; same as 'narad extend'")
	c.Flags().BoolVar(&nack, "nack", false, "release the messages instead; same as 'narad nack'")
	return c
}

func nackCommand(r *app) *cobra.Command {
	var o client.NackOptions
	c := settleCommand(r, "nack", "Release leased messages for redelivery, now or after a delay",
		func(cl *client.Client, ctx context.Context, topic, handle string) error {
			return cl.NackWith(ctx, topic, handle, o)
		})
	c.Example += "\n  narad nack orders \"$handle\" --retry-after 30s --reason 'mail server is down'"
	durationVar(c, &o.RetryAfter, "retry-after", 0, "deliver the messages again after this time, up to 12h (default: the topic's backoff)")
	c.Flags().StringVar(&o.Reason, "reason", "", "why they failed; shown by 'narad topic peek' and in dead letters")
	c.Flags().BoolVar(&o.Dead, "dead", false, "send them to the topic's dead-letter topic now")
	c.PreRunE = func(c *cobra.Command, _ []string) error {
		switch given := c.Flags().Changed("retry-after"); {
		case given && o.Dead:
			return usagef("--retry-after and --dead exclude each other")
		case o.RetryAfter < 0 || o.RetryAfter > model.LeaseMax:
			return usagef("--retry-after %v: want 0 to 12h", o.RetryAfter)
		case given && o.RetryAfter == 0:
			o.RetryAfter = client.RetryNow
		}
		return nil
	}
	return c
}

func extendCommand(r *app) *cobra.Command {
	var length time.Duration
	c := settleCommand(r, "extend", "Reset the leases of messages to the topic's full visibility timeout, or to --lease",
		func(cl *client.Client, ctx context.Context, topic, handle string) error {
			if length == 0 {
				return cl.Extend(ctx, topic, handle)
			}
			return cl.ExtendFor(ctx, topic, handle, length)
		})
	leaseVar(c, &length, "end the leases this long from now")
	return c
}

// leaseVar adds the flag --lease to a command that has no PreRunE.
func leaseVar(c *cobra.Command, to *time.Duration, usage string) {
	durationVar(c, to, "lease", 0, usage+", 1s to 12h (default: the topic's visibility timeout)")
	c.PreRunE = func(c *cobra.Command, _ []string) error {
		if c.Flags().Changed("lease") && (*to < time.Second || *to > model.LeaseMax) {
			return usagef("--lease %v: want 1s to 12h", *to)
		}
		return nil
	}
}

// settleCommand returns a command that calls settle for each receipt handle and reports those that failed.
func settleCommand(r *app, verb, short string, settle settlement) *cobra.Command {
	return &cobra.Command{
		Use: verb + " <topic> <handle>...", Short: short,
		Long:    short + ".\n\nA handle is the receipt handle that 'narad consume' prints at the end of each message.",
		Example: fmt.Sprintf("  narad %s orders 2:1187:5530917400218863\n  narad %[1]s orders \"$first\" \"$second\"", verb),
		Args:    cobra.MinimumNArgs(2),
		RunE: func(cmd *cobra.Command, args []string) error {
			cl, err := r.open()
			if err != nil {
				return err
			}
			var failed []error
			for _, h := range args[1:] {
				if err := settle(cl, cmd.Context(), args[0], h); err != nil {
					failed = append(failed, fmt.Errorf("%s: %w", h, err))
				}
			}
			return errors.Join(failed...)
		},
	}
}
