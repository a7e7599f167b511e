// Command narad is the Narad server (narad serve, narad server start) and the command-line client of its HTTP
// API (most other commands).
package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"strconv"
	"strings"
	"syscall"

	"github.com/spf13/cobra"
)

// Exit codes (docs/cli.md).
const (
	exitOK      = 0
	exitFailure = 1
	exitStuck   = 2 // the awaited condition needs an operator
	exitUsage   = 64
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	code := run(ctx, os.Args[1:], stdio{in: untilInterrupted(ctx, os.Stdin), out: os.Stdout, err: os.Stderr})
	stop()
	os.Exit(code)
}

// stdio is where a command reads and writes.
type stdio struct {
	in       io.Reader
	out, err io.Writer
}

// usageError marks a mistake in the command line itself.
type usageError struct{ error }

func (u usageError) Unwrap() error { return u.error }

func usagef(format string, args ...any) error { return usageError{fmt.Errorf(format, args...)} }

// run executes one command line and returns its exit code; errors go to standard
// error as "narad: <message>".
func run(ctx context.Context, args []string, io stdio) int {
	root := newRoot(io)
	root.SetArgs(args)
	cmd, err := root.ExecuteContextC(ctx)
	io.err = stoppable(ctx, io.err)
	switch {
	case err == nil:
		return exitOK
	case errors.As(err, &usageError{}):
		fmt.Fprintf(io.err, "narad: %v\nRun '%s --help' for usage.\n", errorText(err), cmd.CommandPath())
		return exitUsage
	case errors.Is(err, context.Canceled) && ctx.Err() != nil:
		return exitFailure
	}
	fmt.Fprintf(io.err, "narad: %v\n", errorText(err))
	if text := advice(err, root); text != "" {
		fmt.Fprintln(io.err, text)
	}
	if errors.Is(err, errStuck) {
		return exitStuck
	}
	return exitFailure
}

func newRoot(io stdio) *cobra.Command {
	root := &cobra.Command{
		Use:   "narad",
		Short: "A durable work queue over plain HTTP, in one binary",
		Long: "Narad is a durable work queue over plain HTTP, in one binary.\n\n" +
			"Producers write to partitioned topics. Consumers lease messages, ack them, and get unacked\nmessages again after the topic's visibility timeout.",
		Example:       "  narad server start --dev\n  narad topic create orders\n  narad produce orders '{\"id\":1}'\n  narad consume orders --ack --wait 5s",
		SilenceErrors: true,
		SilenceUsage:  true,
		Args:          cobra.NoArgs,
	}
	root.SetIn(io.in)
	root.SetOut(io.out)
	root.SetErr(io.err)
	root.SetFlagErrorFunc(flagError)
	r := newApp(io, root)
	addVersionFlag(root, r)
	// Only client commands use these writers: a node keeps logging for as long as it takes to stop.
	root.PersistentPreRun = func(cmd *cobra.Command, _ []string) {
		r.out, r.err = stoppable(cmd.Context(), io.out), stoppable(cmd.Context(), io.err)
		if cmd.Name() == cobra.ShellCompRequestCmd {
			ignoreFlagErrors(root)
		}
	}
	root.AddCommand(
		serveCommand(io), serverCommand(r), versionCommand(r), contextCommand(r),
		topicCommand(r), produceCommand(r), cancelCommand(r), consumeCommand(r), subscribeCommand(r), replayCommand(r),
		ackCommand(r), nackCommand(r), extendCommand(r),
		userCommand(r), remoteCommand(r), clusterCommand(r), benchCommand(r),
		backupCommand(r), restoreCommand(r), migrateCommand(r), manCommand(),
	)
	addCompletion(r)
	strict(root)
	decimalFlags(root)
	return root
}

// flagValues describes what each strconv parser accepts, because its own errors use Go's terms.
var flagValues = map[string]string{"ParseInt": "a whole number", "ParseFloat": "a number", "ParseBool": "true or false"}

// flagError turns a flag error into a usage error. If the subcommand is unknown too, it reports that instead.
func flagError(cmd *cobra.Command, err error) error {
	if bad, ok := errors.AsType[*strconv.NumError](err); ok {
		want := "want " + flagValues[bad.Func]
		if errors.Is(bad, strconv.ErrRange) {
			want += " of fewer digits"
		}
		err = errors.New(strings.TrimSuffix(err.Error(), bad.Error()) + want)
	}
	if cmd.HasSubCommands() {
		err = cmp.Or(cmd.ValidateArgs(cmd.Flags().Args()), err)
	}
	return usageError{err}
}

// strict turns a wrong number of arguments and an unknown subcommand into usage errors.
func strict(cmd *cobra.Command) {
	if check := cmd.Args; check != nil {
		cmd.Args = func(c *cobra.Command, args []string) error {
			if err := check(c, args); err != nil {
				return usagef("%w%s", err, didYouMean(c, args))
			}
			return nil
		}
	}
	for _, sub := range cmd.Commands() {
		strict(sub)
	}
}

// group returns a command that only holds subcommands. Without one it prints its help.
func group(use, short string, subs ...*cobra.Command) *cobra.Command {
	c := &cobra.Command{
		Use: use, Short: short, Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	c.AddCommand(subs...)
	return c
}
