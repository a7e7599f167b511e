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

func clusterCommand(r *remote) *cobra.Command {
	return group("cluster", "Run a playground cluster; look at one, take a node out, or bring it back (for admins)",
		clusterDev(r), clusterMembers(r), clusterWait(r), clusterPartitions(r), clusterMoves(r), clusterRebalance(r), clusterDecommission(r), clusterScaleIn(r), clusterRecover(r))
}

// clusterMembers lists the members, and holds the verb that removes what is none.
func clusterMembers(r *remote) *cobra.Command {
	var detail bool
	c := &cobra.Command{
		Use: "members", Short: "List the members, what each leads and has copies of", Args: cobra.NoArgs,
		RunE: r.ask("list members", func(ctx context.Context, cl *client.Client, _ []string) (any, error) {
			members, err := cl.Members(ctx, detail)
			if err != nil {
				return nil, err
			}
			return nil, r.show(members, func(w io.Writer) { printMembers(w, members, detail) })
		}),
	}
	c.Flags().BoolVar(&detail, "detail", false, "also ask every member how many accepted messages wait to be committed")
	c.AddCommand(&cobra.Command{
		Use: "forget <id>", Short: "Remove a Raft server that never became a member", Args: cobra.ExactArgs(1),
		Long: "Remove a server that is in the Raft configuration and has no member record: a node\n" +
			"that was admitted and never came up. Members are refused, and no data is touched.",
		Example: "  narad cluster members forget narad-3",
		RunE: r.ask("forget server", func(ctx context.Context, cl *client.Client, args []string) (any, error) {
			voter, err := cl.ForgetServer(ctx, args[0])
			if err != nil {
				return nil, err
			}
			return nil, r.say(map[string]any{"id": args[0], "voter": voter}, "%s is no Raft server any more.", args[0])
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

// roleOf is what a member is to the metadata.
func roleOf(m *client.Member) string {
	switch {
	case m.Leader:
		return "leader"
	case m.Voter:
		return "voter"
	}
	return "learner"
}
