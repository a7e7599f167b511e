package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"strings"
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
			"An address of the context or NARAD_ADDR whose node was taken out is passed over; one in --server never is,\n" +
			"so name a node that joins there.",
		Example: "  systemctl restart narad && narad cluster wait",
		RunE: r.ask("wait for the cluster", func(ctx context.Context, cl *client.Client, _ []string) (any, error) {
			return nil, awaitCluster(ctx, cl, r, timeout)
		}, client.WithLogger(slog.New(slog.DiscardHandler))), // it says itself who does not answer
	}
	durationVar(c, &timeout, "timeout", 10*time.Minute, "give up after this long (0 = look once)")
	return c
}

func awaitCluster(ctx context.Context, cl *client.Client, r *remote, timeout time.Duration) error {
	for deadline, last := time.Now().Add(timeout), ""; ; {
		lacks, former, err := clusterLacks(ctx, cl)
		switch {
		case client.Retryable(err):
			lacks = errorText(err)
		case err != nil:
			return err
		case lacks != "":
		case former != nil && r.given("server"):
			lacks = former[0] + " is no member: start it, or leave it out of --server if it was taken out"
		default:
			for _, node := range former {
				fmt.Fprintf(r.err, "warning: no member is at %s: take it out of the context or NARAD_ADDR\n", node)
			}
			return r.say(map[string]bool{"healthy": true}, "All members are up, and all copies in sync.")
		}
		if !time.Now().Before(deadline) {
			return fmt.Errorf("after %v: %w", timeout, cmp.Or(err, errors.New(lacks)))
		}
		// Why somebody is silent is put in other words from one try to the next.
		if what, _, _ := strings.Cut(lacks, " answer: "); what != last {
			fmt.Fprintln(r.err, "waiting:", lacks)
			last = what
		}
		if !pause(ctx, healthyEvery) {
			return ctx.Err()
		}
	}
}

// clusterLacks is the first reason not to stop a node now; "" = there is none (CLI-20). Then former
// are the addresses of the client that are vacant, although every member answers.
func clusterLacks(ctx context.Context, cl *client.Client) (lacks string, former []string, err error) {
	for _, node := range cl.Nodes() {
		if err := cl.Ping(ctx, node); err != nil {
			if former = append(former, node); !vacant(err) || len(former) == len(cl.Nodes()) {
				return "", nil, fmt.Errorf("%s is not ready: %w", node, err)
			}
		}
	}
	members, err := cl.Members(ctx, true)
	if err != nil {
		return "", nil, err
	}
	partitions, err := cl.Placements(ctx)
	if lacks = cmp.Or(membersLack(members), copiesLack(partitions, members)); lacks != "" || err != nil {
		return lacks, nil, err
	}
	for _, node := range former { // asked again: a member that goes by another name may just have started there
		if slices.ContainsFunc(members, func(m client.Member) bool { return strings.HasSuffix(node, "//"+m.Addr) }) || !vacant(cl.Ping(ctx, node)) {
			return node + " is not ready", nil, nil
		}
	}
	return "", former, nil
}

// vacant reports whether a ping failed as it does for a node that was taken out, stopped or not.
func vacant(err error) bool {
	var failed *net.OpError
	var refused *client.Error
	return errors.As(err, &failed) && failed.Op == "dial" || errors.As(err, &refused) && strings.Contains(refused.Message, "decommissioned")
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

func copiesLack(partitions []client.Placement, members []client.Member) string {
	staying := 0
	for _, m := range members {
		if !m.Draining {
			staying++
		}
	}
	for _, p := range partitions {
		if p.Leader == "" {
			return fmt.Sprintf("%s/%d has no leader", p.Topic, p.Partition)
		}
		for _, node := range p.Replicas {
			if !slices.Contains(p.InSync, node) {
				return fmt.Sprintf("the copy of %s/%d on %s is not in sync", p.Topic, p.Partition, node)
			}
		}
		if len(p.InSync) < min(p.Wanted, staying) { // the planner has yet to say where
			return fmt.Sprintf("%s/%d has %d of its %d copies", p.Topic, p.Partition, len(p.InSync), p.Wanted)
		}
	}
	return ""
}
