package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/narad-mq/narad/client"
)

func clusterMoves(r *app) *cobra.Command {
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

func clusterRebalance(r *app) *cobra.Command {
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

func clusterPartitions(r *app) *cobra.Command {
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

func clusterMoveAbort(r *app) *cobra.Command {
	return &cobra.Command{
		Use: "abort <topic> <partition>", Short: "Cancel a partition move", Args: cobra.ExactArgs(2),
		Long: "Cancel a move that was started to balance the cluster. The partition keeps its current replicas, and\n" +
			"other partitions may move instead.",
		RunE: r.ask("abort move", func(ctx context.Context, cl *client.Client, args []string) (any, error) {
			p, err := partitionArg(args[1])
			if err == nil {
				err = cl.AbortMove(ctx, args[0], p)
			}
			if err == nil {
				err = r.say(map[string]any{"topic": args[0], "partition": p}, "The move of partition %d of %s is canceled.", p, args[0])
			}
			return nil, err
		}),
	}
}

func clusterPartitionRecover(r *app) *cobra.Command {
	var (
		from       string
		acceptLoss bool
	)
	c := &cobra.Command{
		Use: "recover <topic> <partition> --from <member> --accept-loss", Short: "Make an out-of-sync replica the leader (loses messages)", Args: cobra.ExactArgs(2),
		Long: "Make an out-of-sync replica the leader of a partition whose in-sync replicas are all permanently\n" +
			"lost (an unclean leader election). The partition continues with the messages on that member, which\n" +
			"may be none. All other messages are lost, even if the other nodes come back.\n\n" +
			"First make sure that those nodes are shut down, and not just unreachable.",
		RunE: r.ask("recover partition", func(ctx context.Context, cl *client.Client, args []string) (any, error) {
			if from == "" || !acceptLoss {
				return nil, errors.New("--from and --accept-loss are required: name the member that will lead, and confirm that the messages it lacks are lost")
			}
			p, err := partitionArg(args[1])
			if err == nil {
				err = cl.RecoverPartition(ctx, args[0], p, from)
			}
			if err == nil {
				err = r.say(map[string]any{"topic": args[0], "partition": p, "leader": from}, "Partition %d of %s now continues from the replica on %s.", p, args[0], from)
			}
			return nil, err
		}),
	}
	c.Flags().StringVar(&from, "from", "", "the member whose replica becomes the leader")
	c.Flags().BoolVar(&acceptLoss, "accept-loss", false, "confirm that the messages this replica lacks are lost")
	return c
}

func partitionArg(s string) (int, error) {
	p, err := strconv.Atoi(s)
	if err != nil {
		return 0, fmt.Errorf("partition %q is not a number: 'narad cluster partitions' lists the partitions", s)
	}
	return p, nil
}
