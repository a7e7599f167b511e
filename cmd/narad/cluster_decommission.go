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

// decommissionPollEvery is the poll interval of decommission --wait.
const decommissionPollEvery = 2 * time.Second

// decommissionFlags are the flags of narad cluster decommission.
type decommissionFlags struct {
	dryRun, abort, status, acceptLoss, wait bool
}

func clusterDecommission(r *app) *cobra.Command {
	var f decommissionFlags
	c := &cobra.Command{
		Use: "decommission <id>", Short: "Drain a member and remove it from the cluster", Args: cobra.ExactArgs(1),
		Long: "Drain a member and remove it from the cluster. The member stops accepting messages, its replicas\n" +
			"move to other members, and then it is removed. Keep its data directory until it no longer appears in\n" +
			"'narad cluster members'.",
		Example: "  narad cluster decommission n4 --wait\n  narad cluster decommission n4 --status",
		RunE: r.ask("decommission", func(ctx context.Context, cl *client.Client, args []string) (any, error) {
			return f.run(ctx, cl, r, args[0])
		}),
	}
	c.Flags().BoolVar(&f.dryRun, "dry-run", false, "check whether the member can be decommissioned; change nothing")
	c.Flags().BoolVar(&f.abort, "abort", false, "cancel the decommission")
	c.Flags().BoolVar(&f.status, "status", false, "show the progress of the decommission")
	c.Flags().BoolVar(&f.acceptLoss, "accept-loss", false, "for a dead member with no replicas left: give up the messages that it accepted and no other node has")
	c.Flags().BoolVar(&f.wait, "wait", false, "print progress until the member is removed")
	c.MarkFlagsMutuallyExclusive("dry-run", "abort", "status", "accept-loss")
	return c
}

func (f *decommissionFlags) run(ctx context.Context, cl *client.Client, r *app, id string) (_ any, err error) {
	switch {
	case f.dryRun:
		return nil, checkDecommission(ctx, cl, r, id)
	case f.abort:
		if err = cl.AbortDecommission(ctx, id); err == nil {
			err = r.say(decommissionState{ID: id, State: "stays"}, "The decommission of %s is canceled.", id)
		}
		return nil, err
	case !f.status:
		if err := cl.Decommission(ctx, id, f.acceptLoss); err != nil {
			return nil, err
		}
	}
	return nil, f.follow(ctx, cl, r, id)
}

// follow prints the progress of a decommission: once, or with --wait until the member is removed.
func (f *decommissionFlags) follow(ctx context.Context, cl *client.Client, r *app, id string) error {
	last := ""
	for seen := !f.status; ; seen = true { // an id that was never a member is a typo
		d, err := decommissionStatus(ctx, cl, id)
		if f.wait && last != "" && (client.Retryable(err) || errors.Is(err, errStaleList)) && pause(ctx, decommissionPollEvery) {
			continue // for example while a departing Raft leader transfers leadership
		}
		if err != nil {
			return err
		}
		text, gone := d.String(), d.Member == nil
		if gone && !seen {
			return fmt.Errorf("%q is not a member: it has been removed, or never joined", id)
		}
		if text != last {
			if err := r.say(d, "%s", text); err != nil {
				return err
			}
		}
		if last = text; gone || !f.wait {
			return nil
		}
		if !pause(ctx, decommissionPollEvery) {
			return ctx.Err()
		}
	}
}

// checkDecommission prints the result of a dry run. It returns an error if the member cannot be decommissioned.
func checkDecommission(ctx context.Context, cl *client.Client, r *app, id string) error {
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
	return r.say(check, "%s can leave. It leads %d partitions and has %d follower replicas, which will move first.", id, check.OwnedPartitions, check.Copies)
}

// decommissionState is the progress of a decommission.
type decommissionState struct {
	ID     string         `json:"id"`
	State  string         `json:"state"`            // leaving, gone or stays
	Member *client.Member `json:"member,omitempty"` // while it is leaving
}

func decommissionStatus(ctx context.Context, cl *client.Client, id string) (decommissionState, error) {
	members, err := cl.Members(ctx, true)
	if err != nil {
		return decommissionState{}, err
	}
	i := slices.IndexFunc(members, func(m client.Member) bool { return m.ID == id })
	switch {
	case i >= 0 && members[i].Draining:
		return decommissionState{ID: id, State: "leaving", Member: &members[i]}, nil
	case !isCurrent(members):
		return decommissionState{}, errStaleList
	case i >= 0:
		return decommissionState{}, errors.New("the member is not being decommissioned; use --dry-run to check whether it can be")
	}
	return decommissionState{ID: id, State: "gone"}, nil
}

func (d decommissionState) String() string {
	m := d.Member
	if m == nil {
		return d.ID + " is no longer a member. Stop it and remove its address from --server, contexts and clients. Its data directory is no longer needed."
	}
	text := fmt.Sprintf("%s leads %d partitions and has %d follower replicas", d.ID, m.OwnedPartitions, m.Copies)
	if s := m.NodeStatus; s != nil {
		text += fmt.Sprintf("; it has %d messages left to forward", s.DispatchBacklog)
	} else {
		text += "; it is not responding"
	}
	if m.Status == "dead" && m.OwnedPartitions+m.Copies+len(m.Blocked) == 0 {
		text += "\n  blocked: it may hold messages that no other node has: bring it back, or give them up with --accept-loss"
	}
	for _, b := range m.Blocked {
		text += "\n  blocked: " + b.Message
	}
	return text
}
