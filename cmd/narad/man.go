package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// manCommand is hidden because it is a step of packaging (deploy/package/generate.sh).
func manCommand() *cobra.Command {
	return &cobra.Command{
		Use: "man <directory>", Short: "Write the man pages into a directory", Args: cobra.ExactArgs(1), Hidden: true,
		Long:    "Write a man page for each command. The pages are dated only if SOURCE_DATE_EPOCH is set.",
		Example: "  narad man ~/.local/share/man/man1",
		RunE: func(cmd *cobra.Command, args []string) error {
			date := ""
			if epoch := os.Getenv("SOURCE_DATE_EPOCH"); epoch != "" {
				seconds, err := strconv.ParseInt(epoch, 10, 64)
				if err != nil {
					return fmt.Errorf("SOURCE_DATE_EPOCH is %q: want seconds since 1970", epoch)
				}
				date = time.Unix(seconds, 0).UTC().Format(time.DateOnly)
			}
			if err := os.MkdirAll(args[0], 0o755); err != nil {
				return err
			}
			return writeManPages(cmd.Root(), args[0], date)
		},
	}
}

// writeManPages writes the pages of a command and of all commands below it.
func writeManPages(cmd *cobra.Command, dir, date string) error {
	for _, sub := range cmd.Commands() {
		if !sub.IsAvailableCommand() {
			continue
		}
		if err := writeManPages(sub, dir, date); err != nil {
			return err
		}
	}
	return os.WriteFile(filepath.Join(dir, manName(cmd)+".1"), []byte(manPage(cmd, date)), 0o644)
}

func manName(cmd *cobra.Command) string { return strings.ReplaceAll(cmd.CommandPath(), " ", "-") }

// manPage is the help of a command in the format of man(7).
func manPage(cmd *cobra.Command, date string) string {
	cmd.InitDefaultHelpFlag()
	var page strings.Builder
	section := func(title, body string) {
		if body != "" {
			fmt.Fprintf(&page, ".SH %s\n%s", title, body)
		}
	}
	fmt.Fprintf(&page, ".TH %q 1 %q %q \"Narad Manual\"\n.nh\n.ad l\n", strings.ToUpper(manName(cmd)), date, "narad "+version())
	section("NAME", manName(cmd)+` \- `+roff(cmd.Short))
	section("SYNOPSIS", roff(cmd.UseLine()))
	section("DESCRIPTION", manParagraphs(cmd.Long))
	section("ALIASES", roff(strings.Join(cmd.Aliases, ", ")))
	section("COMMANDS", manSubcommands(cmd))
	section("OPTIONS", manFlags(cmd.NonInheritedFlags()))
	section("GLOBAL OPTIONS", manFlags(cmd.InheritedFlags()))
	section("EXAMPLES", manParagraphs(cmd.Example))
	if cmd.HasParent() {
		section("SEE ALSO", ".BR "+manName(cmd.Parent())+" (1)\n")
	}
	return page.String()
}

// manParagraphs lets man wrap prose, and keeps the layout of paragraphs that have indented lines.
func manParagraphs(text string) string {
	var out strings.Builder
	for paragraph := range strings.SplitSeq(text, "\n\n") {
		switch {
		case strings.Contains("\n"+paragraph, "\n "), strings.Contains(paragraph, "\t"):
			out.WriteString(".PP\n.nf\n" + roff(paragraph) + ".fi\n")
		case paragraph != "":
			out.WriteString(".PP\n" + roff(paragraph))
		}
	}
	return strings.TrimPrefix(out.String(), ".PP\n")
}

func manSubcommands(cmd *cobra.Command) string {
	var out strings.Builder
	for _, sub := range cmd.Commands() {
		if sub.IsAvailableCommand() {
			out.WriteString(".TP\n.BR " + manName(sub) + " (1)\n" + roff(sub.Short))
		}
	}
	return out.String()
}

// manFlags takes each flag's text from pflag, so that types and defaults read as in --help.
func manFlags(flags *pflag.FlagSet) string {
	var out strings.Builder
	flags.VisitAll(func(f *pflag.Flag) {
		if f.Hidden {
			return
		}
		single := pflag.NewFlagSet("", pflag.ContinueOnError)
		single.AddFlag(f)
		name, usage, _ := strings.Cut(strings.TrimSpace(single.FlagUsages()), "  ")
		out.WriteString(".TP\n.B " + roff(name) + roff(strings.Join(strings.Fields(usage), " ")))
	})
	return out.String()
}

// roffEscapes keep the characters that roff would interpret or typeset, so that examples can be pasted.
var roffEscapes = strings.NewReplacer(`\`, `\e`, "-", `\-`, "'", `\(aq`, `"`, `\(dq`, "`", `\(ga`, "~", `\(ti`, "^", `\(ha`)

// roff escapes text and ends each of its lines.
func roff(text string) string {
	var out strings.Builder
	for line := range strings.Lines(text) {
		if strings.HasPrefix(line, ".") {
			out.WriteString(`\&`)
		}
		for _, c := range roffEscapes.Replace(strings.TrimSuffix(line, "\n")) {
			if c > '~' {
				fmt.Fprintf(&out, `\[u%04X]`, c)
			} else {
				out.WriteRune(c)
			}
		}
		out.WriteByte('\n')
	}
	return out.String()
}
