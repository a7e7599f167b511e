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

// healthyEvery is the poll interval of cluster wait.
const healthyEvery = 500 * time.Millisecond

func clusterWait(r *app) *cobra.Command {
	var timeout time.Duration
	c := &cobra.Command{
		Use: "wait", Short: "Wait until all members are up and all replicas are in sync", Args: cobra.NoArgs,
		Long: "Wait until every node in --server is ready, every member responds and is a Raft voter, and every\n" +
			"replica is in sync. Exits with 0, or with 1 after --timeout. Run it between the nodes of a rolling\n" +
			"restart.\n\n" +
			"An address from the context or NARAD_ADDR is skipped if its node was removed from the cluster. An\n" +
			"address in --server is never skipped, so use --server to wait for a node that is joining.",
		Example: "  systemctl restart narad && narad cluster wait",
		RunE: r.ask("wait for the cluster", func(ctx context.Context, cl *client.Client, _ []string) (any, error) {
			return nil, awaitCluster(ctx, cl, r, timeout)
		}, client.WithLogger(slog.New(slog.DiscardHandler))), // the command itself reports nodes that do not respond
	}
	durationVar(c, &timeout, "timeout", 10*time.Minute, "give up after this long (0 = check once)")
	return c
}

func awaitCluster(ctx context.Context, cl *client.Client, r *app, timeout time.Duration) error {
	for deadline, last := time.Now().Add(timeout), ""; ; {
		problem, former, err := clusterProblem(ctx, cl)
		switch {
		case client.Retryable(err):
			problem = errorText(err)
		case err != nil:
			return err
		case problem != "":
		case former != nil && r.given("server"):
			problem = former[0] + " is not a member: start it, or remove it from --server if it was decommissioned"
		default:
			for _, node := range former {
				fmt.Fprintf(r.err, "warning: no member is at %s: remove it from the context or NARAD_ADDR\n", node)
			}
			return r.say(map[string]bool{"healthy": true}, "All members are up, and all replicas are in sync.")
		}
		if !time.Now().Before(deadline) {
			return fmt.Errorf("after %v: %w", timeout, cmp.Or(err, errors.New(problem)))
		}
		// The reason why a node does not respond varies between attempts, so it does not count as a change.
		if what, _, _ := strings.Cut(problem, " respond: "); what != last {
			fmt.Fprintln(r.err, "waiting:", problem)
			last = what
		}
		if !pause(ctx, healthyEvery) {
			return ctx.Err()
		}
	}
}

// clusterProblem returns the first reason why it is not safe to stop a node now, or "" (CLI-20). If there is
// none, former lists the client's addresses at which there is no member.
func clusterProblem(ctx context.Context, cl *client.Client) (problem string, former []string, err error) {
	for _, node := range cl.Nodes() {
		if err := cl.Ping(ctx, node); err != nil {
			if former = append(former, node); !looksRemoved(err) || len(former) == len(cl.Nodes()) {
				return "", nil, fmt.Errorf("%s is not ready: %w", node, err)
			}
		}
	}
	members, err := cl.Members(ctx, true)
	if err != nil {
		return "", nil, err
	}
	partitions, err := cl.Placements(ctx)
	if problem = cmp.Or(memberProblem(members), replicaProblem(partitions, members)); problem != "" || err != nil {
		return problem, nil, err
	}
	for _, node := range former { // check again: a member with another address may just have started there
		if slices.ContainsFunc(members, func(m client.Member) bool { return strings.HasSuffix(node, "//"+m.Addr) }) || !looksRemoved(cl.Ping(ctx, node)) {
			return node + " is not ready", nil, nil
		}
	}
	return "", former, nil
}

// looksRemoved reports whether a ping failed the way it does for a removed node, whether or not that node still
// runs.
func looksRemoved(err error) bool {
	var failed *net.OpError
	var apiErr *client.Error
	return errors.As(err, &failed) && failed.Op == "dial" || errors.As(err, &apiErr) && strings.Contains(apiErr.Message, "decommissioned")
}

func memberProblem(members []client.Member) string {
	for _, m := range members {
		switch {
		case m.Status != "alive":
			return fmt.Sprintf("member %s is %s", m.ID, m.Status)
		case m.NodeStatus == nil:
			return fmt.Sprintf("member %s does not respond: %s", m.ID, m.StatusError)
		case !m.Voter && !m.Draining: // without its vote, stopping the next node may lose the quorum
			return fmt.Sprintf("member %s is not a voter yet", m.ID)
		}
	}
	return ""
}

func replicaProblem(partitions []client.Placement, members []client.Member) string {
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
				return fmt.Sprintf("the replica of %s/%d on %s is not in sync", p.Topic, p.Partition, node)
			}
		}
		if len(p.InSync) < min(p.Wanted, staying) { // the planner has not placed all replicas yet
			return fmt.Sprintf("%s/%d has %d of its %d replicas", p.Topic, p.Partition, len(p.InSync), p.Wanted)
		}
	}
	return ""
}
