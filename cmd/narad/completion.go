package main

import (
	"context"
	"io"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/narad-mq/narad/client"
	"github.com/narad-mq/narad/internal/base/model"
)

const (
	// completionTimeout bounds all requests of one completion, unless completionTimeoutEnv sets another time.
	completionTimeout    = 2 * time.Second
	completionTimeoutEnv = "NARAD_COMPLETION_TIMEOUT"
	// completionsMax bounds what a shell gets, because the completion scripts loop over it in shell code.
	completionsMax = 500
)

// topicFlags lists the flags that take the name of an existing topic of this cluster, by command.
var topicFlags = map[string][]string{
	"narad topic create":  {"parent", "dead-letter-topic"},
	"narad topic alter":   {"dead-letter-topic"},
	"narad topic redrive": {"to"},
	"narad remote test":   {"source"},
	"narad bench produce": {"topic"},
	"narad bench consume": {"topic"},
	"narad bench e2e":     {"topic"},
}

// addCompletion adds the completion command, and makes every argument and flag that takes a topic or a context
// offer their names.
func addCompletion(r *app) {
	// Cobra would add the command only when it runs, too late for strict: an unknown shell would exit with 0.
	r.root.InitDefaultCompletionCmd()
	eachCommand(r.root, func(c *cobra.Command) {
		if c.CommandPath() == "narad completion" {
			c.Short = "Print the completion script for bash, zsh, fish or PowerShell"
			c.RunE = func(c *cobra.Command, _ []string) error { return c.Help() }
		}
		if !c.HasSubCommands() && c.ValidArgsFunction == nil {
			c.ValidArgsFunction = r.completeArgument
		}
		// Registering fails only for a flag that does not exist, which the tests find.
		for _, flag := range topicFlags[c.CommandPath()] {
			_ = c.RegisterFlagCompletionFunc(flag, r.completeTopic)
		}
		if c.Flags().Lookup("grant") != nil {
			_ = c.RegisterFlagCompletionFunc("grant", r.completeGrant)
		}
	})
	_ = r.root.RegisterFlagCompletionFunc("ctx", completeContext)
}

// eachCommand calls visit for cmd and every command below it.
func eachCommand(cmd *cobra.Command, visit func(*cobra.Command)) {
	visit(cmd)
	for _, sub := range cmd.Commands() {
		eachCommand(sub, visit)
	}
}

// lenientValue is a flag value that ignores what it cannot parse.
type lenientValue struct{ pflag.Value }

// Set implements pflag.Value.
func (v lenientValue) Set(s string) error {
	_ = v.Value.Set(s)
	return nil
}

// ignoreFlagErrors keeps a rejected flag value from ending a completion. Cobra parses the line twice, so even a
// correct --partition would be rejected, as a repeat.
func ignoreFlagErrors(root *cobra.Command) {
	eachCommand(root, func(c *cobra.Command) {
		c.Flags().VisitAll(func(f *pflag.Flag) { f.Value = lenientValue{f.Value} })
	})
}

// placeholder matches an argument in a usage line: <topic>, [message] or FILE.
var placeholder = regexp.MustCompile(`<[^>]+>|\[\w+\]|[A-Z_]{2,}`)

// arguments returns the placeholders of a command's positional arguments.
func arguments(c *cobra.Command) []string {
	positional, _, _ := strings.Cut(c.Use, " --")
	return placeholder.FindAllString(positional, -1)
}

// completeArgument completes a positional argument by its placeholder in the usage line.
func (r *app) completeArgument(c *cobra.Command, args []string, typed string) ([]string, cobra.ShellCompDirective) {
	var arg string
	if all := arguments(c); len(args) < len(all) {
		arg = all[len(args)]
	}
	switch parent := c.Parent().Name(); {
	case arg == "FILE", arg == "<dir>", arg == "<directory>", c.Name() == "migrate":
		return nil, cobra.ShellCompDirectiveDefault
	case arg == "<name>" && parent == "ctx":
		return completeContext(c, args, typed)
	case arg == "<topic>", arg == "<parent>", arg == "<name>" && parent == "topic" && c.Name() != "create":
		return r.completeTopic(c, args, typed)
	case arg == "<child>" && c.Name() == "attach":
		if !c.Flags().Changed("remote") { // a remote child gets a new name
			return r.completeTopic(c, args, typed)
		}
	case arg == "<child>", arg == "<remote child>":
		return r.completeChild(c, args[0], typed, arg == "<remote child>" || c.Name() == "skip")
	}
	return nil, cobra.ShellCompDirectiveNoFileComp
}

func completeContext(_ *cobra.Command, _ []string, typed string) ([]string, cobra.ShellCompDirective) {
	saved, _ := loadContexts() // the command reports a damaged file
	return offer(slices.Collect(maps.Keys(saved.Contexts)), typed)
}

func (r *app) completeTopic(c *cobra.Command, _ []string, typed string) ([]string, cobra.ShellCompDirective) {
	return offer(r.lookUp(c.Context(), func(ctx context.Context, cl *client.Client) (names []string, _ error) {
		for t, err := range cl.TopicsWithPrefix(ctx, typed) {
			if err != nil {
				return nil, err
			}
			names = append(names, t.Name)
		}
		return names, nil
	}), typed)
}

func (r *app) completeChild(c *cobra.Command, parent, typed string, onlyRemote bool) ([]string, cobra.ShellCompDirective) {
	return offer(r.lookUp(c.Context(), func(ctx context.Context, cl *client.Client) (names []string, _ error) {
		list, err := cl.Children(ctx, parent)
		for _, child := range list.Children {
			if child.Remote != nil || !onlyRemote {
				names = append(names, child.Name)
			}
		}
		return names, err
	}), typed)
}

// completeGrant completes action:topic[,topic].
func (r *app) completeGrant(c *cobra.Command, args []string, typed string) ([]string, cobra.ShellCompDirective) {
	if !strings.Contains(typed, ":") {
		actions := slices.DeleteFunc([]string{"admin", "consume:", "create:", "produce:", "read:"},
			func(action string) bool { return !strings.HasPrefix(action, typed) })
		return actions, cobra.ShellCompDirectiveNoFileComp | cobra.ShellCompDirectiveNoSpace
	}
	start := strings.LastIndexAny(typed, ":,") + 1
	names, directive := r.completeTopic(c, args, typed[start:])
	for i := range names {
		names[i] = typed[:start] + names[i]
	}
	return names, directive
}

// lookUp asks the command line's server for names, without a prompt or any output. After an error or the
// timeout it returns none, because a shell would complete part of a list as if it were the whole.
func (r *app) lookUp(ctx context.Context, list func(context.Context, *client.Client) ([]string, error)) []string {
	timeout, err := model.ParseDuration(getenv(completionTimeoutEnv))
	if err != nil || timeout <= 0 {
		timeout = completionTimeout
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	l, err := r.completionLogin(ctx)
	if err != nil {
		return nil
	}
	// Each node gets one attempt, and a node that hangs leaves half of the time to the others.
	nodes := strings.Count(l.Server, ",") + 1
	cl, err := l.client(client.WithLogger(warnings(io.Discard)), client.WithTimeout(timeout/time.Duration(min(nodes, 2))),
		client.WithRetries(nodes), client.WithBackoff(time.Millisecond, time.Millisecond), client.WithBreaker(1, timeout))
	if err != nil {
		return nil
	}
	defer cl.Close()
	names, err := list(ctx, cl)
	if err != nil {
		return nil
	}
	return names
}

// completionLogin is login for a line that is still being typed. It has no credentials while the user's password
// is unknown, because each wrong guess would count towards locking that user out.
func (r *app) completionLogin(ctx context.Context) (login, error) {
	l, err := r.configuredLogin()
	if err != nil {
		return l, err
	}
	switch {
	case r.passwordStdin:
		l.Password = ""
	case r.given("password"):
		l.Password = r.password
	case getenv("NARAD_PASS") == "" && l.User != r.contextUser():
		l.Password = ""
	}
	if l.Password == "" {
		l.User = ""
	}
	l.Password = acceptedPassword(ctx, l, io.Discard)
	return l, nil
}

// contextUser returns the user of the context that the command line uses.
func (r *app) contextUser() string {
	saved, _ := loadContexts()
	if r.given("ctx") {
		return saved.Contexts[r.ctx].User
	}
	return saved.Contexts[saved.Current].User
}

// shellSafe matches the characters of topic and context names. The completion scripts expand what they are
// given, so nothing else from a server or a file may reach them.
var shellSafe = regexp.MustCompile(`^[A-Za-z0-9._-]+$`)

// offer returns the names that start with typed. If there are too many, it shortens them to the longest
// beginnings that fit, so that every name stays within reach.
func offer(names []string, typed string) ([]string, cobra.ShellCompDirective) {
	names = slices.DeleteFunc(names, func(name string) bool {
		return !strings.HasPrefix(name, typed) || !shellSafe.MatchString(name)
	})
	slices.Sort(names)
	if len(names) <= completionsMax {
		return names, cobra.ShellCompDirectiveNoFileComp
	}
	var fitting []string
	for length := len(typed) + 1; ; length++ {
		var starts []string
		whole := true
		for _, name := range names {
			starts, whole = append(starts, name[:min(length, len(name))]), whole && len(name) <= length
		}
		if starts = slices.Compact(starts); len(starts) <= completionsMax {
			fitting = starts
		}
		if len(starts) > completionsMax || whole {
			return fitting, cobra.ShellCompDirectiveNoFileComp | cobra.ShellCompDirectiveNoSpace
		}
	}
}
