package lint

import (
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// contract is where the rules with an ID stand, each in the first cell of a table row.
const contract = "docs/spec"

var (
	idRow    = regexp.MustCompile(`^\| ([A-Z][^ |]*\d[^ |]*(?:, [^ |]+)*) \|`)
	idForm   = regexp.MustCompile(`^(?:[A-Z]+-[A-Z]*\d+[A-Za-z]?|[FO]\d+)$`) // faults and oracles have no hyphen
	idInName = regexp.MustCompile(`([A-Z]+)\d+`)                             // in the name of a test no ID has one
	testName = regexp.MustCompile(`^func ((?:Test|Fuzz|Benchmark)\w+)\(`)
	number   = regexp.MustCompile(`^[A-Z]?\d`)
	link     = regexp.MustCompile(`\]\(([^):#]*)(?:#([^)]*))?\)`)
	heading  = regexp.MustCompile(`(?m)^#+ (.*)$`)
	noAnchor = regexp.MustCompile(`[^a-z0-9 _-]`)
)

// notIDs only look like one.
var notIDs = []string{"UTF-8", "UTF-16", "UTF-32", "SHA-256", "SHA-512", "HMAC-SHA256", "CRC-32", "CRC-32C", "FNV-1a"}

// text is a file that people read: code, a page, a list.
type text struct{ path, body string }

// contractRules are the rules there are: by ID the page that has one, and as names of
// tests have them.
type contractRules struct {
	pages           map[string]string
	names, prefixes map[string]bool
}

func readContract(texts []text) (contractRules, []finding) {
	r, out := contractRules{map[string]string{}, map[string]bool{}, map[string]bool{}}, []finding(nil)
	for _, t := range texts {
		if path.Dir(t.path) != contract {
			continue
		}
		for i, line := range strings.Split(t.body, "\n") {
			row := idRow.FindStringSubmatch(line)
			if row == nil {
				continue
			}
			for id := range strings.SplitSeq(row[1], ", ") {
				if r.pages[id] != "" {
					out = append(out, finding{t.path, i + 1, id + " is a rule of " + r.pages[id] + " already: take the next number"})
				}
				name := idInName.FindStringSubmatch(strings.ReplaceAll(id, "-", ""))
				r.pages[id], r.names[name[0]], r.prefixes[name[1]] = t.path, true, true
			}
		}
	}
	return r, out
}

// checkReferences: whoever follows a reference finds what it points to in the repository.
func checkReferences(texts []text) []finding {
	rules, out := readContract(texts)
	for _, t := range texts {
		var before [3]string // words, across line breaks
		for i, line := range strings.Split(t.body, "\n") {
			found := func(what string) { out = append(out, finding{t.path, i + 1, what}) }
			for word := range strings.FieldsFuncSeq(line, separates) {
				if word = strings.Trim(word, "./-"); word == "" {
					continue
				}
				if pointsOutside(word, before) {
					found(word + " points out of the repository: name a rule of " + contract + " by its ID, or say it here")
				}
				before = [3]string{before[1], before[2], word}
				for id := range strings.FieldsFuncSeq(word, func(c rune) bool { return c == '/' || c == '.' }) {
					if c := id[0]; c >= 'A' && c <= 'Z' && idForm.MatchString(id) && rules.pages[id] == "" && !slices.Contains(notIDs, id) {
						found(id + " is no rule of " + contract)
					}
				}
			}
			if name := testName.FindStringSubmatch(line); name != nil {
				for _, id := range idInName.FindAllStringSubmatch(name[1], -1) {
					if rules.prefixes[id[1]] && !rules.names[id[0]] {
						found(name[1] + ": " + id[0] + " is no rule of " + contract)
					}
				}
			}
		}
		if path.Ext(t.path) == ".md" {
			out = append(out, checkLinks(t, texts)...)
		}
	}
	return out
}

// separates reports whether a character is between words.
func separates(c rune) bool {
	return (c < 'a' || c > 'z') && (c < 'A' || c > 'Z') && (c < '0' || c > '9') && !strings.ContainsRune("_-./", c)
}

// pointsOutside reports whether a word, after these, names a document that is not in the
// repository. Sections are those of an RFC; links have a check of their own.
func pointsOutside(word string, before [3]string) bool {
	switch last := strings.ToLower(before[2]); {
	case strings.HasPrefix(word, "spec/"), strings.HasPrefix(word, "shared/"):
		return path.Ext(word) != ".md"
	case word == "document" || word == "documents":
		return last == "founding" || last == "design"
	case last == "section" || last == "sections":
		return number.MatchString(word) && before[0] != "RFC"
	}
	return false
}

// checkLinks: a link of a page leads to a file or directory, and to a heading of that page.
func checkLinks(t text, texts []text) []finding {
	var out []finding
	for _, m := range link.FindAllStringSubmatchIndex(t.body, -1) {
		to, anchor := t.path, ""
		if file := t.body[m[2]:m[3]]; file != "" {
			to = path.Join(path.Dir(t.path), file)
		}
		if m[4] >= 0 {
			anchor = t.body[m[4]:m[5]]
		}
		found := func(what string) {
			out = append(out, finding{t.path, 1 + strings.Count(t.body[:m[0]], "\n"), what})
		}
		i := slices.IndexFunc(texts, func(o text) bool { return o.path == to })
		if _, err := os.Stat(filepath.Join(moduleRoot, filepath.FromSlash(to))); i < 0 && err != nil {
			found("there is no " + to)
		} else if anchor != "" && (i < 0 || !slices.Contains(anchors(texts[i].body), anchor)) {
			found(to + " has no heading #" + anchor)
		}
	}
	return out
}

// anchors are the headings of a page as links name them.
func anchors(page string) []string {
	var out []string
	for _, m := range heading.FindAllStringSubmatch(page, -1) {
		out = append(out, strings.ReplaceAll(noAnchor.ReplaceAllString(strings.ToLower(m[1]), ""), " ", "-"))
	}
	return out
}

// loadTexts reads all texts of the module but this file, which holds what it looks for.
func loadTexts(t *testing.T) []text {
	t.Helper()
	var out []text
	err := filepath.WalkDir(moduleRoot, func(name string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && (d.Name() == ".git" || d.Name() == "testdata"):
			return filepath.SkipDir
		case !slices.Contains([]string{".go", ".md", ".yaml", ".txt", ".sh"}, path.Ext(name)) || d.Name() == "references_test.go":
			return nil
		}
		b, err := os.ReadFile(name)
		if err != nil {
			return err
		}
		rel, err := filepath.Rel(moduleRoot, name)
		out = append(out, text{filepath.ToSlash(rel), string(b)})
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return out
}

func TestReferences(t *testing.T) { report(t, checkReferences(loadTexts(t))) }

// Each kind of reference that leads nowhere is found, and only those.
func TestReferencesOnExamples(t *testing.T) {
	page := text{contract + "/page.md", "# Page\n\n## A part\n\n| ID | Rule |\n|---|---|\n| TC-9 | one |\n| F12, O3 | two |\n"}
	for _, ex := range []struct{ path, body, want string }{
		{"a.go", "// see TC-9, F12/O3 and RFC 9000 section 10.3, in UTF-8.\nfunc TestTC9_F12Holds(t *testing.T) {", ""},
		{"a.go", "// see TC-99.", "TC-99 is no rule"},
		{"a.go", "// what F13 does", "F13 is no rule"},
		{"a.go", "func TestTC8(t *testing.T) {", "TestTC8: TC8 is no rule"},
		{"a.go", "func TestHTTP2(t *testing.T) {", ""},
		{"a.go", "// (spec/http-api)", "spec/http-api points out"},
		{"a.go", "// as section 4.2 says", "4.2 points out"},
		{"a.go", "\t// the founding\n\t// document", "document points out"},
		{"a.go", "// see docs/spec/page.md, section by section", ""},
		{contract + "/other.md", "| TC-9 | again |", "TC-9 is a rule of docs/spec/page.md already"},
		{"docs/a.md", "[a](spec/page.md#a-part) [b](../docs) [c](https://example.org/x) [d](#top)\n# Top", ""},
		{"docs/a.md", "[a](spec/nowhere.md)", "there is no docs/spec/nowhere.md"},
		{"docs/a.md", "[a](spec/page.md#nowhere)", "docs/spec/page.md has no heading #nowhere"},
	} {
		found := checkReferences([]text{page, {ex.path, ex.body}})
		if ex.want == "" && len(found) != 0 || ex.want != "" && (len(found) != 1 || !strings.HasPrefix(found[0].text, ex.want)) {
			t.Errorf("%s: %q\nfound %q\nwant  %q", ex.path, ex.body, found, ex.want)
		}
	}
}
