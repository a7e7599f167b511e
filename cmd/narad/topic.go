package main

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/narad-mq/narad/client"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/base/userfile"
)

func topicCommand(r *app) *cobra.Command {
	c := group("topic", "Manage topics, their messages and their children (fan-out copies of a topic)",
		topicCreate(r), topicList(r), topicDescribe(r), topicAlter(r), topicSchema(r), topicDelete(r),
		topicAttach(r), topicDetach(r), topicChildren(r), topicWait(r), topicPause(r), topicResume(r), topicSkip(r),
		topicPeek(r), topicPurge(r), topicSeek(r), topicRedrive(r))
	c.Aliases = []string{"topics"}
	return c
}

// foreverWord is how the command line spells unlimited retention.
const foreverWord = "forever"

// parseRetention reads a --retention text; 0 = not given.
func parseRetention(s string) (time.Duration, error) {
	switch s {
	case "":
		return 0, nil
	case foreverWord:
		return client.Forever, nil
	}
	d, err := model.ParseDuration(s)
	if err != nil {
		return 0, usagef("--retention %q: want a duration such as 48h or 7d, or %s", s, foreverWord)
	}
	if d == 0 {
		return 0, usagef("--retention 0 is ambiguous: say %s to keep messages forever", foreverWord)
	}
	return d, nil
}

func topicCreate(r *app) *cobra.Command {
	var in client.CreateTopic
	var retention, schema string
	c := &cobra.Command{
		Use: "create <name>", Aliases: []string{"add"}, Short: "Create a topic",
		Example: "  narad topic create orders --partitions 6 --retention 48h --visibility 1m\n" +
			"  narad topic create orders --replicas 3 --min-in-sync 2\n" +
			"  narad topic create orders-due --parent orders --delay 1m",
		Args: cobra.ExactArgs(1),
		RunE: r.ask("create topic", func(ctx context.Context, cl *client.Client, args []string) (any, error) {
			keep, err := parseRetention(retention)
			if err != nil {
				return nil, err
			}
			in.Name, in.Retention = args[0], keep
			if in.Schema, err = schemaText(schema, r.in); err != nil {
				return nil, err
			}
			return cl.CreateTopic(ctx, in)
		}),
	}
	f := c.Flags()
	bindSettings(c, &in)
	f.StringVar(&retention, "retention", "", "how long messages are kept, such as 48h or 7d, or forever (default: the server's)")
	f.StringVar(&schema, "schema", "", "JSON Schema that every payload must match: the document, @file, or - for standard input")
	return c
}

func topicList(r *app) *cobra.Command {
	return &cobra.Command{
		Use: "list", Aliases: []string{"ls"}, Short: "List the topics with their ready and leased message counts", Args: cobra.NoArgs,
		RunE: r.ask("list topics", func(ctx context.Context, cl *client.Client, _ []string) (any, error) {
			topics := []client.Topic{}
			for t, err := range cl.TopicsWithDepth(ctx) {
				if err != nil {
					return nil, err
				}
				topics = append(topics, t)
			}
			return topics, nil
		}),
	}
}

func topicDescribe(r *app) *cobra.Command {
	return &cobra.Command{
		Use: "describe <name>", Aliases: []string{"info"}, Short: "Show a topic and its partitions", Args: cobra.ExactArgs(1),
		RunE: r.ask("describe topic", func(ctx context.Context, cl *client.Client, args []string) (any, error) {
			return cl.DescribeTopic(ctx, args[0])
		}),
	}
}

func topicAlter(r *app) *cobra.Command {
	var in client.AlterTopic
	var base int
	var retention, schema string
	c := &cobra.Command{
		Use: "alter <name>", Aliases: []string{"edit"}, Short: "Change a topic's settings, partitions or schema",
		Example: "  narad topic alter orders --partitions 12 --retention forever\n  narad topic alter orders --schema @order.schema.json",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			keep, err := parseRetention(retention)
			if err != nil {
				return err
			}
			in.Retention = keep
			document, err := schemaText(schema, r.in)
			if err != nil {
				return err
			}
			baseGiven := cmd.Flags().Changed("schema-base-version")
			switch {
			case cmd.Flags().Changed("visibility") && in.VisibilityTimeout == 0:
				return usagef("--visibility 0: want a duration above zero, such as 30s")
			case in == (client.AlterTopic{}) && document == nil:
				return usagef("nothing to change: give at least one flag")
			case baseGiven && document == nil:
				return usagef("--schema-base-version needs --schema")
			}
			cl, err := r.open()
			if err != nil {
				return err
			}
			var t client.Topic
			if in != (client.AlterTopic{}) {
				t, err = cl.AlterTopic(cmd.Context(), args[0], in)
			}
			switch {
			case err != nil || document == nil:
			case baseGiven:
				t, err = cl.SetSchemaOver(cmd.Context(), args[0], base, document)
			default:
				t, err = cl.SetSchema(cmd.Context(), args[0], document)
			}
			if err != nil {
				return fmt.Errorf("alter topic %q: %w", args[0], err)
			}
			return printAltered(cmd.Context(), r, cl, t, document != nil)
		},
	}
	f := c.Flags()
	bindSettings(c, &in)
	f.StringVar(&schema, "schema", "", "next version of the JSON Schema: the document, @file, or - for standard input; null removes the schema")
	f.IntVar(&base, "schema-base-version", 0, "fail unless this is the current schema version (0 = no schema yet)")
	f.StringVar(&retention, "retention", "", "how long messages are kept, such as 48h or 7d, or forever")
	return c
}

// printAltered prints a changed topic. It fetches the version of a new schema, which the response to
// an alter lacks, and omits it if that fails.
func printAltered(ctx context.Context, r *app, cl *client.Client, t client.Topic, newSchema bool) error {
	return r.show(t, func(w io.Writer) {
		printTopic(w, t)
		if !newSchema {
			return
		}
		if h, err := cl.Schemas(ctx, t.Name); err == nil && len(h.Versions) > 0 {
			printSchemaVersion(w, h.Version, h.Versions[len(h.Versions)-1].Schema)
		}
	})
}

// schemaBytesMax bounds a schema document. It equals the server's limit.
const schemaBytesMax = 256 << 10

// schemaText reads a --schema value: the document itself, @file, or - for standard
// input; "" is no schema.
func schemaText(v string, in io.Reader) (json.RawMessage, error) {
	var b []byte
	var err error
	name := "argument"
	switch {
	case v == "":
		return nil, nil
	case v == "-":
		name = userfile.Stdin
		b, err = userfile.Text(in, name, schemaBytesMax)
	case v[0] == '@':
		name = v[1:]
		b, err = userfile.ReadText(name, schemaBytesMax)
	case !json.Valid([]byte(v)) && !strings.ContainsAny(v, `{["`):
		return nil, usagef("--schema: %q is not JSON; for a file say @%s", v, v)
	default:
		b, err = userfile.Text(strings.NewReader(v), name, schemaBytesMax)
	}
	if err != nil {
		return nil, fmt.Errorf("--schema: %w", err)
	}
	if err := userfile.CheckJSON(name, b); err != nil {
		return nil, usagef("--schema: %w", err)
	}
	return b, nil
}

func topicSchema(r *app) *cobra.Command {
	var current bool
	c := &cobra.Command{
		Use: "schema <name>", Short: "Show a topic's schema versions", Args: cobra.ExactArgs(1),
		Example: "  narad topic schema orders --current",
		RunE: r.ask("schema of topic", func(ctx context.Context, cl *client.Client, args []string) (any, error) {
			h, err := cl.Schemas(ctx, args[0])
			switch {
			case err != nil || !current:
				return h, err
			case len(h.Versions) == 0:
				return nil, r.say(nil, "no schema")
			}
			return h.Versions[len(h.Versions)-1].Schema, nil
		}),
	}
	c.Flags().BoolVar(&current, "current", false, "print only the current schema")
	return c
}

func topicDelete(r *app) *cobra.Command {
	var force bool
	c := &cobra.Command{
		Use: "delete <name>", Aliases: []string{"rm"}, Short: "Delete a topic and all its data", Args: cobra.ExactArgs(1),
		PreRunE: func(_ *cobra.Command, args []string) error {
			if force {
				return nil
			}
			return confirm(r.stdio, fmt.Sprintf("delete topic %q and all its data?", args[0]))
		},
		RunE: r.ask("delete topic", func(ctx context.Context, cl *client.Client, args []string) (any, error) {
			return nil, cl.DeleteTopic(ctx, args[0])
		}),
	}
	c.Flags().BoolVarP(&force, "force", "f", false, "do not ask for confirmation")
	return c
}

// confirm asks a yes-or-no question. It fails if standard input is not a terminal, so a script must
// pass --force.
func confirm(io stdio, question string) error {
	if !interactive(io.in) {
		return errors.New("there is no terminal to ask for confirmation: pass --force")
	}
	fmt.Fprintf(io.err, "%s [y/N] ", question)
	line, err := bufio.NewReader(io.in).ReadString('\n')
	if err != nil && line == "" {
		return fmt.Errorf("no answer (%w), so nothing was changed: in a script, pass --force", err)
	}
	switch strings.ToLower(strings.TrimSpace(line)) {
	case "y", "yes":
		return nil
	}
	return errNotConfirmed
}
