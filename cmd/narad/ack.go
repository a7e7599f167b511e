package main

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/narad-mq/narad/client"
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
	return settleCommand(r, "nack", "Release leased messages for immediate redelivery", (*client.Client).Nack)
}

func extendCommand(r *app) *cobra.Command {
	return settleCommand(r, "extend", "Reset the leases of messages to the topic's full visibility timeout", (*client.Client).Extend)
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
