package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/narad-mq/narad/client"
)

func clusterMoves(r *remote) *cobra.Command {
	c := &cobra.Command{
		Use: "moves", Short: "List the replica moves in progress", Args: cobra.NoArgs,
		RunE: r.ask("list moves", func(ctx context.Context, cl *client.Client, _ []string) (any, error) {
			return cl.Moves(ctx, true)
		}),
	}
	c.Flags().Bool("detail", false, "deprecated: the progress of each move is always shown")
	c.AddCommand(clusterMoveAbort(r))
	return c
}

func clusterRebalance(r *remote) *cobra.Command {
	var dryRun bool
	c := &cobra.Command{
		Use: "rebalance", Short: "Start moving replicas to balance the cluster", Args: cobra.NoArgs,
		Long: "Start the replica moves that balance the cluster, and list them. At most 8 partitions move at a\n" +
			"time, and the rest follow. The cluster also does this automatically within seconds of a change.",
		RunE: r.ask("rebalance", func(ctx context.Context, cl *client.Client, _ []string) (any, error) {
			return cl.Rebalance(ctx, dryRun)
		}),
	}
	c.Flags().BoolVar(&dryRun, "dry-run", false, "list all planned moves without starting any")
	return c
}

func printMoves(w io.Writer, moves []client.Move) {
	if len(moves) == 0 {
		fmt.Fprintln(w, "Nothing is to move.")
		return
	}
	fmt.Fprintln(w, "TOPIC\tPARTITION\tFROM\tTO\tREASON\tSTARTED\tCOPIED\tBLOCKED")
	for _, m := range moves {
		started := "-"
		if !m.StartedAt.IsZero() {
			started = m.StartedAt.Local().Format(time.DateTime)
		}
		copied := "-"
		if all := m.CopiedBytes + m.RemainingBytes; all > 0 {
			copied = sizeText(m.CopiedBytes) + " of " + sizeText(all)
		}
		fmt.Fprintf(w, "%s\t%d\t%s\t%s\t%s\t%s\t%s\t%s\n", m.Topic, m.Partition, cmp.Or(m.From, "-"), cmp.Or(m.To, "-"), m.Reason, started, copied, cmp.Or(m.Blocked, "-"))
	}
}

func clusterPartitions(r *remote) *cobra.Command {
	c := &cobra.Command{
		Use: "partitions", Short: "List each partition's leader, replicas and in-sync replicas", Args: cobra.NoArgs,
		RunE: r.ask("list partitions", func(ctx context.Context, cl *client.Client, _ []string) (any, error) {
			all, err := cl.Placements(ctx)
			return append([]client.Placement{}, all...), err // never null
		}),
	}
	c.AddCommand(clusterPartitionRecover(r))
	return c
}

func printPlacements(w io.Writer, all []client.Placement) {
	fmt.Fprintln(w, "TOPIC\tPARTITION\tLEADER\tREPLICAS\tIN SYNC")
	for _, p := range all {
		fmt.Fprintf(w, "%s\t%d\t%s\t%s\t%s\n", p.Topic, p.Partition, cmp.Or(p.Leader, "-"), strings.Join(p.Replicas, ","), strings.Join(p.InSync, ","))
	}
}
