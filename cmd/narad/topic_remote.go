package main

import (
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/narad-mq/narad/client"
)

func attachRemote(ctx context.Context, r *app, cl *client.Client, parent, child string, to client.AttachRemote) error {
	got, err := cl.AttachRemote(ctx, parent, child, to)
	if err != nil {
		return err
	}
	for _, text := range got.Warnings {
		fmt.Fprintln(r.err, "warning:", printable(text, true))
	}
	verb := "copies"
	if got.DryRun {
		verb = "would copy"
	}
	return r.say(got, "%s %s %s to remote %s, starting at offsets %v", child, verb, parent, to.Remote, got.Offsets)
}

func topicSkip(r *app) *cobra.Command {
	var at client.Place
	c := &cobra.Command{
		Use: "skip <parent> <child>", Short: "Skip the message that blocks a remote child", Args: cobra.ExactArgs(2),
		Example: "  narad topic skip orders orders-west --partition 2 --offset 1041",
	}
	c.RunE = r.ask("skip in", func(ctx context.Context, cl *client.Client, args []string) (any, error) {
		if !c.Flags().Changed("partition") || !c.Flags().Changed("offset") {
			return nil, usagef("name the message by --partition and --offset, as 'narad topic children' shows it")
		}
		return cl.SkipRecord(ctx, args[0], args[1], at)
	})
	c.Flags().IntVar(&at.Partition, "partition", 0, "the message's partition in the parent")
	c.Flags().Int64Var(&at.Offset, "offset", 0, "the message's offset in the parent")
	return c
}

func printStub(w io.Writer, t client.Topic) {
	fmt.Fprintf(w, "Remote child:\t%s\nParent:\t%s\nDelay:\t%s\n", t.Name, t.Parent, durationText(t.FanoutDelay))
	fmt.Fprintf(w, "Target:\t%s on remote %s\nLanes:\t%d\nPaused:\t%t\n", t.Remote.Topic, t.Remote.Name, t.Remote.Lanes, t.Remote.Paused)
	for _, p := range slices.Sorted(maps.Keys(t.Remote.Skip)) {
		fmt.Fprintf(w, "Skipped:\tpartition %d, offsets %v\n", p, t.Remote.Skip[p])
	}
}

// stateText describes the state of a remote child in one line.
func stateText(c client.ChildStatus) string {
	text := c.State
	if c.Remote.PauseReason != "" {
		text += " (" + c.Remote.PauseReason + ")"
	}
	if at := c.BlockedAt; at != nil {
		text += fmt.Sprintf(" at partition %d, offset %d", at.Partition, at.Offset)
	}
	switch {
	case c.LagMessages > 0:
		text += fmt.Sprintf(", %s behind", c.Behind.Round(100*time.Millisecond))
		if c.State != "running" && c.Headroom != client.Forever {
			text += fmt.Sprintf(", %s until messages are lost", c.Headroom.Truncate(time.Second))
		}
	case c.LagComplete:
		text += ", up to date"
	}
	if c.Advice != "" {
		text += ": " + c.Advice
	}
	return text
}

func printRemotePartitions(w io.Writer, c client.ChildStatus) {
	known := func(offset *int64) string {
		if offset == nil {
			return "?"
		}
		return fmt.Sprint(*offset)
	}
	fmt.Fprintf(w, "\n%s:\nPARTITION\tNODE\tSTART\tNEXT\tEND\tACKED TO\tSTATE\n", c.Name)
	for _, p := range c.Partitions {
		fmt.Fprintf(w, "%d\t%s\t%d\t%s\t%s\t%s\t%s\n", p.Partition, p.Node, p.StartOffset, known(p.NextOffset), known(p.HighWatermark), known(p.AckFrontier), p.State)
	}
}
