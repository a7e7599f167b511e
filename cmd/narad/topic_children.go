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

func topicAttach(r *remote) *cobra.Command {
	var to client.AttachRemote
	c := &cobra.Command{
		Use: "attach <parent> <child>", Short: "Copy what is produced to a topic into another from now on", Args: cobra.ExactArgs(2),
		Example: "  narad topic attach orders orders-audit\n  narad topic attach pay-retry-1m pay-retry-1m-due --delay 1m\n" +
			"  narad topic attach orders orders-west --remote west --from unconsumed",
		RunE: r.ask("attach", func(ctx context.Context, cl *client.Client, args []string) (any, error) {
			switch {
			case to.Remote != "":
				return nil, attachRemote(ctx, r, cl, args[0], args[1], to)
			case to != client.AttachRemote{Delay: to.Delay}:
				return nil, usageError{errors.New("--remote-topic, --from, --lanes and --dry-run need --remote")}
			}
			return cl.Attach(ctx, args[0], args[1], to.Delay)
		}),
	}
	f := c.Flags()
	durationVar(c, &to.Delay, "delay", 0, "copy each message this long after it was committed to the parent")
	f.StringVar(&to.Remote, "remote", "", "copy to this other cluster ('narad remote add'); the child is made here, as the name of the link")
	f.StringVar(&to.Topic, "remote-topic", "", "the topic there, which has to exist (default: the parent's name)")
	f.StringVar((*string)(&to.From), "from", "", "begin at the attach (default), the first unconsumed message or the earliest: attach, unconsumed, earliest")
	f.IntVar(&to.Lanes, "lanes", 0, "requests in flight for each partition, 1 (default) to 8")
	f.BoolVar(&to.DryRun, "dry-run", false, "check everything, and attach nothing")
	return c
}

func topicDetach(r *remote) *cobra.Command {
	var force bool
	c := &cobra.Command{
		Use: "detach <parent> <child>", Short: "Stop copying; the child keeps what it has", Args: cobra.ExactArgs(2),
		RunE: r.ask("detach", func(ctx context.Context, cl *client.Client, args []string) (any, error) {
			if force {
				return nil, cl.Abandon(ctx, args[0], args[1])
			}
			return nil, cl.Detach(ctx, args[0], args[1])
		}),
	}
	c.Flags().BoolVar(&force, "force", false, "abandon what a remote child has not sent")
	return c
}

func topicChildren(r *remote) *cobra.Command {
	var partitions bool
	c := &cobra.Command{
		Use: "children <parent>", Short: "List a topic's children and how far behind they are", Args: cobra.ExactArgs(1),
		RunE: r.ask("children of topic", func(ctx context.Context, cl *client.Client, args []string) (any, error) {
			if partitions {
				return cl.ChildrenByPartition(ctx, args[0])
			}
			return cl.Children(ctx, args[0])
		}),
	}
	c.Flags().BoolVar(&partitions, "partitions", false, "with the offsets of each partition of remote children")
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

// waitFlags are what topic wait waits for and how (CLI-5).
type waitFlags struct {
	lagZero, drained          bool
	stable, timeout, interval time.Duration
}

func topicWait(r *remote) *cobra.Command {
	var w waitFlags
	c := &cobra.Command{
		Use: "wait <parent> <child>", Short: "Wait until a child has everything its parent has", Args: cobra.ExactArgs(2),
		Long: "Wait until a child has everything its parent has: exit code 0, or 1 after --timeout,\n" +
			"or 2 at once if a remote child is paused or needs a person.\n\n" +
			"A lag that some partition did not report never counts as zero. Messages that were\n" +
			"accepted and are not committed to the parent yet are not part of the lag.",
		Example: "  narad topic wait orders orders-audit --lag-zero --stable 10s",
		RunE: r.ask("wait for", func(ctx context.Context, cl *client.Client, args []string) (any, error) {
			if w.lagZero == w.drained {
				return nil, usageError{errors.New("say what to wait for: --lag-zero or --source-drained")}
			}
			if w.interval <= 0 || w.timeout <= 0 || w.stable < 0 {
				return nil, usageError{errors.New("--interval and --timeout must be positive, --stable not negative")}
			}
			return nil, w.wait(ctx, cl, args[0], args[1])
		}),
	}
	f := c.Flags()
	f.BoolVar(&w.lagZero, "lag-zero", false, "wait for a lag of 0, reported by every partition")
	f.BoolVar(&w.drained, "source-drained", false, "wait until the parent's consumers have acked all that a remote child does not get")
	durationVar(c, &w.stable, "stable", 0, "for this long without interruption")
	durationVar(c, &w.timeout, "timeout", 30*time.Minute, "give up after this long")
	durationVar(c, &w.interval, "interval", 2*time.Second, "ask this often")
	return c
}

// lister is the part of the client that wait needs.
type lister interface {
	Children(ctx context.Context, parent string) (client.Children, error)
}

// wait asks until the lag has been 0 for as long as wanted. An answer that could not be
// had interrupts the time, like a lag.
func (w waitFlags) wait(ctx context.Context, cl lister, parent, child string) error {
	deadline := time.Now().Add(w.timeout)
	var since time.Time // of the first zero in a row; zero = the last answer was none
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
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(min(w.interval, left)):
		}
	}
}

// errStuck ends a wait that time alone does not.
var errStuck = errors.New("it does not go on by itself")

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
	return false, fmt.Errorf("%q is no child of %q", child, parent)
}
