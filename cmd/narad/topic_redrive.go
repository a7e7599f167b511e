package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/narad-mq/narad/client"
)

const (
	redrivePoll     = 200 * time.Millisecond
	redriveLineGap  = 2 * time.Second // between progress lines, where they cannot be overwritten
	redriveRetryFor = time.Minute     // while no node shows the task
	redriveBarWidth = 30
)

func topicRedrive(r *app) *cobra.Command {
	var o client.RedriveOptions
	var status, cancel, noWait bool
	c := &cobra.Command{
		Use: "redrive <topic>", Short: "Move dead letters back to their source, or any topic's messages to another topic", Args: cobra.ExactArgs(1),
		Long: "Move the messages that a topic has now back to the topics where they died, or to --to.\n" +
			"The servers do the work. This command shows its progress, and Ctrl-C leaves it running.\n" +
			"The exit code is 1 if a message could not be moved, or the task did not complete.",
		Example: "  narad topic redrive orders.dead\n  narad topic redrive orders.dead --to orders-retry --max-per-second 100 --limit 1000\n" +
			"  narad topic redrive orders.dead --status\n  narad topic redrive orders.dead --cancel",
	}
	c.PreRunE = func(*cobra.Command, []string) error {
		if status && cancel || (status || cancel) && (noWait || o != client.RedriveOptions{}) {
			return usagef("--status and --cancel exclude each other, and the flags that start a redrive")
		}
		return nil
	}
	c.RunE = r.ask("redrive", func(ctx context.Context, cl *client.Client, args []string) (any, error) {
		topic := args[0]
		if cancel {
			if err := cl.CancelRedrive(ctx, topic, ""); err != nil {
				return nil, err
			}
		}
		if status || cancel {
			tasks, err := cl.Redrives(ctx, topic)
			switch {
			case err != nil:
				return nil, err
			case cancel:
				return nil, showAs(r, tasks[0], printRedrive)
			}
			return nil, showAs(r, tasks, printRedrives)
		}
		task, err := cl.Redrive(ctx, topic, o)
		if err == nil && !noWait {
			task, err = followRedrive(ctx, r, cl, topic, task)
		}
		if err == nil {
			err = showAs(r, task, printRedrive)
		}
		if err != nil || noWait {
			return nil, err
		}
		return nil, redriveOutcome(task)
	})
	f := c.Flags()
	f.StringVar(&o.To, "to", "", "move the messages to this topic (default: each to the topic where it died)")
	f.IntVar(&o.MaxPerSecond, "max-per-second", 0, "move at most this many messages a second (0 = no limit)")
	f.Int64Var(&o.Limit, "limit", 0, "move at most this many messages (0 = all)")
	f.BoolVar(&noWait, "no-wait", false, "start the redrive and return")
	f.BoolVar(&status, "status", false, "show the last 10 redrives instead")
	f.BoolVar(&cancel, "cancel", false, "cancel the running redrive instead")
	return c
}

func redriveOutcome(t client.RedriveTask) error {
	switch {
	case t.State != "completed":
		return fmt.Errorf("the task ended as %s", t.State)
	case t.Failed > 0:
		return fmt.Errorf("%d message(s) could not be moved, and stay in the topic", t.Failed)
	}
	return nil
}

// followRedrive shows a task's progress on standard error, and returns the task once it has ended.
func followRedrive(ctx context.Context, r *app, cl *client.Client, topic string, task client.RedriveTask) (_ client.RedriveTask, err error) {
	show := redriveProgress{to: r.err, terminal: interactive(r.err)}
	for seen := time.Now(); task.Active() && err == nil; {
		show.update(task, time.Now())
		pause(ctx, redrivePoll)
		var tasks []client.RedriveTask
		tasks, err = cl.Redrives(ctx, topic)
		if i := slices.IndexFunc(tasks, func(t client.RedriveTask) bool { return t.ID == task.ID }); i >= 0 {
			task, seen = tasks[i], time.Now()
		} else if ctx.Err() == nil && time.Since(seen) < redriveRetryFor && (err == nil || client.Retryable(err)) {
			err = nil
		} else if err == nil {
			err = errors.New("the server no longer shows the task")
		}
	}
	show.end()
	if task.Active() && !errors.Is(err, client.ErrNotFound) {
		fmt.Fprintf(r.err, "The redrive keeps running. See it with 'narad topic redrive %s --status', or stop it with --cancel.\n", printable(topic, true))
	}
	if task.Active() && ctx.Err() != nil {
		err = ctx.Err()
	}
	return task, err
}

// redriveProgress draws a bar on a terminal, and otherwise prints a line from time to time.
type redriveProgress struct {
	to       io.Writer
	terminal bool
	last     string
	lastAt   time.Time
}

func (p *redriveProgress) update(t client.RedriveTask, now time.Time) {
	line := redriveCounts(t)
	switch {
	case line == p.last:
		return
	case p.terminal:
		done := max(0, t.Moved+t.Failed)
		filled := int(redriveBarWidth * float64(done) / float64(max(1, done+max(0, t.Left))))
		fmt.Fprintf(p.to, "\r[%s%s] %s\x1b[K", strings.Repeat("=", filled), strings.Repeat(" ", redriveBarWidth-filled), line)
	case now.Sub(p.lastAt) < redriveLineGap:
		return
	default:
		fmt.Fprintln(p.to, line)
	}
	p.last, p.lastAt = line, now
}

// end erases the bar.
func (p *redriveProgress) end() {
	if p.terminal && p.last != "" {
		fmt.Fprint(p.to, "\r\x1b[K")
	}
}

func redriveCounts(t client.RedriveTask) string {
	return fmt.Sprintf("%d moved, %d left, %d failed", t.Moved, t.Left, t.Failed)
}

func printRedrive(w io.Writer, t client.RedriveTask) {
	fmt.Fprintf(w, "redrive %s %s: %s\n", t.ID, t.State, redriveCounts(t))
	printRedriveFailures(w, t)
}

func printRedriveFailures(w io.Writer, t client.RedriveTask) {
	if t.Error != "" {
		fmt.Fprintln(w, "error:", printable(t.Error, true))
	}
	if t.LastFailure != "" {
		fmt.Fprintln(w, "last failure:", printable(t.LastFailure, true))
	}
}

func printRedrives(w io.Writer, tasks []client.RedriveTask) {
	fmt.Fprintln(w, "ID\tSTARTED\tTO\tSTATE\tMOVED\tLEFT\tFAILED")
	for _, t := range tasks {
		to := t.To
		if to == "" {
			to = "(source)"
		}
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%d\t%d\t%d\n", t.ID, time.UnixMilli(t.StartedAt).Format(time.DateTime), to, t.State, t.Moved, t.Left, t.Failed)
	}
	printRedriveFailures(w, tasks[0])
}
