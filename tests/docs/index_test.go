package docs

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// Every page has one row in the index. internal/testing/lint checks that the links resolve.
func TestTheIndexListsEveryPage(t *testing.T) {
	dir := filepath.Join("..", "..", "docs")
	index, err := os.ReadFile(filepath.Join(dir, "README.md"))
	if err != nil {
		t.Fatal(err)
	}
	rows := map[string]int{}
	for line := range strings.Lines(string(index)) {
		if strings.HasPrefix(line, "| [") {
			_, link, _ := strings.Cut(line, "](")
			page, _, _ := strings.Cut(link, ")")
			rows[page]++
		}
	}
	pages, err := filepath.Glob(filepath.Join(dir, "*.md"))
	if err != nil {
		t.Fatal(err)
	}
	for _, path := range pages {
		if page := filepath.Base(path); page != "README.md" && rows[page] != 1 {
			t.Errorf("docs/README.md has %d rows for %s, want 1", rows[page], page)
		}
	}
}
