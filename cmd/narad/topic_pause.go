package main

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/narad-mq/narad/client"
)

func topicPause(r *app) *cobra.Command {
	var reason string
	c := &cobra.Command{
		Use: "pause <topic> [<remote child>]", Short: "Stop delivering a topic's messages, or sending them to a remote child", Args: cobra.RangeArgs(1, 2),
		Long:    "Stop delivering a topic's messages to consumers. Produces, acks and fan-out continue.\nWith a second argument, pause only that remote child. The topic's retention applies in both cases.",
		Example: "  narad topic pause orders\n  narad topic pause orders orders-west --reason maintenance",
		RunE: r.ask("pause", func(ctx context.Context, cl *client.Client, args []string) (any, error) {
			switch {
			case len(args) == 2:
				return cl.PauseChild(ctx, args[0], args[1], reason)
			case reason != "":
				return nil, usagef("--reason is for a remote child: name it after the topic")
			}
			return cl.PauseTopic(ctx, args[0])
		}),
	}
	c.Flags().StringVar(&reason, "reason", "", "for a remote child: note to show in 'narad topic children'")
	return c
}

func topicResume(r *app) *cobra.Command {
	var accept bool
	c := &cobra.Command{
		Use: "resume <topic> [<remote child>]", Short: "Resume a paused topic, or check a remote child's target and resume the child", Args: cobra.RangeArgs(1, 2),
		RunE: r.ask("resume", func(ctx context.Context, cl *client.Client, args []string) (any, error) {
			switch {
			case len(args) == 2:
				return cl.ResumeChild(ctx, args[0], args[1], accept)
			case accept:
				return nil, usagef("--accept-target is for a remote child: name it after the topic")
			}
			return cl.ResumeTopic(ctx, args[0])
		}),
	}
	c.Flags().BoolVar(&accept, "accept-target", false, "for a remote child: resume even if the target topic was recreated or restored; messages sent to the old topic are not sent again")
	return c
}
