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

func clusterPartitionRecover(r *remote) *cobra.Command {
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
