package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestManPagesHaveTheHelpOfEachCommand(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "man1")
	t.Setenv("SOURCE_DATE_EPOCH", "86400")
	must(t, "", "man", dir)
	for name, parts := range map[string][]string{
		"narad.1":              {`.TH "NARAD" 1 "1970-01-02"`, ".BR narad-topic (1)\n", `.B \-\-version`},
		"narad-topic-create.1": {"narad-topic-create \\- ", ".B \\-\\-partitions int\n", `.B \-s, \-\-server string`, ".SH EXAMPLES\n.nf\n", ".BR narad-topic (1)\n"},
	} {
		page, err := os.ReadFile(filepath.Join(dir, name))
		if err != nil {
			t.Fatal(err)
		}
		for _, part := range parts {
			if !strings.Contains(string(page), part) {
				t.Errorf("%s lacks %q:\n%s", name, part, page)
			}
		}
	}
	if _, err := os.Stat(filepath.Join(dir, "narad-man.1")); err == nil {
		t.Error("a hidden command has a page")
	}
}

func TestRoffEscapesRequestsAndQuotes(t *testing.T) {
	got := roff(".hidden\n'a\\n' --b …")
	if want := `\&.hidden` + "\n" + `\(aqa\en\(aq \-\-b \[u2026]` + "\n"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
