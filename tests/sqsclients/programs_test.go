package sqsclients

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/narad-mq/narad/internal/testing/testutil"
)

func TestJavaScriptSDKAndConsumer(t *testing.T) {
	forEachInstalled(t, "NARAD_TEST_JAVASCRIPT", func(t *testing.T, dir string) {
		s := startServer(t)
		t.Log(output(t, s.command(t, "node", filepath.Join(dir, "sqs.test.js"))))
		s.awaitEmpty(t, "jobs-consumer")
	})
}

func pythonScript(t *testing.T, name string) string {
	t.Helper()
	path, err := filepath.Abs(filepath.Join("python", name))
	check(t, err)
	return path
}

func TestBoto3(t *testing.T) {
	forEachInstalled(t, "NARAD_TEST_PYTHONS", func(t *testing.T, python string) {
		t.Log(output(t, startServer(t).command(t, python, pythonScript(t, "test_boto3.py"))))
	})
}

// A worker runs a plain task, one with a countdown and one that fails twice, and deletes all their messages.
func TestCeleryWorker(t *testing.T) {
	forEachInstalled(t, "NARAD_TEST_PYTHONS", func(t *testing.T, python string) {
		s := startServer(t)
		script := pythonScript(t, "celery_jobs.py")
		results := filepath.Join(t.TempDir(), "results")
		worker := s.command(t, python, script, "work")
		worker.Env = append(worker.Env, "RESULTS="+results)
		var log strings.Builder
		worker.Stdout, worker.Stderr = &log, &log
		check(t, worker.Start())
		t.Cleanup(func() {
			_ = worker.Wait() // the end of the test has killed it
			if t.Failed() {
				t.Log("worker:", log.String())
			}
		})
		output(t, s.command(t, python, script, "submit"))

		want := []string{"countdown elapsed", "echo grüße <&> \U0001F600", "flaky attempt 0", "flaky attempt 1", "flaky attempt 2"}
		var got []string
		testutil.Eventually(t, stepTimeout, func() bool {
			text, _ := os.ReadFile(results) // absent until the first task has run
			got = strings.Split(string(text), "\n")
			got = got[:len(got)-1]
			return len(got) >= len(want)
		}, "the worker to run the tasks")
		if slices.Sort(got); !slices.Equal(got, want) {
			t.Errorf("the worker ran %q, want %q", got, want)
		}
		s.awaitEmpty(t, "jobs")
	})
}

func TestAWSCLI(t *testing.T) {
	forEachInstalled(t, "NARAD_TEST_AWS_CLIS", func(t *testing.T, aws string) {
		s := startServer(t)
		sqs := func(args ...string) *exec.Cmd {
			return s.command(t, aws, append([]string{"--endpoint-url", s.url, "--output", "text", "sqs"}, args...)...)
		}
		url := output(t, sqs("create-queue", "--queue-name", "jobs", "--attributes", "VisibilityTimeout=600"))
		equal(t, "queue URL", url, s.url+"/000000000000/jobs")
		output(t, sqs("send-message", "--queue-url", url, "--message-body", "a <b> & ü",
			"--message-attributes", "kind={DataType=String,StringValue=mail}"))
		message := strings.Split(output(t, sqs("receive-message", "--queue-url", url, "--wait-time-seconds", "20",
			"--message-attribute-names", "All", "--query", "Messages[0].[Body,MessageAttributes.kind.StringValue,ReceiptHandle]")), "\t")
		if len(message) != 3 || message[0] != "a <b> & ü" || message[1] != "mail" {
			t.Fatalf("received %q", message)
		}
		// A handle is passed as users do it, as an argument of its own: it must not look like an option.
		output(t, sqs("delete-message", "--queue-url", url, "--receipt-handle", message[2]))
		s.awaitEmpty(t, "jobs")

		out, err := sqs("get-queue-url", "--queue-name", "jobs-absent").CombinedOutput()
		if err == nil || !strings.Contains(string(out), "AWS.SimpleQueueService.NonExistentQueue") {
			t.Errorf("get-queue-url of an absent queue: %v\n%s", err, out)
		}
	})
}
