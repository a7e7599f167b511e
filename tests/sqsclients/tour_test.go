package sqsclients

import (
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/narad-mq/narad/client"
	"github.com/narad-mq/narad/internal/testing/testutil"
)

// tourBinaryVar names the variable with the absolute path of an installed narad for the tour to use.
const tourBinaryVar = "NARAD_TOUR_BINARY"

// The README's tour works as written, in an empty directory, for a user who has configured neither
// narad nor the AWS CLI. Only the port differs.
func TestREADMETour(t *testing.T) {
	binary := os.Getenv(tourBinaryVar)
	if binary != "" && os.Getenv("NARAD_TEST_AWS_CLIS") == "" {
		// The check of a package must not pass by skipping.
		aws, err := exec.LookPath("aws")
		check(t, err)
		runTour(t, binary, aws)
		return
	}
	forEachInstalled(t, "NARAD_TEST_AWS_CLIS", func(t *testing.T, aws string) {
		if binary == "" {
			runTour(t, testutil.Binary(t), aws)
		} else {
			runTour(t, binary, aws)
		}
	})
}

func runTour(t *testing.T, binary, aws string) {
	start, tour := readTour(t)
	bin := t.TempDir()
	check(t, os.Symlink(binary, filepath.Join(bin, "narad")))
	shell := func(script string) *exec.Cmd {
		cmd := server{}.command(t, "bash", "-euo", "pipefail", "-c", script)
		cmd.Env = append(cmd.Env, "PATH="+bin+string(os.PathListSeparator)+os.Getenv("PATH"), "CLI="+aws)
		return cmd
	}
	addr := startDevNode(t, shell("exec "+start+" --port 0"))

	// curl exits 0 on any status, which would hide an error.
	const tools = `aws() { "$CLI" "$@"; }; curl() { command curl --fail-with-body "$@"; }` + "\n"
	cmd := shell(tools + strings.ReplaceAll(tour, "localhost:7942", addr))
	cmd.Env = append(cmd.Env, "NARAD_ADDR="+addr)
	printed := output(t, cmd)
	t.Log("the tour printed:\n" + printed)

	rest := printed
	for _, step := range []struct{ what, pattern string }{
		{"delivered", `attempt 1: .*welcome user 7`},
		{"retried", `attempt 2: .*welcome user 7`},
		{"retried again", `attempt 3: .*welcome user 7`},
		{"dead-lettered", `"narad-deliveries":"3".*"narad-reason":"mail server is down"`},
		{"redriven", `completed: 1 moved, 0 left, 0 failed`},
		{"received by the AWS CLI", `from SQS: welcome user 7\t\S`},
		{"followed by the one from curl", `\{"user":8\}`},
	} {
		at := regexp.MustCompile(step.pattern).FindStringIndex(rest)
		if at == nil {
			t.Fatalf("the job was not %s: no %#q in the rest of the output:\n%s", step.what, step.pattern, rest)
		}
		rest = rest[at[1]:]
	}

	admin, err := client.New("http://" + addr)
	check(t, err)
	defer admin.Close()
	server{admin: admin}.awaitEmpty(t, "emails")
	server{admin: admin}.awaitEmpty(t, "emails.dead")
}

// readTour returns the README's command that starts a node, and the tour's shell blocks as one script.
func readTour(t *testing.T) (start, tour string) {
	t.Helper()
	readme, err := os.ReadFile("../../README.md")
	check(t, err)
	intro, text, _ := strings.Cut(string(readme), "\n## A two-minute tour\n")
	text, _, _ = strings.Cut(text, "\n## ")
	start = strings.TrimSpace(regexp.MustCompile(`(?m)^narad server start[^#\n]*`).FindString(intro))
	for _, block := range regexp.MustCompile("(?ms)^```sh\n(.*?)^```$").FindAllStringSubmatch(text, -1) {
		tour += block[1]
	}
	if start == "" || tour == "" {
		t.Fatal("the README has no start command or no tour")
	}
	return start, tour
}

// startDevNode runs a node until the test ends, and returns its address once it is ready.
func startDevNode(t *testing.T, cmd *exec.Cmd) (addr string) {
	t.Helper()
	log, err := os.Create(filepath.Join(t.TempDir(), "log"))
	check(t, err)
	defer log.Close()
	cmd.Stdout, cmd.Stderr = log, log
	cmd.Env = append(cmd.Env, "NARAD_CLUSTER_ADDR=127.0.0.1:0") // the default is the API's port plus one
	check(t, cmd.Start())
	t.Cleanup(func() {
		_ = cmd.Wait() // the end of the test has killed it
		if t.Failed() {
			text, _ := os.ReadFile(log.Name())
			t.Logf("node:\n%s", text)
		}
	})
	listening := regexp.MustCompile(`msg="http listening" addr=(\S+) `)
	testutil.Eventually(t, stepTimeout, func() bool {
		text, _ := os.ReadFile(log.Name())
		found := listening.FindSubmatch(text)
		if found == nil {
			return false
		}
		addr = string(found[1])
		resp, err := http.Get("http://" + addr + "/readyz")
		if err != nil {
			return false
		}
		_ = resp.Body.Close()
		return resp.StatusCode == http.StatusOK
	}, "the node to become ready")
	return addr
}
