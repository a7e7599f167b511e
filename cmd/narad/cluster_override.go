package main

import (
	"context"
	"errors"
	"fmt"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/narad-mq/narad/client"
)

func clusterMoveAbort(r *remote) *cobra.Command {
	return &cobra.Command{
		Use: "abort <topic> <partition>", Short: "Have a partition stay where it is", Args: cobra.ExactArgs(2),
		Long: "End a move that is made for the sake of balance. The partition stays where it is, and others\nmay move in its place.",
		RunE: r.ask("abort move", func(ctx context.Context, cl *client.Client, args []string) (any, error) {
			p, err := partitionArg(args[1])
			if err == nil {
				err = cl.AbortMove(ctx, args[0], p)
			}
			if err == nil {
				err = r.say(map[string]any{"topic": args[0], "partition": p}, "Partition %d of %s stays where it is.", p, args[0])
			}
			return nil, err
		}),
	}
}

func clusterPartitionRecover(r *remote) *cobra.Command {
	var (
		from       string
		acceptLoss bool
	)
	c := &cobra.Command{
		Use: "recover <topic> <partition> --from <member> --accept-loss", Short: "Go on from a copy that is not in sync", Args: cobra.ExactArgs(2),
		Long: "For a partition whose copies in sync are all gone for good. It goes on with what the member has,\n" +
			"which may be nothing. What that lacks is lost, also if the other nodes come back.\n" +
			"Make sure first that they are switched off, and not only out of reach.",
		RunE: r.ask("recover partition", func(ctx context.Context, cl *client.Client, args []string) (any, error) {
			if from == "" || !acceptLoss {
				return nil, errors.New("say with --from whose copy is to lead, and with --accept-loss that the messages it lacks are given up")
			}
			p, err := partitionArg(args[1])
			if err == nil {
				err = cl.RecoverPartition(ctx, args[0], p, from)
			}
			if err == nil {
				err = r.say(map[string]any{"topic": args[0], "partition": p, "leader": from}, "Partition %d of %s goes on with what %s has.", p, args[0], from)
			}
			return nil, err
		}),
	}
	c.Flags().StringVar(&from, "from", "", "the member whose copy is to lead")
	c.Flags().BoolVar(&acceptLoss, "accept-loss", false, "give up the messages that it lacks")
	return c
}

func partitionArg(s string) (int, error) {
	p, err := strconv.Atoi(s)
	if err != nil {
		return 0, fmt.Errorf("partition %q is no number: `narad cluster partitions` lists them", s)
	}
	return p, nil
}
