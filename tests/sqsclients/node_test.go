package sqsclients

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/narad-mq/narad/client"
	"github.com/narad-mq/narad/internal/testing/testutil"
)

const (
	region        = "us-east-1"
	username      = "worker"
	adminPassword = "a password of these tests only"

	// stepTimeout is what one step of a test gets on a busy machine.
	stepTimeout = 2 * time.Minute
)

// securedEnv turns on authentication and allows access keys.
var securedEnv = []string{
	"NARAD_SECURITY_ENABLED=true",
	"NARAD_ADMIN_PASSWORD=" + adminPassword,
	"NARAD_CLUSTER_SECRET=5f1c9a7e03b24d68a1e7c4059bd3f862704eac91d5b83f26c09a7e14b6d2f385",
}

// server is what an application is told about Narad, and an admin's view of it.
type server struct {
	url, keyID, secret string
	admin              *client.Client
}

// startServer starts a secured node. The test fails if the node logs the secret key.
func startServer(t *testing.T) server {
	t.Helper()
	node := testutil.NewNode(t, t.TempDir())
	node.Env = securedEnv
	node.Start()
	s := addUser(t, node)
	t.Cleanup(func() {
		if node.Logged(s.secret) {
			t.Error("the node logged the secret access key")
		}
	})
	return s
}

// addUser creates a user that may use every queue whose name starts with "jobs", and its access key.
func addUser(t *testing.T, node *testutil.Node) server {
	t.Helper()
	admin := node.Client(client.WithBasicAuth("admin", adminPassword))
	var grants []client.Grant
	for _, action := range []client.Action{client.ActionCreate, client.ActionProduce, client.ActionConsume} {
		grants = append(grants, client.Grant{Action: action, Patterns: []string{"jobs*"}})
	}
	_, err := admin.CreateUser(t.Context(), username, "a password that is never used", grants...)
	check(t, err)
	key, err := admin.CreateAccessKey(t.Context(), username)
	check(t, err)
	return server{node.URL, key.ID, key.Secret, admin}
}

// awaitEmpty waits until every message of a queue is deleted.
func (s server) awaitEmpty(t *testing.T, queue string) {
	t.Helper()
	testutil.Eventually(t, stepTimeout, func() bool {
		topic, err := s.admin.DescribeTopic(t.Context(), queue)
		if err != nil || topic.Partial || topic.Messages == nil {
			return false
		}
		return topic.Messages.Ready+topic.Messages.Leased+topic.Messages.Delayed == 0
	}, "every message of "+queue+" to be deleted")
}

// command prepares a client process with an environment of its own. The process is killed when the test ends.
func (s server) command(t *testing.T, name string, args ...string) *exec.Cmd {
	ctx, cancel := context.WithTimeout(t.Context(), 2*stepTimeout)
	t.Cleanup(cancel)
	cmd := exec.CommandContext(ctx, name, args...)
	cmd.Dir = t.TempDir()
	cmd.WaitDelay = 10 * time.Second
	cmd.Env = []string{
		"PATH=" + os.Getenv("PATH"), "HOME=" + cmd.Dir, "LC_ALL=C.UTF-8", "PYTHONDONTWRITEBYTECODE=1",
		"AWS_EC2_METADATA_DISABLED=true", "AWS_PAGER=",
		"SQS_ENDPOINT=" + s.url,
	}
	if s.keyID != "" {
		cmd.Env = append(cmd.Env, "AWS_ACCESS_KEY_ID="+s.keyID, "AWS_SECRET_ACCESS_KEY="+s.secret,
			"AWS_REGION="+region, "AWS_DEFAULT_REGION="+region)
	}
	return cmd
}

// output runs a process that must succeed, and returns its standard output.
func output(t *testing.T, cmd *exec.Cmd) string {
	t.Helper()
	var stderr strings.Builder
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%v: %v\n%s%s", cmd, err, out, &stderr)
	}
	return strings.TrimSpace(string(out))
}

// forEachInstalled runs a parallel subtest for each path in a variable that .ci/sqs sets.
func forEachInstalled(t *testing.T, variable string, test func(t *testing.T, path string)) {
	t.Helper()
	paths := filepath.SplitList(os.Getenv(variable))
	if len(paths) == 0 {
		t.Skipf("%s is not set: run .ci/sqs", variable)
	}
	t.Parallel()
	for _, path := range paths {
		t.Run(strings.TrimPrefix(path, "/"), func(t *testing.T) {
			t.Parallel()
			test(t, path)
		})
	}
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func equal[T comparable](t *testing.T, what string, got, want T) {
	t.Helper()
	if got != want {
		t.Errorf("%s: got %#v, want %#v", what, got, want)
	}
}
