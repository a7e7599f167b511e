// Command peers measures Narad beside Redis Streams (one node) and NATS JetStream (three nodes), and prints
// the results as Markdown tables. It starts every server itself, on loopback, and runs only on Linux.
// BENCHMARKS.md describes the method.
//
// The driver shares the processors with the servers, so a heavy client would slow down its own server. All
// three clients are therefore built alike, on [conn]: one goroutine per connection writes a request and scans
// the response in place.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"
)

// options holds the command line.
type options struct {
	narad       []string // binaries, each with a column of its own
	redis, nats string   // binaries
	systems     []string
	nodes       []string
	auth        []string
	rows        []string
	duration    time.Duration
	rounds      int
	dir         string
	profiles    string
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := run(ctx, os.Args[1:], os.Stdout, os.Stderr)
	stop()
	if err != nil && !errors.Is(err, flag.ErrHelp) {
		fmt.Fprintln(os.Stderr, "peers:", err)
		os.Exit(1)
	}
}

// run prints each table to out as soon as it is measured.
func run(ctx context.Context, args []string, out, progress io.Writer) error {
	opts, err := parseOptions(args, progress)
	if err != nil {
		return err
	}
	for _, auth := range opts.auth {
		for _, nodes := range opts.nodes {
			t := table{replicated: nodes == "3", auth: auth == "on"}
			if err := t.measure(ctx, opts, progress); err != nil {
				return fmt.Errorf("%s: %w", t.title(), err)
			}
			t.print(out, opts.rows)
		}
	}
	return nil
}

func parseOptions(args []string, usage io.Writer) (options, error) {
	var opts options
	flags := flag.NewFlagSet("peers", flag.ContinueOnError)
	flags.SetOutput(usage)
	narad := flags.String("narad", "narad", "the narad `binary`, or several separated by commas, to compare builds")
	flags.StringVar(&opts.redis, "redis", "redis-server", "the redis-server `binary`")
	flags.StringVar(&opts.nats, "nats", "nats-server", "the nats-server `binary`")
	seconds := flags.Float64("seconds", 1.5, "how long the producers of one run send")
	flags.IntVar(&opts.rounds, "rounds", 3, "runs for each figure, which is their median")
	flags.StringVar(&opts.dir, "dir", ".", "a `directory` on the disk to measure; the servers' data is removed from it afterwards")
	flags.StringVar(&opts.profiles, "profiles", "", "write a CPU profile of each run of Narad's first node to this `directory`")

	// subset defines a flag that selects some of its choices, and by default all.
	subset := func(selected *[]string, name, what string, choices ...string) {
		*selected = choices
		all := strings.Join(choices, ",")
		flags.Func(name, what+": a `list` out of "+all+" (default all)", func(list string) error {
			*selected = strings.Split(list, ",")
			for _, choice := range *selected {
				if !slices.Contains(choices, choice) {
					return fmt.Errorf("%q is not one of %s", choice, all)
				}
			}
			return nil
		})
	}
	subset(&opts.systems, "systems", "the systems to measure", "narad", "redis", "nats")
	subset(&opts.nodes, "nodes", "the tables, by number of nodes", "1", "3")
	subset(&opts.auth, "auth", "the tables, by authentication", "off", "on")
	subset(&opts.rows, "rows", "the rows", rowNames()...)

	if err := flags.Parse(args); err != nil {
		return opts, err
	}
	switch {
	case flags.NArg() > 0:
		return opts, fmt.Errorf("unexpected argument %q", flags.Arg(0))
	case !(*seconds > 0 && *seconds <= maxSeconds):
		return opts, fmt.Errorf("-seconds must be more than 0 and at most %d", maxSeconds)
	case opts.rounds < 1:
		return opts, errors.New("-rounds must be at least 1")
	}
	opts.narad = strings.Split(*narad, ",")
	opts.duration = time.Duration(*seconds * float64(time.Second))
	return opts, nil
}
