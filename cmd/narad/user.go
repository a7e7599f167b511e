package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/narad-mq/narad/client"
)

func userCommand(r *app) *cobra.Command {
	return group("user", "Manage users, their grants and their access keys",
		userAdd(r), userGrant(r), userPassword(r), userList(r), userRemove(r), userKeyCommand(r))
}

// parseGrants reads --grant action:pattern[,pattern] texts; admin takes no patterns.
func parseGrants(texts []string) ([]client.Grant, error) {
	grants := make([]client.Grant, 0, len(texts))
	for _, text := range texts {
		action, patterns, _ := strings.Cut(text, ":")
		g := client.Grant{Action: client.Action(action)}
		switch g.Action {
		case client.ActionProduce, client.ActionConsume, client.ActionRead, client.ActionCreate:
			if patterns == "" {
				return nil, usagef("--grant %q: want %s:<pattern>[,<pattern>]", text, action)
			}
			g.Patterns = strings.Split(patterns, ",")
		case client.ActionAdmin:
			if patterns != "" {
				return nil, usagef("--grant %q: admin takes no patterns", text)
			}
		default:
			return nil, usagef("--grant %q: want produce, consume, read, create or admin", text)
		}
		grants = append(grants, g)
	}
	return grants, nil
}

// newPassword holds the flags that set an account's password.
type newPassword struct {
	text  string
	stdin bool
}

// register adds the flags to c, and makes c read the password into p.text before it runs.
func (p *newPassword) register(c *cobra.Command, r *app) {
	c.PreRunE = func(*cobra.Command, []string) (err error) {
		p.text, err = p.read(r)
		return err
	}
	c.Flags().StringVar(&p.text, "user-password", "", "the account's password; visible to other processes")
	c.Flags().BoolVar(&p.stdin, "user-password-stdin", false, "read the account's password from the first line of standard input")
}

func (p *newPassword) read(r *app) (string, error) {
	switch {
	case p.stdin && r.passwordStdin:
		return "", usagef("--user-password-stdin and --password-stdin exclude each other: there is one standard input")
	case p.stdin && p.text != "":
		return "", usagef("--user-password and --user-password-stdin exclude each other")
	case p.stdin:
		return r.askSecret("new password")
	case p.text == "":
		return "", usagef("--user-password-stdin or --user-password is required")
	}
	return p.text, nil
}

func userAdd(r *app) *cobra.Command {
	var grants []string
	var password newPassword
	c := &cobra.Command{
		Use: "add <name>", Short: "Add a user", Args: cobra.ExactArgs(1),
		Example: "  narad user add billing --grant consume:orders,invoices-* --user-password-stdin < password.txt",
		RunE: r.ask("add user", func(ctx context.Context, cl *client.Client, args []string) (any, error) {
			gs, err := parseGrants(grants)
			if err != nil {
				return nil, err
			}
			return cl.CreateUser(ctx, args[0], password.text, gs...)
		}),
	}
	c.Flags().StringArrayVar(&grants, "grant", nil, "action:pattern[,pattern]; repeatable; actions: produce, consume, read, create, admin")
	password.register(c, r)
	return c
}

func userGrant(r *app) *cobra.Command {
	var grants []string
	c := &cobra.Command{
		Use: "grant <name> --grant ...", Short: "Replace all grants of a user", Args: cobra.ExactArgs(1),
		Example: "  narad user grant billing --grant consume:orders --grant produce:invoices",
		RunE: r.ask("grant to user", func(ctx context.Context, cl *client.Client, args []string) (any, error) {
			if len(grants) == 0 {
				return nil, usagef("--grant is required; --grant '' removes all grants")
			}
			if len(grants) == 1 && grants[0] == "" {
				grants = nil
			}
			gs, err := parseGrants(grants)
			if err != nil {
				return nil, err
			}
			return cl.SetGrants(ctx, args[0], gs...)
		}),
	}
	c.Flags().StringArrayVar(&grants, "grant", nil, "action:pattern[,pattern]; repeatable; actions: produce, consume, read, create, admin")
	return c
}

func userPassword(r *app) *cobra.Command {
	var password newPassword
	c := &cobra.Command{
		Use: "password <name>", Short: "Change a user's password, or your own", Args: cobra.ExactArgs(1),
		Example: "  narad user password billing --user-password-stdin < password.txt",
		RunE: func(cmd *cobra.Command, args []string) error {
			l, err := r.login()
			if err != nil {
				return err
			}
			cl, err := r.connect(l)
			if err != nil {
				return err
			}
			current := "" // required only to change your own password
			if l.User == args[0] {
				current = l.Password
			}
			if err := cl.SetPassword(cmd.Context(), args[0], current, password.text); err != nil {
				return fmt.Errorf("change the password of %q: %w", args[0], err)
			}
			return nil
		},
	}
	password.register(c, r)
	return c
}

func userList(r *app) *cobra.Command {
	return &cobra.Command{
		Use: "ls", Aliases: []string{"list"}, Short: "List the users and their grants", Args: cobra.NoArgs,
		RunE: r.ask("list users", func(ctx context.Context, cl *client.Client, _ []string) (any, error) {
			return cl.Users(ctx)
		}),
	}
}

func printUser(w io.Writer, u client.User) { printUsers(w, []client.User{u}) }

// printUsers writes grants as --grant takes them.
func printUsers(w io.Writer, users []client.User) {
	fmt.Fprintln(w, "USER\tGRANTS")
	for _, u := range users {
		var grants []string
		if u.Root {
			grants = append(grants, "(root)")
		}
		for _, g := range u.Grants {
			grants = append(grants, strings.TrimSuffix(string(g.Action)+":"+strings.Join(g.Patterns, ","), ":"))
		}
		fmt.Fprintf(w, "%s\t%s\n", u.Username, cmp.Or(strings.Join(grants, " "), "-"))
	}
}

func userRemove(r *app) *cobra.Command {
	return &cobra.Command{
		Use: "rm <name>", Aliases: []string{"delete"}, Short: "Remove a user", Args: cobra.ExactArgs(1),
		Example: "  narad user rm billing",
		RunE: r.ask("remove user", func(ctx context.Context, cl *client.Client, args []string) (any, error) {
			return nil, cl.DeleteUser(ctx, args[0])
		}),
	}
}
