package main

import (
	"cmp"
	"fmt"
	"regexp"
	"runtime/debug"
	"strings"
	"sync"

	"github.com/spf13/cobra"
)

// release replaces the module version if it is set at link time: -ldflags "-X main.release=v1.2.3".
var release = ""

const (
	noVersion    = "dev"
	noCommit     = "unknown"
	dirtySuffix  = "+dirty" // the go command's mark for uncommitted changes
	commitDigits = 12
)

// pseudoVersion matches the end of a pseudo-version: the time and the hash of its commit.
var pseudoVersion = regexp.MustCompile(`[-.]\d{14}-([0-9a-f]{12})(?:\+|$)`)

// buildID identifies a build.
type buildID struct {
	Version string `json:"version"`
	Commit  string `json:"commit"`
	// Modified is a string in JSON because programs decode this object as a map of strings.
	Modified bool `json:"modified,omitempty,string"`
}

var thisBuild = sync.OnceValue(func() buildID {
	info, _ := debug.ReadBuildInfo()
	return identifyBuild(release, cmp.Or(info, &debug.BuildInfo{}))
})

// version is the version of this build, or "dev".
func version() string { return thisBuild().Version }

// commit is the abbreviated commit of this build, or "unknown".
func commit() string { return thisBuild().Commit }

// identifyBuild reads what the go command recorded. A build in a git clone has a version and a
// revision, `go install` of a module version has only the version, and `go run` has neither.
func identifyBuild(override string, info *debug.BuildInfo) buildID {
	b := buildID{Version: noVersion, Commit: noCommit}
	if v := info.Main.Version; v != "" && v != "(devel)" {
		b.Version = v
	}
	if m := pseudoVersion.FindStringSubmatch(b.Version); m != nil {
		b.Commit = m[1]
	}
	for _, s := range info.Settings {
		switch s.Key {
		case "vcs.revision":
			b.Commit = s.Value[:min(commitDigits, len(s.Value))]
		case "vcs.modified":
			b.Modified = s.Value == "true"
		}
	}
	if b.Modified && !strings.HasSuffix(b.Version, dirtySuffix) {
		b.Version += dirtySuffix
	}
	b.Version = cmp.Or(override, b.Version)
	return b
}

// line is what `narad version` prints. Scripts read its two forms, with and without the commit.
func (b buildID) line(overridden bool) string {
	if overridden || b.Commit == noCommit && b.Version != noVersion {
		return "narad " + b.Version
	}
	return fmt.Sprintf("narad %s (%s)", b.Version, b.Commit)
}

func printVersion(r *app) error {
	b := thisBuild()
	if err := r.say(b, "%s", b.line(release != "")); err != nil {
		return err
	}
	if b.Version == noVersion && b.Commit == noCommit && !r.json {
		fmt.Fprintln(r.err, "This binary was built without version information. To record it, run 'go build -buildvcs=true ./cmd/narad' in a git clone.")
	}
	return nil
}

func versionCommand(r *app) *cobra.Command {
	return &cobra.Command{
		Use: "version", Short: "Print the version and the commit", Args: cobra.NoArgs,
		RunE: func(*cobra.Command, []string) error { return printVersion(r) },
	}
}

// addVersionFlag makes `narad --version` the same as `narad version`.
func addVersionFlag(root *cobra.Command, r *app) {
	wanted := root.Flags().Bool("version", false, "print the version and the commit")
	root.RunE = func(cmd *cobra.Command, _ []string) error {
		if *wanted {
			return printVersion(r)
		}
		return cmd.Help()
	}
}
