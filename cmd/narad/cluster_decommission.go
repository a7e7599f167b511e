package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/narad-mq/narad/client"
)

// leavingEvery is how often decommission --wait looks.
const leavingEvery = 2 * time.Second

// decommissionFlags are the flags of narad cluster decommission.
type decommissionFlags struct {
	dryRun, abort, status, acceptLoss, wait bool
}

func clusterDecommission(r *remote) *cobra.Command {
	var f decommissionFlags
	c := &cobra.Command{
		Use: "decommission <id>", Short: "Have a member leave the cluster", Args: cobra.ExactArgs(1),
		Long: "Have a member leave the cluster: it takes no more messages, what it has moves to the others,\n" +
			"and then it is removed. Its volume is not needed any more once it is gone from the list of members.",
		Example: "  narad cluster decommission n4 --wait\n  narad cluster decommission n4 --status",
		RunE: r.ask("decommission", func(ctx context.Context, cl *client.Client, args []string) (any, error) {
			return f.run(ctx, cl, r, args[0])
		}),
	}
	c.Flags().BoolVar(&f.dryRun, "dry-run", false, "say whether it could leave, and change nothing")
	c.Flags().BoolVar(&f.abort, "abort", false, "have it stay after all")
	c.Flags().BoolVar(&f.status, "status", false, "say how far it is")
	c.Flags().BoolVar(&f.acceptLoss, "accept-loss", false, "for a dead member that has no copy of a partition any more: give up messages that it accepted and nobody else has")
	c.Flags().BoolVar(&f.wait, "wait", false, "return once it is gone, and say how far it is meanwhile")
	c.MarkFlagsMutuallyExclusive("dry-run", "abort", "status", "accept-loss")
	return c
}

func (f *decommissionFlags) run(ctx context.Context, cl *client.Client, r *remote, id string) (answer any, err error) {
	switch {
	case f.dryRun:
		return nil, couldLeave(ctx, cl, r, id)
	case f.abort:
		if err = cl.AbortDecommission(ctx, id); err == nil {
			err = r.say(departure{ID: id, State: "stays"}, "%s stays.", id)
		}
		return nil, err
	case !f.status:
		if err := cl.Decommission(ctx, id, f.acceptLoss); err != nil {
			return nil, err
		}
	}
	return nil, f.follow(ctx, cl, r, id)
}

// follow says how far a member is; with wait, until it is gone.
func (f *decommissionFlags) follow(ctx context.Context, cl *client.Client, r *remote, id string) error {
	last := ""
	for seen := !f.status; ; seen = true { // one that was never a member is a typing error
		d, err := leaving(ctx, cl, id)
		if f.wait && last != "" && (client.Retryable(err) || errors.Is(err, errStaleList)) && pause(ctx, leavingEvery) {
			continue // as while a leader that leaves hands over
		}
		if err != nil {
			return err
		}
		text, gone := d.String(), d.Member == nil
		if gone && !seen {
			return fmt.Errorf("%q is no member: it has left, or never was one", id)
		}
		if text != last {
			if err := r.say(d, "%s", text); err != nil {
				return err
			}
		}
		if last = text; gone || !f.wait {
			return nil
		}
		if !pause(ctx, leavingEvery) {
			return ctx.Err()
		}
	}
}

// couldLeave says whether a member could leave; it is an error if not.
func couldLeave(ctx context.Context, cl *client.Client, r *remote, id string) error {
	check, err := cl.CheckDecommission(ctx, id)
	if err != nil {
		return err
	}
	if !check.WouldDecommission {
		var reasons []string
		for _, b := range check.Reasons {
			reasons = append(reasons, b.Message)
		}
		return fmt.Errorf("%q cannot leave: %s", id, strings.Join(reasons, "; "))
	}
	return r.say(check, "%s can leave. It leads %d partitions and has %d other copies, which move first.", id, check.OwnedPartitions, check.Copies)
}

// departure is how far a member is with leaving.
type departure struct {
	ID     string         `json:"id"`
	State  string         `json:"state"`            // leaving, gone or stays
	Member *client.Member `json:"member,omitempty"` // while it is leaving
}

func leaving(ctx context.Context, cl *client.Client, id string) (departure, error) {
	members, err := cl.Members(ctx, true)
	if err != nil {
		return departure{}, err
	}
	i := slices.IndexFunc(members, func(m client.Member) bool { return m.ID == id })
	switch {
	case i >= 0 && members[i].Draining:
		return departure{ID: id, State: "leaving", Member: &members[i]}, nil
	case !isCurrent(members):
		return departure{}, errStaleList
	case i >= 0:
		return departure{}, errors.New("it is not being decommissioned; --dry-run says whether it could leave, and what to do if not")
	}
	return departure{ID: id, State: "gone"}, nil
}

func (d departure) String() string {
	m := d.Member
	if m == nil {
		return d.ID + " is no member any more: stop it, take its address out of --server, contexts and clients, and keep or remove its volume as you like."
	}
	text := fmt.Sprintf("%s leads %d partitions and has %d other copies", d.ID, m.OwnedPartitions, m.Copies)
	if s := m.NodeStatus; s != nil {
		text += fmt.Sprintf("; it hands on %d messages", s.DispatchBacklog)
	} else {
		text += "; it does not answer"
	}
	if m.Status == "dead" && m.OwnedPartitions+m.Copies+len(m.Blocked) == 0 {
		text += "\n  blocked: it may have messages that nobody else has: bring it back, or give them up with --accept-loss"
	}
	for _, b := range m.Blocked {
		text += "\n  blocked: " + b.Message
	}
	return text
}
