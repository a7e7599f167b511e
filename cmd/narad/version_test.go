package main

import (
	"encoding/json"
	"runtime/debug"
	"testing"
)

func TestUPG4VersionComesFromTheBuildInfo(t *testing.T) {
	const revision, pseudo = "0123456789abcdef0123456789abcdef01234567", "v0.0.0-20260102030405-0123456789ab"
	for _, tc := range []struct{ name, override, module, revision, modified, line, commit string }{
		{"go run", "", "(devel)", "", "", "narad dev (unknown)", "unknown"},
		{"no build info", "", "", "", "", "narad dev (unknown)", "unknown"},
		{"go install of a tag", "", "v1.2.3", "", "", "narad v1.2.3", "unknown"},
		{"go install of a commit", "", pseudo, "", "", "narad " + pseudo + " (0123456789ab)", "0123456789ab"},
		{"go install after a tag", "", "v1.2.4-0.20260102030405-0123456789ab", "", "", "narad v1.2.4-0.20260102030405-0123456789ab (0123456789ab)", "0123456789ab"},
		{"clone at a tag", "", "v1.2.3", revision, "false", "narad v1.2.3 (0123456789ab)", "0123456789ab"},
		{"modified clone", "", pseudo + "+dirty", revision, "true", "narad " + pseudo + "+dirty (0123456789ab)", "0123456789ab"},
		{"modified, no version", "", "(devel)", revision, "true", "narad dev+dirty (0123456789ab)", "0123456789ab"},
		{"override", "v9", pseudo + "+dirty", revision, "true", "narad v9", "0123456789ab"},
	} {
		info := &debug.BuildInfo{Main: debug.Module{Version: tc.module}}
		if tc.revision != "" {
			info.Settings = []debug.BuildSetting{{Key: "vcs.revision", Value: tc.revision}, {Key: "vcs.modified", Value: tc.modified}}
		}
		b := identifyBuild(tc.override, info)
		if got := b.line(tc.override != ""); got != tc.line {
			t.Errorf("%s: got %q, want %q", tc.name, got, tc.line)
		}
		text, _ := json.Marshal(b)
		var fields map[string]string
		err := json.Unmarshal(text, &fields)
		if err != nil || fields["version"] != b.Version || fields["commit"] != tc.commit || (fields["modified"] == "true") != (tc.modified == "true") {
			t.Errorf("%s: JSON %s: %v", tc.name, text, err)
		}
	}
}

func TestUPG4VersionFlagIsTheVersionCommand(t *testing.T) {
	for _, format := range []string{"--json=false", "--json"} {
		command, _ := must(t, "", "version", format)
		if flag, _ := must(t, "", "--version", format); flag != command {
			t.Errorf("--version %s prints %q, want %q", format, flag, command)
		}
	}
	if _, hint := must(t, "", "version"); version() == noVersion {
		want(t, "a build without a version", hint, `.*-buildvcs=true.*\n`)
	}
}
