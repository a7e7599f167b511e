// Command jitter runs go test on a build in which goroutines are held up at random wherever
// they meet others, as a busy machine does once in a thousand runs. It makes rare races common,
// in tests and in the product, the nodes that tests start included:
//
//	go run ./tests/jitter -count 10 ./internal/queue/broker
//
// Run it in the module's root; the arguments are those of go test. The sources are not touched,
// and line numbers stay. NARAD_JITTER says how hard: see package hold.
package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"hash/crc32"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

const holdPackage = "github.com/narad-mq/narad/tests/jitter/hold"

// meets matches the first line of a statement that another goroutine can notice, or that notices one.
var meets = regexp.MustCompile(`<-|^select |^go |\b(close|cancel)\(|` +
	`\.(R?Lock|Load|Store|Swap|CompareAndSwap|Add|Inc|Dec|Set|Observe|Done|Wait|Go|Close|Do|Now|NewTimer|Reset|Debug|Info|Warn|Error)\(`)

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "jitter:", err)
		os.Exit(1)
	}
}

func run(args []string) error {
	dir, err := os.MkdirTemp("", "narad-jitter-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	overlay, err := writeOverlay(dir)
	if err != nil {
		return err
	}
	cmd := exec.Command("go", append([]string{"test", "-vet=off"}, args...)...)
	cmd.Env = append(os.Environ(), "GOFLAGS="+os.Getenv("GOFLAGS")+" -overlay="+overlay)
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	return cmd.Run()
}

// writeOverlay puts the instrumented sources into dir, and returns the file for go's -overlay.
func writeOverlay(dir string) (string, error) {
	root, err := os.Getwd()
	if err != nil {
		return "", err
	}
	replace := map[string]string{}
	err = fs.WalkDir(os.DirFS(root), ".", func(path string, _ fs.DirEntry, err error) error {
		if path == "tests/jitter" || path == ".git" {
			return fs.SkipDir
		}
		if err != nil || !strings.HasSuffix(path, ".go") {
			return err
		}
		src, err := instrument(path)
		if err != nil {
			return err
		}
		to := filepath.Join(dir, strconv.Itoa(len(replace))+".go")
		replace[filepath.Join(root, path)] = to
		return os.WriteFile(to, src, 0o600)
	})
	if err != nil {
		return "", err
	}
	overlay := filepath.Join(dir, "overlay.json")
	text, _ := json.Marshal(map[string]any{"Replace": replace}) // strings always encode
	return overlay, os.WriteFile(overlay, text, 0o600)
}

// instrument returns a file with a call of hold.Maybe in front of each statement that meets others.
func instrument(path string) ([]byte, error) {
	src, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	file, err := parser.ParseFile(token.NewFileSet(), path, src, parser.SkipObjectResolution)
	if err != nil {
		return nil, err
	}
	var sites []int
	for node := range ast.Preorder(file) {
		for _, stmt := range statements(node) {
			at := int(stmt.Pos() - file.FileStart)
			line, _, _ := bytes.Cut(src[at:stmt.End()-file.FileStart], []byte("\n"))
			if meets.Match(line) && !bytes.HasPrefix(line, []byte("case ")) && !bytes.HasPrefix(line, []byte("default:")) {
				sites = append(sites, at)
			}
		}
	}
	if len(sites) == 0 {
		return src, nil
	}
	slices.Sort(sites)
	first := uint16(crc32.ChecksumIEEE([]byte(path)))
	for i, at := range slices.Backward(sites) {
		src = slices.Insert(src, at, fmt.Appendf(nil, "_hold.Maybe(%d); ", first+uint16(i))...)
	}
	return slices.Insert(src, int(file.Name.End()-file.FileStart), fmt.Appendf(nil, "; import _hold %q", holdPackage)...), nil
}

func statements(node ast.Node) []ast.Stmt {
	switch n := node.(type) {
	case *ast.BlockStmt:
		return n.List
	case *ast.CaseClause:
		return n.Body
	case *ast.CommClause:
		return n.Body
	}
	return nil
}
