package main

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/narad-mq/narad/client"
)

func userKeyCommand(r *app) *cobra.Command {
	return group("key", "Manage a user's access keys for the SQS API, or your own", userKeyAdd(r), userKeyList(r), userKeyRemove(r))
}

func userKeyAdd(r *app) *cobra.Command {
	var id, secret string
	var secretStdin bool
	c := &cobra.Command{
		Use: "add <user>", Short: "Add an access key and print its secret, which cannot be read later", Args: cobra.ExactArgs(1),
		Example: "  narad user key add billing\n  narad user key add billing --id BILLING1 --secret-stdin < secret.txt",
		PreRunE: func(c *cobra.Command, _ []string) (err error) {
			switch {
			case secretStdin != c.Flags().Changed("id"):
				return usagef("give both --id and --secret-stdin, or neither to have them generated")
			case secretStdin && r.passwordStdin:
				return usagef("--secret-stdin and --password-stdin exclude each other: there is one standard input")
			case secretStdin:
				secret, err = r.askSecret("secret access key")
			}
			return err
		},
		RunE: r.ask("add access key", func(ctx context.Context, cl *client.Client, args []string) (any, error) {
			if secretStdin {
				return cl.ImportAccessKey(ctx, args[0], id, secret)
			}
			return cl.CreateAccessKey(ctx, args[0])
		}),
	}
	c.Flags().StringVar(&id, "id", "", "use this id instead of a generated one: 3 to 128 letters and digits (admin only)")
	c.Flags().BoolVar(&secretStdin, "secret-stdin", false, "read the secret for --id from the first line of standard input: 16 to 128 letters and digits")
	return c
}

func userKeyList(r *app) *cobra.Command {
	return &cobra.Command{
		Use: "ls <user>", Aliases: []string{"list"}, Short: "List a user's access keys, without their secrets", Args: cobra.ExactArgs(1),
		Example: "  narad user key ls billing",
		RunE: r.ask("list access keys", func(ctx context.Context, cl *client.Client, args []string) (any, error) {
			return cl.AccessKeys(ctx, args[0])
		}),
	}
}

func userKeyRemove(r *app) *cobra.Command {
	return &cobra.Command{
		Use: "rm <user> <id>", Aliases: []string{"delete"}, Short: "Revoke an access key", Args: cobra.ExactArgs(2),
		Example: "  narad user key rm billing BILLING1",
		RunE: r.ask("remove access key", func(ctx context.Context, cl *client.Client, args []string) (any, error) {
			return nil, cl.DeleteAccessKey(ctx, args[0], args[1])
		}),
	}
}

// printAccessKey writes a new key as the environment variables that AWS's SDKs read.
func printAccessKey(w io.Writer, k client.AccessKey) {
	fmt.Fprintf(w, "AWS_ACCESS_KEY_ID=%s\n", k.ID)
	if k.Secret != "" {
		fmt.Fprintf(w, "AWS_SECRET_ACCESS_KEY=%s\n", k.Secret)
	}
}

func printAccessKeys(w io.Writer, keys []client.AccessKey) {
	fmt.Fprintln(w, "ID\tCREATED\tBY\tENCRYPTION")
	for _, k := range keys {
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\n", k.ID, time.UnixMilli(k.CreatedAtMS).UTC().Format(time.RFC3339), k.CreatedBy, k.Encryption)
	}
}
