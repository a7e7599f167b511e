package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/narad-mq/narad/client"
)

// healthyEvery is how often cluster wait looks.
const healthyEvery = 500 * time.Millisecond

func clusterWait(r *remote) *cobra.Command {
	var timeout time.Duration
	c := &cobra.Command{
		Use: "wait", Short: "Wait until all members are up and all copies in sync", Args: cobra.NoArgs,
		Long: "Wait until every node of --server is ready, every member answers and votes, and every copy of\n" +
			"every partition is in sync: exit code 0, or 1 after --timeout. Run it between the restarts of two nodes.\n" +
			"Name a node that joins in --server or the context, and no node that was taken out.",
		Example: "  systemctl restart narad && narad cluster wait",
		RunE: r.ask("wait for the cluster", func(ctx context.Context, cl *client.Client, _ []string) (any, error) {
			for deadline, last := time.Now().Add(timeout), ""; ; {
				lacks, err := clusterLacks(ctx, cl)
				switch {
				case client.Retryable(err):
					lacks = err.Error()
				case err != nil:
					return nil, err
				case lacks == "":
					return nil, r.say(map[string]bool{"healthy": true}, "All members are up, and all copies in sync.")
				}
				if !time.Now().Before(deadline) {
					return nil, fmt.Errorf("after %v: %w", timeout, cmp.Or(err, errors.New(lacks)))
				}
				if lacks != last {
					fmt.Fprintln(r.err, "waiting:", lacks)
				}
				if last = lacks; !pause(ctx, healthyEvery) {
					return nil, ctx.Err()
				}
			}
		}),
	}
	durationVar(c.Flags(), &timeout, "timeout", 10*time.Minute, "give up after this long (0 = look once)")
	return c
}

// clusterLacks is the first reason not to stop a node now; "" = there is none (CLI-20).
func clusterLacks(ctx context.Context, cl *client.Client) (string, error) {
	for _, node := range cl.Nodes() {
		if err := cl.Ping(ctx, node); err != nil {
			return "", fmt.Errorf("%s is not ready: %w", node, err)
		}
	}
	members, err := cl.Members(ctx, true)
	if err != nil {
		return "", err
	}
	partitions, err := cl.Placements(ctx)
	return cmp.Or(membersLack(members), copiesLack(partitions)), err
}

func membersLack(members []client.Member) string {
	for _, m := range members {
		switch {
		case m.Status != "alive":
			return fmt.Sprintf("member %s is %s", m.ID, m.Status)
		case m.NodeStatus == nil:
			return fmt.Sprintf("member %s does not answer: %s", m.ID, m.StatusError)
		case !m.Voter && !m.Draining: // with its vote missing, the next node to stop may be the quorum
			return fmt.Sprintf("member %s does not vote yet", m.ID)
		}
	}
	return ""
}

func copiesLack(partitions []client.Placement) string {
	for _, p := range partitions {
		if p.Leader == "" {
			return fmt.Sprintf("%s/%d has no leader", p.Topic, p.Partition)
		}
		for _, node := range p.Replicas {
			if !slices.Contains(p.InSync, node) {
				return fmt.Sprintf("the copy of %s/%d on %s is not in sync", p.Topic, p.Partition, node)
			}
		}
	}
	return ""
}
