package main

import (
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"time"

	"github.com/spf13/cobra"

	"github.com/narad-mq/narad/internal/node/migrate"
)

func migrateCommand(r *app) *cobra.Command {
	var o migrate.Options
	var to string
	c := &cobra.Command{
		Use: "migrate OLD_DIR... --to FILE", Short: "Convert data directories in data format 1 to a backup", Args: cobra.MinimumNArgs(1),
		Long: "Write the topics, messages, acks, children, schemas and users of a stopped node or cluster in data\n" +
			"format 1 (commit 15b7100) to FILE, or to standard output if FILE is -. List the data directory of\n" +
			"every member; they are not modified. FILE appears only once it is complete and verified.\n\n" +
			"Use 'narad restore' to restore the result.",
		Example: "  narad migrate /var/lib/narad --to old.narad\n  narad migrate n1/ n2/ n3/ --to old.narad",
		RunE: func(cmd *cobra.Command, dirs []string) (err error) {
			if err := checkMigrateTarget(r, to, dirs); err != nil {
				return usageError{err}
			}
			o.Dirs, o.Now, o.Progress = dirs, time.Now(), migrateProgress(r.err)
			var report migrate.Report
			err = writeArchive(r, to, func(w io.Writer) (err error) {
				report, err = migrate.Run(cmd.Context(), w, o)
				return err
			})
			if err != nil {
				return fmt.Errorf("migrate to %s: %w", to, err)
			}
			return showAs(r, report, printMigration)
		},
	}
	fl := c.Flags()
	fl.StringVar(&to, "to", "", "the archive to create, or - for standard output")
	fl.StringSliceVar(&o.Without, "without", nil, "members whose data directory is lost; their partitions and WALs are omitted")
	fl.BoolVar(&o.SkipDamaged, "skip-damaged", false, "skip messages that cannot be read, and report how many")
	fl.BoolVar(&o.DropDuplicates, "drop-duplicates", false, "skip a WAL message if a partition has one with the same key and payload; safe only if producers never send identical messages")
	return c
}

func checkMigrateTarget(r *app, to string, dirs []string) error {
	switch {
	case r.given("server") || r.given("ctx"):
		return errors.New("a migration reads directories on this machine: leave out --server and --ctx")
	case to == "":
		return errors.New("--to is missing: name the archive to create, or - for standard output")
	case to == "-" && interactive(r.out):
		return errors.New("standard output is a terminal: redirect it, or name a FILE")
	case to == "-":
		return nil
	}
	parent, err := migrate.RealPath(filepath.Dir(to))
	if err != nil {
		return fmt.Errorf("--to %s: %w", to, err)
	}
	for _, dir := range dirs {
		old, err := migrate.RealPath(dir)
		if err != nil {
			continue // the migration reports it
		}
		if rel, err := filepath.Rel(old, parent); err == nil && filepath.IsLocal(rel) {
			return fmt.Errorf("--to %s is inside %s, which a migration does not change: choose a place outside it", to, dir)
		}
	}
	return nil
}

func migrateProgress(w io.Writer) func(pass string, done, of int64) {
	var last time.Time
	var finished string
	return func(pass string, done, of int64) {
		if pass == finished || done < of && time.Since(last) < archiveLineEvery {
			return
		}
		if last = time.Now(); done == of {
			finished = pass
		}
		fmt.Fprintf(w, "%s: %d%%, %s of %s\n", pass, 100*done/max(of, 1), sizeText(done), sizeText(of))
	}
}

func printMigration(w io.Writer, report migrate.Report) {
	report.Archive.Unreadable = 0 // report.Damage has the details
	printArchive(w, report.Archive)
	if n := report.AlreadyCommitted; n > 0 {
		fmt.Fprintf(w, "duplicates\t%d WAL messages were already in their topics and are stored once\n", n)
	}
	if n := report.DeletedTopics; n > 0 {
		fmt.Fprintf(w, "LEFT OUT\t%d WAL messages of deleted topics\n", n)
	}
	for _, line := range report.Damage {
		fmt.Fprintf(w, "LEFT OUT\tdamaged: %s\n", errorText(errors.New(line)))
	}
	for _, line := range report.Warnings {
		fmt.Fprintf(w, "warning\t%s\n", errorText(errors.New(line)))
	}
	fmt.Fprintln(w, "next\trun 'narad restore' with this archive on each new node")
}
