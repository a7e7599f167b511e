package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/narad-mq/narad/client"
)

func clusterCommand(r *app) *cobra.Command {
	return group("cluster", "Inspect, rebalance, shrink and recover a cluster (admin only), or run a local one",
		clusterDev(r), clusterMembers(r), clusterWait(r), clusterPartitions(r), clusterMoves(r), clusterRebalance(r), clusterDecommission(r), clusterScaleIn(r), clusterRecover(r))
}

// clusterMembers lists the members. Its subcommand removes a Raft server that is not a member.
func clusterMembers(r *app) *cobra.Command {
	var detail bool
	c := &cobra.Command{
		Use: "members", Short: "List the members with their status and partition counts", Args: cobra.NoArgs,
		RunE: r.ask("list members", func(ctx context.Context, cl *client.Client, _ []string) (any, error) {
			members, err := cl.Members(ctx, detail)
			if err != nil {
				return nil, err
			}
			return nil, r.show(members, func(w io.Writer) { printMembers(w, members, detail) })
		}),
	}
	c.Flags().BoolVar(&detail, "detail", false, "also ask each member how many accepted messages are waiting to be committed")
	c.AddCommand(&cobra.Command{
		Use: "forget <id>", Short: "Remove a Raft server that never became a member", Args: cobra.ExactArgs(1),
		Long: "Remove a server that is in the Raft configuration but has no member record, which happens when a\n" +
			"node is admitted and never starts. No data is touched.\n\nTo remove a member, use 'narad cluster decommission'.",
		Example: "  narad cluster members forget narad-3",
		RunE: r.ask("forget server", func(ctx context.Context, cl *client.Client, args []string) (any, error) {
			voter, err := cl.ForgetServer(ctx, args[0])
			if err != nil {
				return nil, err
			}
			return nil, r.say(map[string]any{"id": args[0], "voter": voter}, "%s was removed from the Raft configuration.", args[0])
		}),
	})
	return c
}

func printMembers(w io.Writer, members []client.Member, detail bool) {
	fmt.Fprint(w, "MEMBER\tADDRESS\tZONE\tRELEASE\tSTATUS\tMETADATA\tLEADS\tCOPIES\tMOVING\tHEARD")
	if detail {
		fmt.Fprint(w, "\tWAITING")
	}
	fmt.Fprintln(w)
	for i := range members {
		m := &members[i]
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\t%s\t%d\t%d\t%d\t%s ago", m.ID, m.Addr, cmp.Or(m.Zone, "-"), cmp.Or(m.Release, "-"), statusOf(m), roleOf(m),
			m.OwnedPartitions, m.Copies, m.OutboundMoves, m.HeartbeatAge.Round(time.Second))
		switch {
		case !detail:
		case m.NodeStatus != nil:
			fmt.Fprintf(w, "\t%d", m.NodeStatus.DispatchBacklog)
		default:
			fmt.Fprintf(w, "\t%s", m.StatusError)
		}
		fmt.Fprintln(w)
	}
}

func statusOf(m *client.Member) string {
	status := m.Status
	if m.Unreachable && status != "dead" {
		status = "unreachable"
	}
	if m.Draining {
		status += ", leaving"
	}
	return status
}

// roleOf returns a member's role in the metadata Raft group.
func roleOf(m *client.Member) string {
	switch {
	case m.Leader:
		return "leader"
	case m.Voter:
		return "voter"
	}
	return "learner"
}
