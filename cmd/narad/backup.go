package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/narad-mq/narad/client"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/base/userfile"
	"github.com/narad-mq/narad/internal/node/backup"
	"github.com/narad-mq/narad/internal/node/node"
	"github.com/narad-mq/narad/internal/storage/disk"
)

// archiveLineEvery is the minimum time between two progress lines.
const archiveLineEvery = 2 * time.Second

func backupCommand(r *app) *cobra.Command {
	var without []string
	c := &cobra.Command{
		Use: "backup FILE", Short: "Back up a running cluster to one file", Args: cobra.ExactArgs(1),
		Long: "Write the topics, messages, consumer positions, schemas and users of a running node or cluster to\n" +
			"FILE, or to standard output if FILE is -. The backup contains every message that was accepted before\n" +
			"it started. FILE appears only once it is complete and verified.\n\n" +
			"Requires an admin. Use 'narad restore' to restore the backup.",
		Example: "  narad backup monday.narad\n  narad backup - | zstd > monday.narad.zst",
		RunE: r.ask("backup", func(ctx context.Context, cl *client.Client, args []string) (_ any, err error) {
			if args[0] == "" {
				return nil, usagef("FILE is empty: want a name, or - for standard output")
			}
			if args[0] == "-" && interactive(r.out) {
				return nil, usagef("standard output is a terminal: redirect it, or name a FILE")
			}
			var s backup.Summary
			err = writeArchive(r, args[0], func(to io.Writer) error {
				archive, err := cl.Backup(ctx, without...)
				if err != nil {
					return err
				}
				defer archive.Close()
				s, err = backup.Verify(ctx, io.TeeReader(archive, to), archiveProgress(r.err, "backing up"))
				return err
			})
			if err != nil {
				return nil, err
			}
			return nil, showAs(r, s, printArchive)
		}),
	}
	c.Flags().StringSliceVar(&without, "without", nil, "members that are down; the backup omits messages that they accepted but have not forwarded")
	return c
}

// writeArchive writes an archive to a new file, or for "-" to standard output. In that case the command's
// summary goes to standard error.
func writeArchive(r *app, name string, write func(io.Writer) error) error {
	if name != "-" {
		return createAtomic(name, write)
	}
	defer func() { r.out = r.err }()
	return write(r.out)
}

// createAtomic writes a file that only its owner can read. The file gets its name once it is complete and
// durable.
func createAtomic(name string, write func(io.Writer) error) error {
	if _, err := os.Lstat(name); err == nil {
		return errors.New("the file exists, and a backup never overwrites a file: choose another name")
	}
	f, err := os.CreateTemp(filepath.Dir(name), filepath.Base(name)+".*.partial")
	if err != nil {
		return err
	}
	if err = cmp.Or(write(f), f.Sync(), f.Close()); err != nil {
		return errors.Join(err, os.Remove(f.Name()))
	}
	if err := renameNew(f.Name(), name); err != nil {
		return fmt.Errorf("%w; the complete backup is in %s: rename that file", err, f.Name())
	}
	return disk.SyncDir(disk.OS{}, filepath.Dir(name))
}

// renameNew renames a file, and fails if the target exists. On a file system without hard links, an empty file
// briefly reserves the name.
func renameNew(from, to string) error {
	if os.Link(from, to) == nil {
		return os.Remove(from)
	}
	f, err := os.OpenFile(to, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	_ = f.Close() // nothing was written
	if err := os.Rename(from, to); err != nil {
		return errors.Join(err, os.Remove(to))
	}
	return nil
}

func restoreCommand(r *app) *cobra.Command {
	var verify bool
	t := backup.Target{Logger: slog.New(slog.NewTextHandler(r.err, &slog.HandlerOptions{Level: slog.LevelWarn}))}
	c := &cobra.Command{
		Use: "restore FILE", Short: "Create a new node's data directory from a backup", Args: cobra.ExactArgs(1),
		Long: "Fill a node's empty data directory from FILE, or from standard input if FILE is -. Run it as the\n" +
			"same user and with the same settings as 'narad serve'.\n\n" +
			"For a cluster, run it on every initial member with the same FILE and --token before you start any of\n" +
			"them. The result is a new cluster of any size. Its nodes cannot join the original cluster, and the\n" +
			"original's nodes cannot join it.",
		Example: "  narad restore monday.narad --data-dir /var/lib/narad\n  narad restore monday.narad --verify-only",
	}
	settings := nodeFlags(c)
	c.RunE = func(cmd *cobra.Command, args []string) error {
		if !verify && (r.given("server") || r.given("ctx")) {
			return usagef("a restore sends nothing to a server: want the --data-dir of a new node on this machine, without --server or --ctx")
		}
		archive := r.in
		if args[0] != "-" {
			f, err := userfile.Open(args[0])
			if err != nil {
				return err
			}
			defer f.Close()
			if info, err := f.Stat(); err == nil && info.IsDir() {
				return usagef("%s is a directory: want a file that 'narad backup' wrote", args[0])
			}
			archive = f
		}
		if verify {
			s, err := backup.Verify(cmd.Context(), archive, archiveProgress(r.err, "checking"))
			if err != nil {
				return nameArchive(args[0], err)
			}
			return showAs(r, s, printArchive)
		}
		cfg, err := settings()
		if err = cmp.Or(err, cfg.Validate()); err != nil {
			return err
		}
		if t, err = node.RestoreTarget(cmd.Context(), &cfg, t); err != nil {
			return err
		}
		if t.Token != "" && len(t.Peers) == 0 {
			fmt.Fprintln(r.err, "warning: --token is for a cluster, but cluster.peers is not set: this restores a standalone node.\n"+
				"To restore a cluster member, use an empty directory and the same --config and environment as its 'narad serve'.")
		}
		return nameArchive(args[0], restore(cmd.Context(), r, archive, t))
	}
	fl := c.Flags()
	fl.BoolVar(&verify, "verify-only", false, "verify the backup and print a summary; write nothing")
	fl.StringVar(&t.Token, "token", "", "for a cluster: any word (not a secret), the same on all nodes and different for each restore")
	fl.BoolVar(&t.FewerReplicas, "fewer-replicas", false, "reduce the replica count of topics that have more replicas than the new cluster has nodes")
	fl.StringVar(&t.By, "by", operator(), "name to record as the operator of the restore")
	return c
}

// nameArchive adds the archive's name to an error about its version.
func nameArchive(name string, err error) error {
	if name == "-" || !errors.Is(err, model.ErrFormatVersion) {
		return err
	}
	return fmt.Errorf("%s: %w", name, err)
}

func restore(ctx context.Context, r *app, archive io.Reader, t backup.Target) error {
	if f, ok := archive.(*os.File); ok { // a regular file can be read twice, so verify it before writing anything
		if info, err := f.Stat(); err == nil && info.Mode().IsRegular() {
			s, err := backup.Verify(ctx, io.NewSectionReader(f, 0, info.Size()), archiveProgress(r.err, "checking"))
			if err := cmp.Or(err, t.CheckReplicas(s.Replicas)); err != nil {
				return fmt.Errorf("%w; nothing was written", err)
			}
		}
	}
	t.Progress = archiveProgress(r.err, "restoring")
	s, receipt, err := node.Restore(ctx, archive, t)
	if err != nil {
		return err
	}
	return r.show(map[string]any{"archive": s, "node": t.Node, "cluster": receipt.Cluster}, func(w io.Writer) {
		printArchive(w, s)
		fmt.Fprintf(w, "restored as\tnode %s of the new cluster %s, in %s\n", t.Node, receipt.Cluster, t.Dir)
		if len(t.Peers) > 0 {
			fmt.Fprintf(w, "next\tonce all %d initial members have printed this cluster id, start them\n", len(t.Peers))
		}
	})
}

func archiveProgress(w io.Writer, doing string) backup.Progress {
	last := time.Now()
	return func(done, of, bytes int64) {
		if done == of || time.Since(last) >= archiveLineEvery {
			last = time.Now()
			fmt.Fprintf(w, "%s: %d%%, %d of %d messages, %s\n", doing, 100*done/max(of, 1), done, of, sizeText(bytes))
		}
	}
}

func printArchive(w io.Writer, s backup.Summary) {
	fmt.Fprintf(w, "backup of\tcluster %s at %s\ntopics\t%d\nusers\t%d\n", s.Cluster, s.Began.Format(time.RFC3339), s.Topics, s.Users)
	fmt.Fprintf(w, "messages\t%d in partitions, %d accepted but not yet committed\nsize\t%s\ndigest\t%s\n", s.Messages, s.Accepted, sizeText(s.Bytes), s.Digest)
	if s.Unreadable > 0 {
		fmt.Fprintf(w, "LEFT OUT\t%d messages that are damaged on the source cluster's disks\n", s.Unreadable)
	}
	for _, child := range slices.Sorted(maps.Keys(s.Uncopied)) {
		fmt.Fprintf(w, "LEFT OUT\tup to %d messages of the child %q, which the source cluster had already lost\n", s.Uncopied[child], child)
	}
	for _, topic := range slices.Sorted(maps.Keys(s.Removed)) {
		fmt.Fprintf(w, "LEFT OUT\t%d unacked messages of %q, which a purge or retention removed during the backup; after a purge, take another backup\n", s.Removed[topic], topic)
	}
	if len(s.Deleted) > 0 {
		fmt.Fprintf(w, "LEFT OUT\tall messages of the topics %q, which were deleted during the backup\n", s.Deleted)
	}
	if len(s.Without) > 0 {
		fmt.Fprintf(w, "LEFT OUT\tmessages that the members %q had accepted but not forwarded\n", s.Without)
	}
	if len(s.RemoteChildren) > 0 {
		fmt.Fprintf(w, "LEFT OUT\tthe remote children %q\n", s.RemoteChildren)
	}
}
