package main

import (
	"context"
	"errors"
	"net"
	"net/textproto"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/narad-mq/narad/client"
	"github.com/narad-mq/narad/internal/testing/testutil"
)

const (
	timeout  = 2 * time.Minute
	password = "a password of this test only"
)

// mailServer is an SMTP server that is busy at each recipient's first attempt, and does not know "nobody".
type mailServer struct {
	mu       sync.Mutex
	attempts map[string]int // by recipient
	subjects []string       // of the accepted emails

	// An email with the subject "Slow" sends on held, and is accepted after a receive from release.
	held, release chan struct{}
}

func (s *mailServer) serve(c *textproto.Conn) {
	defer c.Close()
	for reply := "220 ready"; c.PrintfLine("%s", reply) == nil; {
		line, err := c.ReadLine()
		if err != nil {
			return
		}
		var lines []string
		if line == "DATA" && c.PrintfLine("354 go on") == nil {
			lines, _ = c.ReadDotLines()
		}
		if slices.Contains(lines, "Subject: Slow") {
			s.held <- struct{}{}
			<-s.release
		}
		reply = s.reply(line, lines)
	}
}

func (s *mailServer) reply(command string, email []string) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, line := range email {
		if subject, ok := strings.CutPrefix(line, "Subject: "); ok {
			s.subjects = append(s.subjects, subject)
		}
	}
	to, isRecipient := strings.CutPrefix(command, "RCPT TO:")
	if isRecipient {
		s.attempts[to]++
	}
	switch {
	case command == "QUIT":
		return "221 bye"
	case isRecipient && s.attempts[to] == 1:
		return "451 busy"
	case isRecipient && strings.Contains(to, "nobody"):
		return "550 no such user"
	}
	return "250 ok"
}

func startMailServer(t *testing.T) (s *mailServer, addr string) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { listener.Close() })
	s = &mailServer{attempts: map[string]int{}, held: make(chan struct{}, 1), release: make(chan struct{})}
	go func() {
		for c, err := listener.Accept(); err == nil; c, err = listener.Accept() {
			go s.serve(textproto.NewConn(c))
		}
	}()
	return s, listener.Addr().String()
}

// app is the example with a secured node and a mail server.
type app struct {
	t      *testing.T
	env    []string
	blocks []string // the README's commands: create, produce, start and peek
	mail   *mailServer
	relay  *testutil.Relay
	admin  *client.Client
}

func newApp(t *testing.T) *app {
	if _, err := exec.LookPath("sh"); err != nil {
		t.Skip("needs a shell")
	}
	a := &app{t: t}
	readme, err := os.ReadFile("README.md")
	// The commands run as they are written, except for shorter waits and a binary outside the repository.
	binary := filepath.Join(t.TempDir(), "email")
	rewrite := strings.NewReplacer("narad ", testutil.Binary(t)+" ", "10s,1m,10m", "10ms,20ms", "24h", "1s", "-o email", "-o "+binary, "./email", binary)
	for _, match := range regexp.MustCompile("(?s)```sh\n(.*?)```").FindAllStringSubmatch(string(readme), -1) {
		a.blocks = append(a.blocks, rewrite.Replace(match[1]))
	}
	if len(a.blocks) != 4 {
		t.Fatalf("README.md has %d shell blocks, want create, produce, start and peek: %v", len(a.blocks), err)
	}
	build, start, _ := strings.Cut(a.blocks[2], "&&")
	a.shell(build) // with the user's environment, for Go's caches
	a.blocks[2] = "exec " + start

	node := testutil.NewNode(t, t.TempDir())
	node.Env = []string{"NARAD_SECURITY_ENABLED=true", "NARAD_ADMIN_PASSWORD=" + password}
	node.Start()
	a.relay = testutil.NewRelay(t, node)
	if a.admin, err = client.New(a.relay.URL, client.WithBasicAuth("admin", password)); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(a.admin.Close)
	mail, addr := startMailServer(t)
	a.mail = mail
	a.env = []string{"NARAD_ADDR=" + a.relay.URL, "NARAD_USER=admin", "NARAD_PASS=" + password, "SMTP_ADDR=" + addr, "HOME=" + t.TempDir()}
	return a
}

func (a *app) shell(script string) string {
	a.t.Helper()
	cmd := exec.Command("sh", "-ec", script)
	cmd.Env = a.env
	out, err := cmd.CombinedOutput()
	if err != nil {
		a.t.Fatalf("%s: %v\n%s", script, err, out)
	}
	return string(out)
}

// startWorker returns the worker, and a function that returns its output so far.
func (a *app) startWorker(env ...string) (*exec.Cmd, func() string) {
	log, err := os.Create(filepath.Join(a.t.TempDir(), "log"))
	if err != nil {
		a.t.Fatal(err)
	}
	defer log.Close()
	ctx, cancel := context.WithTimeout(a.t.Context(), 2*timeout)
	worker := exec.CommandContext(ctx, "sh", "-ec", a.blocks[2])
	worker.Env, worker.Stderr = slices.Concat(a.env, env), log
	if err := worker.Start(); err != nil {
		a.t.Fatal(err)
	}
	output := func() string {
		text, _ := os.ReadFile(log.Name())
		return string(text)
	}
	a.t.Cleanup(func() {
		cancel()
		_ = worker.Wait() // it has exited or was just killed
		if a.t.Failed() {
			a.t.Log("worker:", output())
		}
	})
	return worker, output
}

func (a *app) hasDepth(topic string, want client.Depth) bool {
	d, err := a.admin.DescribeTopic(a.t.Context(), topic)
	return err == nil && !d.Partial && d.Messages != nil &&
		d.Messages.Ready == want.Ready && d.Messages.Leased == want.Leased && d.Messages.Delayed == want.Delayed
}

func TestQ5TheReadmeSendsRetriesAndDeadLetters(t *testing.T) {
	a := newApp(t)
	a.shell(a.blocks[0] + a.blocks[1] + testutil.Binary(t) + " produce emails 'no JSON'")
	worker, _ := a.startWorker()
	testutil.Eventually(t, timeout, func() bool {
		a.mail.mu.Lock()
		defer a.mail.mu.Unlock()
		return len(a.mail.subjects) >= 2 && a.hasDepth("emails.dead", client.Depth{Ready: 2}) && a.hasDepth("emails", client.Depth{})
	}, "two emails and two dead letters")
	if err := errors.Join(worker.Process.Signal(os.Interrupt), worker.Wait()); err != nil {
		t.Errorf("the worker after Ctrl-C: %v", err)
	}

	a.mail.mu.Lock()
	defer a.mail.mu.Unlock()
	if slices.Sort(a.mail.subjects); !slices.Equal(a.mail.subjects, []string{"Reminder", "Welcome"}) || a.mail.attempts["<nobody@example.com>"] != 4 {
		t.Errorf("sent %v, with the attempts %v", a.mail.subjects, a.mail.attempts)
	}
	if out := a.shell(a.blocks[3]); !strings.Contains(out, "no such user") || !strings.Contains(out, "invalid character") {
		t.Errorf("the dead letters do not show their reasons:\n%s", out)
	}

	worker, output := a.startWorker("NARAD_PASS=wrong")
	if err := worker.Wait(); worker.ProcessState.ExitCode() != 1 || !strings.Contains(output(), "401") {
		t.Errorf("the worker with a wrong password: %v\n%s", err, output())
	}
}

func TestTheWorkerWaitsForTheServerAndFinishesItsJobAfterSIGTERM(t *testing.T) {
	a := newApp(t)
	a.shell(a.blocks[0])
	a.relay.StopNode()
	worker, output := a.startWorker()
	testutil.Eventually(t, timeout, func() bool { return a.relay.Dropped() > 1 }, "the worker to retry")
	a.relay.StartNode()
	a.shell(testutil.Binary(t) + ` produce emails '{"to":"ada@example.com","subject":"Slow"}'`)
	testutil.Eventually(t, timeout, func() bool { return len(a.mail.held) > 0 }, "the job to start")

	if err := worker.Process.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	testutil.Eventually(t, timeout, func() bool { return strings.Contains(output(), "stopping") }, "the worker to get the signal")
	close(a.mail.release)
	if err := worker.Wait(); err != nil {
		t.Errorf("the worker after SIGTERM: %v", err)
	}
	testutil.Eventually(t, timeout, func() bool { return a.hasDepth("emails", client.Depth{}) }, "the job to be acked")
	a.mail.mu.Lock()
	defer a.mail.mu.Unlock()
	if !slices.Equal(a.mail.subjects, []string{"Slow"}) {
		t.Errorf("sent %v, want the one email", a.mail.subjects)
	}
}
