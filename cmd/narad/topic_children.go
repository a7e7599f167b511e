package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/narad-mq/narad/client"
)

func topicAttach(r *app) *cobra.Command {
	var to client.AttachRemote
	c := &cobra.Command{
		Use: "attach <parent> <child>", Short: "Make a topic a child of another, so that it gets a copy of every new message", Args: cobra.ExactArgs(2),
		Example: "  narad topic attach orders orders-audit\n  narad topic attach pay-retry-1m pay-retry-1m-due --delay 1m\n" +
			"  narad topic attach orders orders-west --remote west --from unconsumed",
		RunE: r.ask("attach", func(ctx context.Context, cl *client.Client, args []string) (any, error) {
			switch {
			case to.Remote != "":
				return nil, attachRemote(ctx, r, cl, args[0], args[1], to)
			case to != client.AttachRemote{Delay: to.Delay}:
				return nil, usagef("--remote-topic, --from, --lanes and --dry-run need --remote")
			}
			return cl.Attach(ctx, args[0], args[1], to.Delay)
		}),
	}
	f := c.Flags()
	durationVar(c, &to.Delay, "delay", 0, "copy each message this long after it was committed to the parent")
	f.StringVar(&to.Remote, "remote", "", "replicate to this remote cluster (see 'narad remote add'); <child> then names the link and is created locally")
	f.StringVar(&to.Topic, "remote-topic", "", "with --remote: the target topic, which must exist (default: the parent's name)")
	f.StringVar((*string)(&to.From), "from", "", "with --remote: where to start: attach (new messages, the default), unconsumed (the first unacked message) or earliest")
	f.IntVar(&to.Lanes, "lanes", 0, "with --remote: requests in flight per partition, 1 (default) to 8")
	f.BoolVar(&to.DryRun, "dry-run", false, "with --remote: run all checks without attaching")
	return c
}

func topicDetach(r *app) *cobra.Command {
	var force bool
	c := &cobra.Command{
		Use: "detach <parent> <child>", Short: "Stop copying messages to a child; the child keeps its messages", Args: cobra.ExactArgs(2),
		RunE: r.ask("detach", func(ctx context.Context, cl *client.Client, args []string) (any, error) {
			if force {
				return nil, cl.Abandon(ctx, args[0], args[1])
			}
			return nil, cl.Detach(ctx, args[0], args[1])
		}),
	}
	c.Flags().BoolVar(&force, "force", false, "detach a remote child even if it has unsent messages")
	return c
}

func topicChildren(r *app) *cobra.Command {
	var partitions bool
	c := &cobra.Command{
		Use: "children <parent>", Short: "List a topic's children and their lag", Args: cobra.ExactArgs(1),
		RunE: r.ask("children of topic", func(ctx context.Context, cl *client.Client, args []string) (any, error) {
			if partitions {
				return cl.ChildrenByPartition(ctx, args[0])
			}
			return cl.Children(ctx, args[0])
		}),
	}
	c.Flags().BoolVar(&partitions, "partitions", false, "also show the per-partition offsets of remote children")
	return c
}

func printChildren(w io.Writer, list client.Children) {
	var head, local string // of the columns that only remote children have
	if slices.ContainsFunc(list.Children, func(c client.ChildStatus) bool { return c.Remote != nil }) {
		head, local = "\tTARGET\tSTATE", "\t-\t-"
	}
	fmt.Fprintln(w, "NAME\tDELAY\tLAG"+head)
	for _, ch := range list.Children {
		more := local
		if ch.Remote != nil {
			more = fmt.Sprintf("\t%s/%s\t%s", ch.Remote.Name, ch.Remote.Topic, stateText(ch))
		}
		fmt.Fprintf(w, "%s\t%s\t%s%s\n", ch.Name, durationText(ch.Delay), lagText(ch), more)
	}
	for _, ch := range list.Children {
		if len(ch.Partitions) > 0 {
			printRemotePartitions(w, ch)
		}
	}
}

// lagText marks a lag that is only a lower bound.
func lagText(c client.ChildStatus) string {
	if c.LagComplete {
		return fmt.Sprint(c.LagMessages)
	}
	return fmt.Sprintf(">=%d", c.LagMessages)
}

// waitFlags are the flags of topic wait (CLI-5).
type waitFlags struct {
	lagZero, drained          bool
	stable, timeout, interval time.Duration
}

func topicWait(r *app) *cobra.Command {
	var w waitFlags
	c := &cobra.Command{
		Use: "wait <parent> <child>", Short: "Wait until a child has caught up with its parent", Args: cobra.ExactArgs(2),
		Long: "Wait until a child has caught up with its parent. Exits with 0, with 1 after --timeout, or\n" +
			"immediately with 2 if a remote child is paused or needs an operator.\n\n" +
			"The lag counts as zero only if every partition has reported it. It does not include messages that\n" +
			"were accepted but are not yet committed to the parent.",
		Example: "  narad topic wait orders orders-audit --lag-zero --stable 10s",
		RunE: r.ask("wait for", func(ctx context.Context, cl *client.Client, args []string) (any, error) {
			if w.lagZero == w.drained {
				return nil, usagef("choose one condition to wait for: --lag-zero or --source-drained")
			}
			if w.interval <= 0 || w.timeout <= 0 || w.stable < 0 {
				return nil, usagef("--interval and --timeout must be positive, --stable not negative")
			}
			return nil, w.wait(ctx, cl, args[0], args[1])
		}),
	}
	f := c.Flags()
	f.BoolVar(&w.lagZero, "lag-zero", false, "wait until every partition reports a lag of 0")
	f.BoolVar(&w.drained, "source-drained", false, "wait until the parent's consumers have acked every message before a remote child's start point")
	durationVar(c, &w.stable, "stable", 0, "require the condition to hold for this long")
	durationVar(c, &w.timeout, "timeout", 30*time.Minute, "give up after this long")
	durationVar(c, &w.interval, "interval", 2*time.Second, "time between checks")
	return c
}

// lister is the part of the client that wait needs.
type lister interface {
	Children(ctx context.Context, parent string) (client.Children, error)
}

// wait polls until the condition has held for w.stable. A failed request restarts that time, as a lag does.
func (w waitFlags) wait(ctx context.Context, cl lister, parent, child string) error {
	deadline := time.Now().Add(w.timeout)
	var since time.Time // when the condition began to hold; zero = it did not hold at the last check
	var last error
	for {
		zero, err := w.reached(ctx, cl, parent, child)
		switch {
		case err != nil && !client.Retryable(err):
			return err
		case !zero:
			since, last = time.Time{}, err
		case since.IsZero():
			since = time.Now()
		}
		if zero && time.Since(since) >= w.stable {
			return nil
		}
		left := time.Until(deadline)
		if left <= 0 {
			what := "the lag was not 0"
			if w.drained {
				what = "the parent was not drained"
			}
			if w.stable > 0 {
				what += " for " + w.stable.String()
			}
			return errors.Join(fmt.Errorf("%s within %s: see 'narad topic children %s'", what, w.timeout, parent), last)
		}
		if !pause(ctx, min(w.interval, left)) {
			return ctx.Err()
		}
	}
}

// errStuck ends a wait for a condition that cannot be reached without an operator.
var errStuck = errors.New("the child will not resume by itself")

func (w waitFlags) reached(ctx context.Context, cl lister, parent, child string) (bool, error) {
	list, err := cl.Children(ctx, parent)
	if err != nil {
		return false, err
	}
	for _, c := range list.Children {
		switch {
		case c.Name != child:
		case c.Remote != nil && (c.NeedsAttention || c.Remote.Paused):
			return false, fmt.Errorf("%w: %s", errStuck, stateText(c))
		case w.drained && c.Remote == nil:
			return false, fmt.Errorf("--source-drained is for remote children, and %q is a local one", child)
		case w.drained:
			return c.SourceDrained, nil
		default:
			return c.LagComplete && c.LagMessages == 0, nil
		}
	}
	return false, fmt.Errorf("%q is not a child of %q", child, parent)
}
