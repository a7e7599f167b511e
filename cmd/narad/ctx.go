package main

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"

	"github.com/spf13/cobra"

	"github.com/narad-mq/narad/internal/base/userfile"
	"github.com/narad-mq/narad/internal/storage/disk"
)

// contexts is the file of saved logins (CLI-2).
type contexts struct {
	Current  string           `json:"current"`
	Contexts map[string]login `json:"contexts"`
}

// contextsBytesMax bounds the file that is read.
const contextsBytesMax = 1 << 20

// configDirEnv is the variable that names the directory of contexts.json.
const configDirEnv = "NARAD_CONFIG_DIR"

func contextsPath() (string, error) {
	if dir := getenv(configDirEnv); dir != "" {
		return filepath.Join(dir, "contexts.json"), nil
	}
	dir, err := os.UserConfigDir()
	if err != nil {
		return "", err
	}
	return filepath.Join(dir, "narad", "contexts.json"), nil
}

// loadContexts reads contexts.json. If the file or the configuration directory is missing, there are no
// contexts.
func loadContexts() (contexts, error) {
	c := contexts{Contexts: map[string]login{}}
	name, err := contextsPath()
	if err != nil {
		return c, nil
	}
	b, err := userfile.ReadText(name, contextsBytesMax)
	if errors.Is(err, fs.ErrNotExist) {
		return c, nil
	}
	if err == nil {
		err = userfile.DecodeJSON(name, b, &c)
	}
	if err != nil {
		return c, fmt.Errorf("contexts: %w", err)
	}
	if c.Contexts == nil { // the file says null
		c.Contexts = map[string]login{}
	}
	return c, nil
}

func (c *contexts) find(name string) (login, error) {
	l, ok := c.Contexts[name]
	if !ok {
		return l, fmt.Errorf("no context %q; 'narad ctx ls' lists them", name)
	}
	return l, nil
}

// changeContexts loads the contexts, applies change, and saves them if it succeeds.
func changeContexts(change func(*contexts) error) (contexts, error) {
	c, err := loadContexts()
	if err == nil {
		err = change(&c)
	}
	if err == nil {
		err = c.save()
	}
	return c, err
}

func (c *contexts) save() error {
	name, err := contextsPath()
	if err != nil {
		return fmt.Errorf("contexts: %w", err)
	}
	b, err := json.MarshalIndent(c, "", "  ")
	if err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(name), 0o700); err != nil {
		return fmt.Errorf("contexts: %w", err)
	}
	return disk.WriteFileAtomic(disk.OS{}, filepath.ToSlash(name), append(b, '\n'))
}

func contextCommand(r *app) *cobra.Command {
	c := group("ctx", "Manage contexts: saved server addresses and credentials", contextAdd(r), contextSelect(r), contextList(r), contextRemove(r))
	c.Long = "A context saves server addresses and credentials under a name. Commands use the selected context for\n" +
		"any setting that no flag or environment variable gives.\n\n" +
		"Contexts are stored in contexts.json in your configuration directory (or $NARAD_CONFIG_DIR), which\n" +
		"only you can read."
	return c
}

var contextName = regexp.MustCompile(`^[A-Za-z0-9._-]{1,64}$`)

func contextAdd(r *app) *cobra.Command {
	return &cobra.Command{
		Use: "add <name> --server <url>", Short: "Add or replace a context", Args: cobra.ExactArgs(1),
		Long: "Save --server, --ca-file, --user and --password (or --password-stdin) as a context. An existing\n" +
			"context of that name is replaced completely. The first context that you add is selected.",
		Example: "  narad ctx add prod --server https://narad.example.com --user orders --password-stdin < password.txt",
		RunE: func(_ *cobra.Command, args []string) error {
			if !contextName.MatchString(args[0]) {
				return usagef("context name %q: want 1 to 64 of A-Z a-z 0-9 . _ -", args[0])
			}
			if !r.given("server") {
				return usagef("--server is required")
			}
			l := login{Server: r.server, User: r.user}
			if err := r.readPassword(&l); err != nil {
				return err
			}
			if r.caFile != "" {
				var err error
				if l.CAFile, err = filepath.Abs(r.caFile); err != nil { // the context is used from any directory
					return err
				}
			}
			c, err := changeContexts(func(c *contexts) error {
				c.Contexts[args[0]] = l
				if len(c.Contexts) == 1 {
					c.Current = args[0]
				}
				return nil
			})
			if err == nil {
				err = r.say(map[string]string{"current": c.Current}, "context %q saved (current: %s)", args[0], c.Current)
			}
			return err
		},
	}
}

func contextSelect(r *app) *cobra.Command {
	return &cobra.Command{
		Use: "select <name>", Short: "Select the context that commands use by default", Args: cobra.ExactArgs(1),
		Example: "  narad ctx select prod",
		RunE: func(_ *cobra.Command, args []string) error {
			_, err := changeContexts(func(c *contexts) error {
				c.Current = args[0]
				_, err := c.find(args[0])
				return err
			})
			if err == nil {
				err = r.say(map[string]string{"current": args[0]}, "current context: %s", args[0])
			}
			return err
		},
	}
}

func contextList(r *app) *cobra.Command {
	return &cobra.Command{
		Use: "ls", Aliases: []string{"list"}, Short: "List the contexts; * marks the selected one", Args: cobra.NoArgs,
		RunE: func(*cobra.Command, []string) error {
			c, err := loadContexts()
			if err != nil {
				return err
			}
			warnReadable(r.stdio)
			for name, l := range c.Contexts {
				l.Password = ""
				c.Contexts[name] = l
			}
			return showAs(r, c, printContexts)
		},
	}
}

func printContexts(w io.Writer, c contexts) {
	for _, name := range slices.Sorted(maps.Keys(c.Contexts)) {
		mark, l := " ", c.Contexts[name]
		if name == c.Current {
			mark = "*"
		}
		fmt.Fprintf(w, "%s %s\t%s\tuser=%s\n", mark, name, l.Server, cmp.Or(l.User, "-"))
	}
}

// warnReadable warns if other users can read the contexts file, which holds passwords.
func warnReadable(io stdio) {
	name, err := contextsPath()
	if err != nil || runtime.GOOS == "windows" {
		return
	}
	if info, err := os.Stat(name); err == nil && info.Mode().Perm()&0o077 != 0 {
		fmt.Fprintf(io.err, "warning: %s holds passwords and others can read it: chmod 600 %s\n", name, name)
	}
}

func contextRemove(r *app) *cobra.Command {
	return &cobra.Command{
		Use: "rm <name>", Aliases: []string{"delete"}, Short: "Remove a context", Args: cobra.ExactArgs(1),
		Example: "  narad ctx rm old",
		RunE: func(_ *cobra.Command, args []string) error {
			_, err := changeContexts(func(c *contexts) error {
				_, err := c.find(args[0])
				delete(c.Contexts, args[0])
				if c.Current == args[0] {
					c.Current = ""
				}
				return err
			})
			return err
		},
	}
}
