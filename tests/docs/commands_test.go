package docs

import (
	"bufio"
	"context"
	"crypto/rand"
	"encoding/hex"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/testing/testutil"
)

var (
	// callsNode matches a script that runs curl or the narad command.
	callsNode = regexp.MustCompile(`(?m)(^|[\s(])(curl|narad) `)
	// startsNode matches a script that only starts a node in the foreground.
	startsNode = regexp.MustCompile(`^narad (serve|server start|cluster dev)\b.*\n$`)
)

// scripts returns the shell blocks of a document that talk to a node. It leaves out those
// that install the binary, and those that start the node, which the test has done.
func scripts(t *testing.T, name string) []string {
	t.Helper()
	return slices.DeleteFunc(shellBlocks(t, name), func(s string) bool { return !callsNode.MatchString(s) || startsNode.MatchString(s) })
}

// shellBlocks are those of a document, or with "name#A#B" those from its heading A up to B.
func shellBlocks(t *testing.T, name string) []string {
	t.Helper()
	file, part, _ := strings.Cut(name, "#")
	doc, err := os.ReadFile(filepath.Join("..", "..", file))
	if err != nil {
		t.Fatal(err)
	}
	if from, to, ok := strings.Cut(part, "#"); ok {
		if doc = regexp.MustCompile("(?s)# " + from + ".*?# " + to).Find(doc); doc == nil {
			t.Fatalf("%s has no headings %q and %q", file, from, to)
		}
	}
	var out []string
	for _, m := range regexp.MustCompile("(?ms)^```sh\n(.*?)^```$").FindAllStringSubmatch(string(doc), -1) {
		out = append(out, m[1])
	}
	return out
}

// forNode rewrites a script for a node that is not where the document says, with
// commands that run until Ctrl-C given two seconds and then that signal.
func forNode(script, url string) string {
	script = strings.ReplaceAll(script, "localhost:7942", strings.TrimPrefix(url, "http://"))
	script = regexp.MustCompile(`(?m)^(.*)\bnarad (.*# until Ctrl-C)$`).ReplaceAllString(script, `${1}timeout --preserve-status -s INT 2 narad $2`)
	script = regexp.MustCompile(`(?m)^curl (.*)# until Ctrl-C$`).ReplaceAllString(script, `timeout 2 curl --fail $1 || [ $$? = 124 ]`)
	return strictShell + script
}

// pathWithNarad returns a PATH setting under which "narad" is the binary of this checkout.
func pathWithNarad(t *testing.T) string {
	t.Helper()
	binary, err := filepath.Abs(testutil.Binary(t))
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	if err := os.Symlink(binary, filepath.Join(dir, "narad")); err != nil {
		t.Fatal(err)
	}
	return "PATH=" + dir + string(os.PathListSeparator) + os.Getenv("PATH")
}

// strictShell ends a script at its first failure. curl exits 0 on any status; a tour must not hide a refusal.
const strictShell = "set -euo pipefail\ncurl() { command curl --fail-with-body \"$@\"; }\n"

func needs(t *testing.T, tools ...string) {
	t.Helper()
	for _, tool := range tools {
		if _, err := exec.LookPath(tool); err != nil {
			t.Skipf("%s is not installed", tool)
		}
	}
}

// Every line of the documents that people are told to type works.
func TestCommandsInTheDocuments(t *testing.T) {
	testutil.Long(t)
	needs(t, "bash", "curl", "timeout")
	for _, name := range pagesForANode {
		t.Run(name, func(t *testing.T) {
			node := testutil.NewNode(t, t.TempDir())
			node.Start()
			runScripts(t, name, node)
		})
	}
}

// The documents about users and operating talk to a node that asks for passwords, as
// the root user it made at its first start.
func TestCommandsForASecuredNode(t *testing.T) {
	needs(t, "bash", "curl", "openssl")
	secret := make([]byte, 32) // access keys need a cluster secret
	_, _ = rand.Read(secret)
	for _, name := range pagesForASecuredNode {
		t.Run(name, func(t *testing.T) {
			node := testutil.NewNode(t, t.TempDir())
			node.Env = []string{"NARAD_SECURITY_ENABLED=true", "NARAD_CLUSTER_SECRET=" + hex.EncodeToString(secret)}
			node.Start()
			password, err := os.ReadFile(filepath.Join(node.Dir, "admin-password"))
			if err != nil {
				t.Fatal(err)
			}
			runScripts(t, name, node, "NARAD_USER=admin", "NARAD_PASS="+strings.TrimSpace(string(password)))
		})
	}
}

// The document about clusters talks to the playground that it starts.
func TestCommandsForACluster(t *testing.T) {
	testutil.Long(t)
	url := playground(t)
	runScripts(t, "docs/clusters.md#Try it#Failover", &testutil.Node{URL: url, Dir: t.TempDir()})
}

// playground runs "narad cluster dev" and returns the URL of its first node. The ports are
// free ones in a row, which somebody else may take first: then it tries others.
func playground(t *testing.T) (url string) {
	t.Helper()
	for range 10 {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		_, port, _ := net.SplitHostPort(l.Addr().String())
		l.Close()
		cmd := exec.Command(testutil.Binary(t), "cluster", "dev", "--base-port", port)
		cmd.Stderr = os.Stderr
		cmd.Env = append(os.Environ(), "TMPDIR="+t.TempDir())
		out, err := cmd.StdoutPipe()
		if err == nil {
			err = cmd.Start()
		}
		if err != nil {
			t.Fatal(err)
		}
		lines := bufio.NewScanner(out)
		for url == "" && lines.Scan() {
			if strings.HasPrefix(lines.Text(), "narad  cluster of 3 nodes") {
				url = "http://127.0.0.1:" + port
			}
		}
		if url == "" {
			_ = cmd.Wait()
			continue
		}
		drained := make(chan struct{})
		go func() {
			defer close(drained)
			_, _ = io.Copy(io.Discard, out)
		}()
		t.Cleanup(func() {
			_ = cmd.Process.Signal(os.Interrupt)
			<-drained
			if err := cmd.Wait(); err != nil {
				t.Errorf("cluster dev ended with %v", err)
			}
		})
		return url
	}
	t.Fatal("the playground did not start")
	return ""
}

// runScripts runs every block of a document against a node.
func runScripts(t *testing.T, name string, node *testutil.Node, env ...string) {
	t.Helper()
	blocks := scripts(t, name)
	if len(blocks) == 0 {
		t.Fatal("no command found: the document or this test has changed its form")
	}
	for _, block := range blocks {
		script := strings.ReplaceAll(forNode(block, node.URL), "/var/lib/narad", node.Dir)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		cmd := exec.CommandContext(ctx, "bash", "-c", script)
		cmd.Env = append(append(os.Environ(), pathWithNarad(t), "NARAD_ADDR="+node.URL, "NARAD_CONFIG_DIR="+t.TempDir()), env...)
		cmd.Dir = t.TempDir()
		out, err := cmd.CombinedOutput()
		cancel()
		if err != nil {
			t.Errorf("%v\n%s\n--- printed:\n%s", err, block, out)
		}
	}
}
