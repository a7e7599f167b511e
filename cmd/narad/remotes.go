package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/narad-mq/narad/client"
	"github.com/narad-mq/narad/internal/base/userfile"
)

func remoteCommand(r *app) *cobra.Command {
	return group("remote", "Manage remotes: other clusters that topics are replicated to (admin only)",
		remoteAdd(r), remoteSet(r), remoteList(r), remoteDescribe(r), remoteTest(r), remoteRemove(r), remoteReencrypt(r))
}

// remoteFlags are the settings of a remote on the command line.
type remoteFlags struct {
	client.RemoteSettings
	caFile              string
	noCA, passwordStdin bool
}

func (f *remoteFlags) register(c *cobra.Command) {
	flags, l := c.Flags(), &f.Limits
	flags.StringVar(&f.URL, "url", "", "URL of the remote cluster: https://host[:port][/path]")
	flags.StringVar(&f.Username, "username", "", "user on the remote cluster; it needs a produce grant and must not be an admin")
	flags.BoolVar(&f.passwordStdin, "remote-password-stdin", false, "read the remote user's password, 24 to 72 bytes, from the first line of standard input")
	flags.StringVar(&f.caFile, "remote-ca-file", "", "PEM file with the CA certificates for the remote, used instead of the system's")
	flags.IntVar(&l.MaxInFlight, "max-in-flight", 0, "maximum batches in flight from each node (default 32)")
	durationVar(c, &l.RequestTimeout, "request-timeout", 0, "timeout of one request (default 30s)")
	durationVar(c, &l.IdleConnTimeout, "idle-conn-timeout", 0, "how long an idle connection is kept (default 30s)")
	durationVar(c, &l.ConnMaxAge, "conn-max-age", 0, "age at which connections are replaced (default 5m)")
	durationVar(c, &l.CheckInterval, "check-interval", 0, "how often a remote child checks its target topic (default 1m)")
	flags.StringVar(&l.Compression, "compression", "", "none or zstd (default none)")
}

// read completes the settings from files and standard input.
func (f *remoteFlags) read(r *app, servers []string) (err error) {
	switch {
	case f.noCA && f.caFile != "":
		return usagef("--remote-ca-file and --no-remote-ca exclude each other")
	case f.noCA:
		f.CAPEM = new("")
	case f.caFile != "":
		pem, err := userfile.ReadPEM(f.caFile)
		if err != nil {
			return fmt.Errorf("--remote-ca-file: %w", err)
		}
		f.CAPEM = new(string(pem))
	}
	switch {
	case !f.passwordStdin && (f.URL != "" || f.Username != "" || f.CAPEM != nil):
		return usagef("--remote-password-stdin is required to set the URL, the user or the CA")
	case !f.passwordStdin:
		return nil
	case r.passwordStdin:
		return usagef("--remote-password-stdin and --password-stdin exclude each other: there is one standard input")
	}
	for _, server := range servers {
		if plaintextHost(server) != "" {
			return usagef("a remote's password is not sent over plain http to %s; use an https:// server URL", server)
		}
	}
	f.Password, err = r.askSecret("password at the remote")
	return err
}

func remoteAdd(r *app) *cobra.Command {
	var f remoteFlags
	c := &cobra.Command{
		Use: "add <name>", Short: "Add a remote", Args: cobra.ExactArgs(1),
		Example: "  narad remote add west --url https://narad.west.example.com --username from-east --remote-password-stdin < password.txt",
		RunE: r.ask("add remote", func(ctx context.Context, cl *client.Client, args []string) (any, error) {
			if f.URL == "" || f.Username == "" {
				return nil, usagef("--url and --username are required")
			}
			if err := f.read(r, cl.Nodes()); err != nil {
				return nil, err
			}
			return cl.CreateRemote(ctx, args[0], f.RemoteSettings)
		}),
	}
	f.register(c)
	return c
}

func remoteSet(r *app) *cobra.Command {
	var f remoteFlags
	c := &cobra.Command{
		Use: "set <name>", Aliases: []string{"rotate"}, Short: "Change a remote, or rotate its password", Args: cobra.ExactArgs(1),
		Long: "Change a remote, or rotate its password. Settings that you do not give keep their values.\n\n" +
			"If another user set the current password, a new password also needs --url, and --remote-ca-file or\n" +
			"--no-remote-ca if the remote has a CA. This ensures that a password is sent only to a destination\n" +
			"chosen by the user who provided it.",
		Example: "  narad remote set west --compression zstd\n  narad remote rotate west --remote-password-stdin < password.txt",
		RunE: r.ask("change remote", func(ctx context.Context, cl *client.Client, args []string) (any, error) {
			if err := f.read(r, cl.Nodes()); err != nil {
				return nil, err
			}
			return cl.UpdateRemote(ctx, args[0], f.RemoteSettings)
		}),
	}
	f.register(c)
	c.Flags().BoolVar(&f.noCA, "no-remote-ca", false, "verify the remote against the system's CAs again")
	return c
}

func remoteList(r *app) *cobra.Command {
	return &cobra.Command{
		Use: "ls", Aliases: []string{"list"}, Short: "List the remotes, and whether the nodes can use them", Args: cobra.NoArgs,
		RunE: r.ask("list remotes", func(ctx context.Context, cl *client.Client, _ []string) (any, error) {
			list, err := cl.Remotes(ctx)
			if err != nil {
				return nil, err
			}
			for _, node := range list.NotAnswering {
				fmt.Fprintf(r.err, "warning: %s is not responding; it may still use an old password or a deleted remote\n", node)
			}
			for _, l := range list.Lingering {
				fmt.Fprintf(r.err, "warning: the deleted remote %q is still on %s\n", l.Name, strings.Join(l.Holding, ", "))
			}
			return nil, showAs(r, list, printRemotes)
		}),
	}
}

func printRemotes(w io.Writer, list client.RemoteList) {
	fmt.Fprintln(w, "REMOTE\tURL\tUSER\tLINKS\tNODES")
	for _, m := range list.Remotes {
		var trouble []string
		for _, n := range m.Nodes {
			if n.State != "ready" || n.LastError != "" {
				trouble = append(trouble, n.Node+": "+cmp.Or(n.LastError, n.State))
			}
		}
		fmt.Fprintf(w, "%s\t%s\t%s\t%d\t%s\n", m.Name, m.URL, m.Username, len(m.Links), cmp.Or(strings.Join(trouble, ", "), "all ready"))
	}
}

func remoteDescribe(r *app) *cobra.Command {
	return &cobra.Command{
		Use: "describe <name>", Short: "Show a remote's limits, remote children and status on each node", Args: cobra.ExactArgs(1),
		Example: "  narad remote describe west",
		RunE: r.ask("describe remote", func(ctx context.Context, cl *client.Client, args []string) (any, error) {
			return cl.DescribeRemote(ctx, args[0])
		}),
	}
}

func printRemote(w io.Writer, m client.Remote) {
	p, l := m.Password, m.Limits
	fmt.Fprintf(w, "remote\t%s\nurl\t%s\nuser\t%s\n", m.Name, m.URL, m.Username)
	fmt.Fprintf(w, "password\tversion %d, fingerprint %s, set by %s at %s\n", m.CredentialVersion, p.Fingerprint, p.SetBy, p.SetAt.Format(time.RFC3339))
	fmt.Fprintf(w, "requests\t%d in flight, timeout %v, compression %s, a check every %v\n", l.MaxInFlight, l.RequestTimeout, l.Compression, l.CheckInterval)
	fmt.Fprintf(w, "connections\tkept idle for %v, replaced after %v\n", l.IdleConnTimeout, l.ConnMaxAge)
	fmt.Fprintf(w, "links\t%s\n", cmp.Or(strings.Join(m.Links, ", "), "none"))
	for _, n := range m.Nodes {
		fmt.Fprintf(w, "node %s\t%s, last error: %s\n", n.Node, n.State, cmp.Or(n.LastError, "none"))
	}
}

func remoteTest(r *app) *cobra.Command {
	var topic, source string
	c := &cobra.Command{
		Use: "test <name> --topic <topic>", Short: "Check that a topic on a remote can accept messages, without sending any", Args: cobra.ExactArgs(1),
		Example: "  narad remote test west --topic orders --source orders",
		RunE: r.ask("test remote", func(ctx context.Context, cl *client.Client, args []string) (any, error) {
			if topic == "" {
				return nil, usagef("--topic is required")
			}
			v, err := cl.TestRemote(ctx, args[0], topic, source)
			if err == nil {
				err = showAs(r, v, printVerdict)
			}
			if err == nil && v.Class != "" {
				err = fmt.Errorf("%s: %s", v.Class, v.Advice)
			}
			return nil, err
		}),
	}
	c.Flags().StringVar(&topic, "topic", "", "the target topic on the remote")
	c.Flags().StringVar(&source, "source", "", "the local topic to replicate; its schema is compared with the target's")
	return c
}

func printVerdict(w io.Writer, v client.RemoteVerdict) {
	fmt.Fprintln(w, "NODE\tRESULT")
	for _, c := range v.Checks {
		fmt.Fprintf(w, "%s\t%s\n", c.Node, cmp.Or(c.Class, c.Result))
	}
	for _, text := range v.Warnings {
		fmt.Fprintln(w, "warning:", text)
	}
}

func remoteRemove(r *app) *cobra.Command {
	var force bool
	c := &cobra.Command{
		Use: "rm <name>", Aliases: []string{"delete"}, Short: "Remove a remote", Args: cobra.ExactArgs(1),
		Example: "  narad remote rm west",
		RunE: r.ask("remove remote", func(ctx context.Context, cl *client.Client, args []string) (any, error) {
			return nil, cl.DeleteRemote(ctx, args[0], force)
		}),
	}
	c.Flags().BoolVar(&force, "force", false, "remove it even if remote children use it; they stall until a remote of this name exists again")
	return c
}

func remoteReencrypt(r *app) *cobra.Command {
	return &cobra.Command{
		Use: "reencrypt", Short: "Re-encrypt the remotes' passwords and the access keys after changing the cluster secret", Args: cobra.NoArgs,
		RunE: r.ask("re-encrypt remotes", func(ctx context.Context, cl *client.Client, _ []string) (any, error) {
			done, err := cl.ReencryptRemotes(ctx)
			if err != nil {
				return nil, err
			}
			const counts = "%d re-encrypted, %d already current, %d failed\n"
			err = r.show(done, func(w io.Writer) {
				fmt.Fprintf(w, counts, len(done.Reencrypted), len(done.AlreadyCurrent), len(done.Failed))
				if keys := done.AccessKeys; keys != nil {
					fmt.Fprintf(w, "access keys: "+counts, len(keys.Reencrypted), len(keys.AlreadyCurrent), len(keys.Failed))
				}
			})
			for _, f := range done.Failed {
				err = errors.Join(err, fmt.Errorf("%s: %s; set NARAD_CLUSTER_SECRET_PREVIOUS on the nodes, or run: narad remote rotate %[1]s", f.Name, f.Reason))
			}
			for _, f := range cmp.Or(done.AccessKeys, &client.ReencryptedKeys{}).Failed {
				err = errors.Join(err, fmt.Errorf("access key %s: %s; set NARAD_CLUSTER_SECRET_PREVIOUS on the nodes, or run: narad user key rm %s %[1]s", f.ID, f.Reason, f.Username))
			}
			return nil, err
		}),
	}
}
