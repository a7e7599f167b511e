//go:build unix

package sqsclients

import (
	"crypto/sha256"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/narad-mq/narad/client"
	"github.com/narad-mq/narad/internal/testing/testutil"
)

func TestExamplesPython(t *testing.T) {
	forEachInstalled(t, "NARAD_TEST_PYTHONS", func(t *testing.T, python string) {
		e := newExample(t, "python", "stopping after", "401")
		check(t, os.Symlink(python, filepath.Join(e.bin, "python3")))
		e.repeatSignal = true
		e.disturb(e.followReadme())
	})
}

func TestExamplesCelery(t *testing.T) {
	forEachInstalled(t, "NARAD_TEST_PYTHONS", func(t *testing.T, python string) {
		e := newExample(t, "celery", "Warm shutdown", "SignatureDoesNotMatch")
		check(t, os.Symlink(python, filepath.Join(e.bin, "python3")))
		e.rejectsEndpointWithoutHost()
		w := e.followReadme()
		// Celery 5.2 raises an exception from its signal handler, and can hang in the shutdown that follows.
		version := output(t, e.shell(`python3 -c 'import celery; print(celery.__version__)'`))
		if !strings.Contains(readFile(t, filepath.Join(e.dir, "requirements.txt")), "=="+version+"\n") {
			t.Logf("outages and signals are tested only with the Celery of requirements.txt, not with %s", version)
			return
		}
		e.statusAfterSIGINT, e.mayRequeue = 1, true
		e.disturb(w)
	})
}

func TestExamplesNode(t *testing.T) {
	forEachInstalled(t, "NARAD_TEST_JAVASCRIPT", func(t *testing.T, dir string) {
		e := newExample(t, "node", "stopping after", "SignatureDoesNotMatch")
		check(t, os.Symlink(filepath.Join(dir, "node_modules"), filepath.Join(e.dir, "node_modules")))
		e.disturb(e.followReadme())
		e.rejectsEndpointWithoutHost()
	})
}

// The tests use the packages that .ci/sqs has installed in place of a README's install command, so the versions must match.
func TestExamplesDeclareTheTestedVersions(t *testing.T) {
	for _, c := range []struct{ example, tested, pattern string }{
		{"node/package.json", "javascript/package.json", `"@aws-sdk/client-sqs": "(.+)"`},
		{"celery/requirements.txt", "../../.ci/sqs", `celery(?:\[sqs\]=)?=([0-9.]+)`},
	} {
		version := func(path string) string {
			match := regexp.MustCompile(c.pattern).FindStringSubmatch(readFile(t, path))
			if match == nil {
				t.Fatalf("%s has no match for %s", path, c.pattern)
			}
			return match[1]
		}
		equal(t, "the version in "+c.example, version("../../examples/"+c.example), version(c.tested))
	}
}

// example is a copy of a checksum worker of examples/, and a secured node for it.
type example struct {
	t                            *testing.T
	topic, dir, bin              string
	create, produce, start, peek string // the README's commands
	stopping, unauthorized       string // what the worker logs after a signal, and with wrong credentials
	statusAfterSIGINT            int
	mayRequeue                   bool // the worker may return a job that finished during its shutdown to the queue
	repeatSignal                 bool // the job and the signal handler share a thread
	relay                        *testutil.Relay
	server                       server
}

const (
	examplePassword = "a password of the example"
	pipeContent     = "late data"
)

func newExample(t *testing.T, name, stopping, unauthorized string) *example {
	e := &example{t: t, topic: "checksums-" + name, dir: t.TempDir(), bin: t.TempDir(), stopping: stopping, unauthorized: unauthorized}
	check(t, os.CopyFS(e.dir, os.DirFS(filepath.Join("../../examples", name))))
	check(t, os.Symlink(testutil.Binary(t), filepath.Join(e.bin, "narad")))
	var blocks []string
	for _, match := range regexp.MustCompile("(?s)```sh\n(.*?)```").FindAllStringSubmatch(readFile(t, filepath.Join(e.dir, "README.md")), -1) {
		if !strings.Contains(match[1], " install") {
			blocks = append(blocks, match[1])
		}
	}
	if len(blocks) != 4 {
		t.Fatalf("the README has the commands %q, want create, produce, start and peek", blocks)
	}
	e.create, e.produce, e.start, e.peek = blocks[0], blocks[1], blocks[2], blocks[3]

	node := testutil.NewNode(t, t.TempDir())
	node.Env = securedEnv
	node.Start()
	e.relay = testutil.NewRelay(t, node)
	admin, err := client.New(e.relay.URL, client.WithBasicAuth("admin", adminPassword))
	check(t, err)
	t.Cleanup(admin.Close)
	_, err = admin.CreateUser(t.Context(), username, examplePassword,
		client.Grant{Action: client.ActionProduce, Patterns: []string{e.topic}},
		client.Grant{Action: client.ActionConsume, Patterns: []string{e.topic}})
	check(t, err)
	key, err := admin.CreateAccessKey(t.Context(), username)
	check(t, err)
	e.server = server{e.relay.URL, key.ID, key.Secret, admin}
	return e
}

// followReadme checks that one job succeeds and the other is dead-lettered. It leaves the worker running.
func (e *example) followReadme() *worker {
	t := e.t
	asAdmin := []string{"NARAD_USER=admin", "NARAD_PASS=" + adminPassword}
	output(t, e.shell(e.create, asAdmin...))
	output(t, e.shell(e.produce))
	w := e.startWorker()
	w.awaitLog(checksumLine("README.md", readFile(t, filepath.Join(e.dir, "README.md"))))
	testutil.Eventually(t, stepTimeout, func() bool { return e.deadLetters() == 1 }, "the dead letter")
	if out := output(t, e.shell(e.peek, asAdmin...)); !strings.Contains(out, e.topic) {
		t.Errorf("the peek does not show where the dead letter is from:\n%s", out)
	}
	dead, err := e.server.admin.Receive(t.Context(), e.topic+".dead", client.ReceiveOptions{Wait: client.DefaultWait})
	if err != nil || len(dead) != 1 {
		t.Fatalf("dead letters: %v, %v", dead, err)
	}
	equal(t, "attempts of the failing job", dead[0].Headers["narad-deliveries"], "3")
	w.awaitLog("missing.txt")
	e.server.awaitEmpty(t, e.topic)
	return w
}

// disturb restarts the node under a worker, signals workers in the middle of jobs, and gives one wrong credentials.
func (e *example) disturb(w *worker) {
	t := e.t
	finish := e.startJob("outage")
	e.relay.StopNode()
	finish()
	w.awaitLog(checksumLine("outage", pipeContent))
	e.startNodeAfterRetries()
	e.server.awaitEmpty(t, e.topic)
	e.interruptJob(w, syscall.SIGINT, e.statusAfterSIGINT)

	e.relay.StopNode()
	w = e.startWorker()
	e.startNodeAfterRetries()
	e.interruptJob(w, syscall.SIGTERM, 0)

	w = e.startWorker("NARAD_PASS=wrong", "AWS_SECRET_ACCESS_KEY=wrong")
	equal(t, "exit status with wrong credentials", w.wait(), 1)
	w.awaitLog(e.unauthorized)
}

func (e *example) deadLetters() int64 {
	topic, err := e.server.admin.DescribeTopic(e.t.Context(), e.topic+".dead")
	if err != nil || topic.Messages == nil {
		return 0
	}
	return int64(topic.Messages.Ready)
}

// startNodeAfterRetries waits for more failed attempts than the JavaScript SDK makes on its own.
func (e *example) startNodeAfterRetries() {
	testutil.Eventually(e.t, stepTimeout, func() bool { return e.relay.Dropped() > 3 }, "the worker to retry")
	e.relay.StartNode()
}

// startJob queues a job that reads a named pipe, and waits until it runs. The job ends when finish is called.
func (e *example) startJob(name string) (finish func()) {
	t := e.t
	path := filepath.Join(e.dir, name)
	check(t, syscall.Mkfifo(path, 0o600))
	// The README's first job, for another file.
	script := regexp.MustCompile(`(?m)^narad .*missing.txt.*$|; [^;]*missing.txt"\)`).ReplaceAllString(e.produce, "")
	output(t, e.shell(strings.ReplaceAll(script, "README.md", name)))
	var pipe *os.File
	testutil.Eventually(t, stepTimeout, func() bool {
		pipe, _ = os.OpenFile(path, os.O_WRONLY|syscall.O_NONBLOCK, 0) // fails until there is a reader
		return pipe != nil
	}, "the job to start")
	return func() {
		// A redelivery finds a regular file.
		check(t, os.Remove(path))
		check(t, os.WriteFile(path, []byte(pipeContent), 0o600))
		_, err := pipe.WriteString(pipeContent)
		check(t, err)
		check(t, pipe.Close())
	}
}

// interruptJob signals a worker in the middle of a job. The worker must finish the job and exit.
func (e *example) interruptJob(w *worker, signal syscall.Signal, status int) {
	t := e.t
	name := fmt.Sprintf("signal-%d", signal)
	finish := e.startJob(name)
	pid := w.cmd.Process.Pid
	if signal == syscall.SIGINT {
		pid = -pid // Ctrl-C reaches the whole process group
	}
	check(t, syscall.Kill(pid, signal))
	testutil.Eventually(t, stepTimeout, func() bool {
		logged := strings.Contains(readFile(t, w.log), e.stopping)
		if !logged && e.repeatSignal {
			// If a signal arrives just before a read blocks, Python runs the handler only when that read ends.
			check(t, syscall.Kill(pid, signal))
		}
		return logged
	}, "the worker to log "+e.stopping)
	finish()
	equal(t, fmt.Sprint("exit status after ", signal), w.wait(), status)
	w.awaitLog(checksumLine(name, pipeContent))
	if !e.mayRequeue {
		e.server.awaitEmpty(t, e.topic)
	}
}

// rejectsEndpointWithoutHost gives the worker its node's address without a scheme, which is a URL without a host.
func (e *example) rejectsEndpointWithoutHost() {
	// If the check were missing, the SDK would use the second variable, or the proxy, and still stay on this machine.
	w := e.startWorker("SQS_ENDPOINT="+strings.TrimPrefix(e.relay.URL, "http://"),
		"AWS_ENDPOINT_URL="+e.relay.URL, "http_proxy="+e.relay.URL, "https_proxy="+e.relay.URL)
	equal(e.t, "exit status with a bad endpoint", w.wait(), 1)
	w.awaitLog("SQS_ENDPOINT must be a URL")
}

// shell prepares commands of the README, to run in the example's directory as the worker's user.
func (e *example) shell(script string, env ...string) *exec.Cmd {
	cmd := e.server.command(e.t, "sh", "-ec", script)
	cmd.Dir = e.dir
	cmd.Env = slices.Concat(cmd.Env, []string{
		"PATH=" + e.bin + ":" + os.Getenv("PATH"),
		"NARAD_ADDR=" + e.relay.URL, "NARAD_USER=" + username, "NARAD_PASS=" + examplePassword,
	}, env)
	return cmd
}

// worker is a running example, in a process group of its own.
type worker struct {
	t   *testing.T
	cmd *exec.Cmd
	log string // path of its output
}

func (e *example) startWorker(env ...string) *worker {
	t := e.t
	w := &worker{t, e.shell("exec "+e.start, env...), filepath.Join(t.TempDir(), "log")}
	log, err := os.Create(w.log)
	check(t, err)
	defer log.Close()
	w.cmd.Stdout, w.cmd.Stderr = log, log
	w.cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	w.cmd.Cancel = func() error { return syscall.Kill(-w.cmd.Process.Pid, syscall.SIGKILL) }
	check(t, w.cmd.Start())
	t.Cleanup(func() {
		w.wait() // the end of the test has killed it
		if t.Failed() {
			t.Log("worker:", readFile(t, w.log))
		}
	})
	return w
}

// wait returns the exit status, which is -1 if the worker had to be killed.
func (w *worker) wait() int {
	_ = w.cmd.Wait() // the status is in ProcessState
	return w.cmd.ProcessState.ExitCode()
}

func (w *worker) awaitLog(text string) {
	w.t.Helper()
	testutil.Eventually(w.t, stepTimeout, func() bool { return strings.Contains(readFile(w.t, w.log), text) }, "the worker to log "+text)
}

func checksumLine(path, content string) string {
	return fmt.Sprintf("%s has SHA-256 %x", path, sha256.Sum256([]byte(content)))
}

func readFile(t *testing.T, path string) string {
	t.Helper()
	content, err := os.ReadFile(path)
	check(t, err)
	return string(content)
}
