package docs

import (
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"testing"
)

// pagesForANode are run by TestCommandsInTheDocuments, each against a new node without security.
var pagesForANode = []string{
	"docs/backlog.md",
	"docs/backup.md",
	"docs/cli.md",
	"docs/consuming.md",
	"docs/dead-letters.md",
	"docs/expiry.md",
	"docs/fan-out.md",
	"docs/http-api.md",
	"docs/message-headers.md",
	"docs/ordering.md",
	"docs/producing.md",
	"docs/quickstart.md",
	"docs/replay.md",
	"docs/retries.md",
	"docs/scheduling.md",
	"docs/schemas.md",
}

// pagesForASecuredNode are run by TestCommandsForASecuredNode.
var pagesForASecuredNode = []string{
	"docs/access.md",
	"docs/disk.md",
	"docs/operations.md",
	"docs/sqs.md", // except its aws command; TestREADMETour runs the AWS CLI
}

// pagesWithTheirOwnTest names the package and the test that runs each page's commands.
var pagesWithTheirOwnTest = map[string]struct{ dir, test string }{
	"README.md":               {"tests/sqsclients", "TestREADMETour"},
	"docs/clusters.md":        {"tests/docs", "TestCommandsForACluster"},
	"docs/recovery.md":        {"tests/docs", "TestTheWayToASecuredCluster"},
	"docs/remote-failover.md": {"tests/docs", "TestTourOfTwoClusters"},
	"docs/remote.md":          {"tests/docs", "TestTourOfTwoClusters"},
	"docs/scaling.md":         {"tests/docs", "TestTheWayToASecuredCluster"},
	"docs/secure-cluster.md":  {"tests/docs", "TestTheWayToASecuredCluster"},
}

// pagesNotRun says why no test runs a page's commands as they are written.
var pagesNotRun = map[string]string{
	"BENCHMARKS.md":      "the benchmarks take minutes and need an idle machine",
	"CONTRIBUTING.md":    "its commands run the gate itself",
	"docs/deploying.md":  "its commands need Docker, or root and systemd",
	"docs/go-client.md":  "go get needs the published module",
	"docs/install.md":    "its commands change the machine; .ci/dist installs in the same three ways",
	"docs/kubernetes.md": "its commands need a Kubernetes cluster; tests/deploy tests the chart",
	"docs/migrating.md":  "its commands need the data directories of an old cluster",
}

var (
	codeBlock   = regexp.MustCompile("(?ms)^ *```(\\w*)\n(.*?)^ *```$")
	commandLine = regexp.MustCompile(`(?m)^\s*(\$ )?(\w+=\S* )*(narad|curl|aws|docker|helm|kubectl|go|make|sudo) `)
)

// hasCommands reports whether a page has a shell block, or a plain block with a command in it.
func hasCommands(page string) bool {
	return slices.ContainsFunc(codeBlock.FindAllStringSubmatch(page, -1), func(block []string) bool {
		switch block[1] {
		case "sh", "bash", "shell", "console", "powershell":
			return true
		case "", "text":
			return commandLine.MatchString(block[2])
		}
		return false
	})
}

// A new page with commands fails this test until it is added to one of the lists above.
func TestEveryPageWithCommandsIsRunOrHasAReason(t *testing.T) {
	root := os.DirFS(filepath.Join("..", ".."))
	withCommands := map[string]bool{}
	for _, pattern := range []string{"*.md", "docs/*.md"} {
		pages, err := fs.Glob(root, pattern)
		if err != nil {
			t.Fatal(err)
		}
		for _, page := range pages {
			text, err := fs.ReadFile(root, page)
			if err != nil {
				t.Fatal(err)
			}
			withCommands[page] = hasCommands(string(text))
		}
	}
	listed := slices.Concat(pagesForANode, pagesForASecuredNode,
		slices.Collect(maps.Keys(pagesWithTheirOwnTest)), slices.Collect(maps.Keys(pagesNotRun)))
	for page, has := range withCommands {
		if has && !slices.Contains(listed, page) {
			t.Errorf("%s has commands: add it to a list in tests/docs/pages_test.go", page)
		}
	}
	for _, page := range listed {
		if !withCommands[page] {
			t.Errorf("%s is listed, but does not exist or has no commands", page)
		}
	}
	for page, by := range pagesWithTheirOwnTest {
		if !hasTest(t, by.dir, by.test) {
			t.Errorf("%s is listed as run by %s in %s, which does not exist", page, by.test, by.dir)
		}
	}
}

func TestHasCommands(t *testing.T) {
	for page, want := range map[string]bool{
		"```sh\nls\n```\n": true,
		"1. Start it:\n   ```\n   narad serve\n   ```\n":      true,
		"```text\n$ NARAD_USER=admin narad user ls\n```\n":    true,
		"```\nnarad: topic not found\n```\n":                  false,
		"```go\ngo work()\n```\nnarad starts.\n```\nx\n```\n": false,
		"Run `narad serve`.\n":                                false,
	} {
		if got := hasCommands(page); got != want {
			t.Errorf("hasCommands(%q) = %v, want %v", page, got, want)
		}
	}
}
