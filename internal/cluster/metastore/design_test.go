package metastore

import (
	"os"
	"path/filepath"
	"regexp"
	"testing"
)

// The tables of DESIGN.md name tests that exist, here, in the catalog or in the controller.
func TestDesignNamesRealTests(t *testing.T) {
	page, err := os.ReadFile("DESIGN.md")
	must(t, err)
	var files []string
	for _, dir := range []string{".", "../catalog", "../controller"} {
		found, err := filepath.Glob(filepath.Join(dir, "*_test.go"))
		must(t, err)
		files = append(files, found...)
	}
	defined := map[string]bool{}
	for _, name := range files {
		src, err := os.ReadFile(name)
		must(t, err)
		for _, m := range regexp.MustCompile(`(?m)^func ((?:Test|Benchmark)\w+)\(`).FindAllSubmatch(src, -1) {
			defined[string(m[1])] = true
		}
	}
	named := regexp.MustCompile("`((?:Test|Benchmark)\\w+)`").FindAllSubmatch(page, -1)
	if len(named) < 50 {
		t.Fatalf("%d tests named", len(named))
	}
	for _, m := range named {
		if !defined[string(m[1])] {
			t.Errorf("DESIGN.md names %s, which does not exist", m[1])
		}
	}
}
