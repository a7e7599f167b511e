package compat

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/narad-mq/narad/internal/testing/testutil"
)

func TestCPT1ClientAPI(t *testing.T) {
	testutil.Long(t)
	apidiff := filepath.Join(t.TempDir(), "apidiff")
	run(t, "apidiff", "go", "build", "-o", apidiff, "golang.org/x/exp/cmd/apidiff")
	export := func(t *testing.T, b build) string {
		file := filepath.Join(t.TempDir(), "api")
		run(t, b.source, apidiff, "-w", file, "./client")
		return file
	}
	now := export(t, today(t))
	eachRelease(t, "client", func(t *testing.T, old build) (changes []string) {
		for line := range strings.Lines(run(t, "", apidiff, "-incompatible", export(t, old), now)) {
			changes = append(changes, strings.TrimPrefix(strings.TrimSpace(line), "- "))
		}
		return changes
	})
}

// program builds testdata/program with some of its files against the client of b.
func program(t *testing.T, b build, files ...string) string {
	t.Helper()
	dir := t.TempDir()
	content := map[string]string{"go.mod": fmt.Sprintf(
		"module program\n\ngo 1.26.0\n\nrequire github.com/narad-mq/narad v0.0.0\n\nreplace github.com/narad-mq/narad => %q\n", b.source),
		"go.sum": b.read(t, "go.sum")}
	for _, f := range files {
		content[f] = today(t).read(t, "tests/compat/testdata/program/"+f)
	}
	for name, text := range content {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	run(t, dir, "go", "build", "-mod=mod", "-buildvcs=false", "-o", "program", ".")
	return filepath.Join(dir, "program")
}

// A program that uses the deprecated names prints the same with today's server as with the first
// release, whether it is built against that release's client or today's.
func TestCPT3DeprecatedNamesWork(t *testing.T) {
	testutil.Long(t)
	first, now := released(t, testutil.ReleaseFormat1), today(t)
	old := program(t, first, "deprecated.go")
	want := run(t, "", old, first.start(t).URL)
	if !strings.Contains(want, `raw "/wA=" binary true`) {
		t.Fatalf("with the first release:\n%s", want)
	}
	for name, bin := range map[string]string{"the old client": old, "today's client": program(t, now, "deprecated.go")} {
		if got := run(t, "", bin, now.start(t).URL); got != want {
			t.Errorf("built against %s:\n%s\nwant:\n%s", name, got, want)
		}
	}
}

func TestCPT4PayloadThatIsAJSONString(t *testing.T) {
	testutil.Long(t)
	const (
		asText   = "received [1 hi 3] failed false\nread hi failed false\n" // as with a server of the first release
		asStored = "received [1 \"hi\" 3] failed false\nread \"hi\" failed false\n"
		rejected = "received [1 3] failed true\nread  failed true\n"
	)
	first, now := released(t, testutil.ReleaseFormat1), today(t)
	one := program(t, first, "json_string.go")
	two := program(t, released(t, testutil.ReleaseFormat2), "json_string.go")
	current := program(t, now, "json_string.go")
	plain, legacy := now.start(t).URL, now.start(t, "NARAD_HTTP_LEGACY_CLIENTS=narad-go,billing").URL
	for i, c := range []struct{ what, program, server, name, want string }{
		{"first client, first server", one, first.start(t).URL, "narad-go", asText},
		{"first client, not listed", one, plain, "narad-go", rejected},
		{"first client, listed", one, legacy, "narad-go", asText},
		{"first client, listed without its version", one, legacy, "billing/1.2", asText},
		{"second client, nothing listed", two, plain, "narad-go", asStored},
		{"second client, others listed", two, legacy, "shipping", asStored},
		{"today's client, nothing listed", current, plain, "narad-go", asStored},
		{"today's client, listed", current, legacy, "narad-go", asStored},
	} {
		if got := run(t, "", c.program, c.server, c.name, fmt.Sprint("topic-", i)); got != c.want {
			t.Errorf("%s:\n%swant:\n%s", c.what, got, c.want)
		}
	}
}
