package main

import (
	"net"
	"net/textproto"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/narad-mq/narad/client"
	"github.com/narad-mq/narad/internal/testing/testutil"
)

const patience = 2 * time.Minute

// workerVar makes the test binary run main.
const workerVar = "EMAIL_TEST_WORKER"

func TestMain(m *testing.M) {
	if os.Getenv(workerVar) != "" {
		main()
		return
	}
	m.Run()
}

// mailServer is an SMTP server that is busy at each recipient's first attempt, and does not know "nobody".
type mailServer struct {
	mu       sync.Mutex
	attempts map[string]int // by recipient
	subjects []string       // of the accepted emails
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

// The README's commands run as they are written, except for shorter waits.
func TestQ5TheReadmeSendsRetriesAndDeadLetters(t *testing.T) {
	if _, err := exec.LookPath("sh"); err != nil {
		t.Skip("needs a shell")
	}
	node := testutil.NewNode(t, t.TempDir())
	node.Start()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	mail := &mailServer{attempts: map[string]int{}}
	go func() {
		for c, err := listener.Accept(); err == nil; c, err = listener.Accept() {
			go mail.serve(textproto.NewConn(c))
		}
	}()
	home := t.TempDir()
	env := []string{"NARAD_ADDR=" + node.URL, "SMTP_ADDR=" + listener.Addr().String(), "HOME=" + home, "XDG_CONFIG_HOME=" + filepath.Join(home, "config")}
	shell := func(script string) string {
		t.Helper()
		cmd := exec.Command("sh", "-ec", strings.NewReplacer("./narad", testutil.Binary(t), "10s,1m,10m", "10ms,20ms", "24h", "1s").Replace(script))
		cmd.Env = env
		out, err := cmd.CombinedOutput()
		if err != nil {
			t.Fatalf("%s: %v\n%s", script, err, out)
		}
		return string(out)
	}
	readme, err := os.ReadFile("README.md")
	blocks := regexp.MustCompile("(?s)```sh\n(.*?)```").FindAllStringSubmatch(string(readme), -1)
	if len(blocks) != 3 {
		t.Fatalf("README.md has %d shell blocks, want create, produce and peek: %v", len(blocks), err)
	}
	shell(blocks[0][1] + blocks[1][1] + "./narad produce emails 'no JSON'")

	worker := exec.Command(os.Args[0])
	worker.Env, worker.Stderr = append(env, workerVar+"=1"), os.Stderr
	if err := worker.Start(); err != nil {
		t.Fatal(err)
	}
	defer worker.Process.Kill()
	depth := func(topic string) client.Depth {
		d, err := node.Client().DescribeTopic(t.Context(), topic)
		if err != nil {
			t.Fatal(err)
		}
		return *d.Messages
	}
	testutil.Eventually(t, patience, func() bool {
		mail.mu.Lock()
		defer mail.mu.Unlock()
		return len(mail.subjects) >= 2 && depth("emails.dead").Ready == 2 && depth("emails") == client.Depth{}
	}, "two emails and two dead letters")
	if err := worker.Process.Signal(os.Interrupt); err != nil {
		t.Fatal(err)
	}
	if err := worker.Wait(); err != nil {
		t.Errorf("the worker after Ctrl-C: %v", err)
	}

	mail.mu.Lock()
	defer mail.mu.Unlock()
	if slices.Sort(mail.subjects); !slices.Equal(mail.subjects, []string{"Reminder", "Welcome"}) || mail.attempts["<nobody@example.com>"] != 4 {
		t.Errorf("sent %v, with the attempts %v", mail.subjects, mail.attempts)
	}
	if out := shell(blocks[2][1]); !strings.Contains(out, "no such user") || !strings.Contains(out, "invalid character") {
		t.Errorf("the dead letters do not show their reasons:\n%s", out)
	}
}
