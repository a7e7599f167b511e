package main

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// build compiles a main package of the module in dir.
func build(t *testing.T, dir, pkg string) string {
	t.Helper()
	binary := filepath.Join(t.TempDir(), "server")
	if out, err := exec.Command("go", "build", "-C", dir, "-o", binary, pkg).CombinedOutput(); err != nil {
		t.Fatalf("go build %s: %v\n%s", pkg, err, out)
	}
	return binary
}

func TestEveryRowRunsOnEverySystem(t *testing.T) {
	dir := t.TempDir()
	var out bytes.Buffer
	err := run(t.Context(), []string{"-narad", build(t, "../..", "./cmd/narad"), "-nats", build(t, ".", "github.com/nats-io/nats-server/v2"),
		"-dir", dir, "-seconds", "0.05", "-rounds", "1"}, &out, t.Output())
	if err != nil {
		t.Fatal(err)
	}
	for text, want := range map[string]int{"| Narad | Redis ": 2, "| Narad | JetStream ": 2, "authentication on": 2, "\n| ": 4*(1+len(rows)) - 1} {
		if got := strings.Count(out.String(), text); got != want {
			t.Errorf("the tables have %q %d times, want %d:\n%s", text, got, want, &out)
		}
	}
	if left, _ := os.ReadDir(dir); len(left) > 0 {
		t.Errorf("the run left %v behind", left)
	}
}

func TestBadCommandLines(t *testing.T) {
	for args, want := range map[string]string{
		"-rows batch,bulk":                   `"bulk" is not one of produce1,`,
		"-nodes 2":                           `"2" is not one of 1,3`,
		"-seconds 0":                         "-seconds must be",
		"-seconds 60.1":                      "-seconds must be",
		"-rounds 0":                          "-rounds must be",
		"batch":                              `unexpected argument "batch"`,
		"-seconds 60 -narad ./missing-narad": "missing-narad: no such file",
		"-narad false":                       "false ended: exit status 1",
	} {
		err := run(t.Context(), append([]string{"-dir", t.TempDir()}, strings.Fields(args)...), io.Discard, io.Discard)
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("peers %s: got %v, want %q", args, err, want)
		}
	}
}

func TestTableShowsMediansAndVerdicts(t *testing.T) {
	runs := func(cpu time.Duration, messages ...int64) map[load][]result {
		var results []result
		for _, n := range messages {
			results = append(results, result{messages: n, elapsed: time.Second, serverCPU: time.Duration(n) * cpu})
		}
		return map[load][]result{{producers: 64, batch: 1}: results}
	}
	var out bytes.Buffer
	(&table{columns: []*column{
		{name: "Narad", results: runs(30*time.Microsecond, 90_000, 10_000, 36_049)},
		{name: "Redis", peer: true, results: runs(10*time.Microsecond, 20_000, 40_000)},
	}}).print(&out, []string{"produce64", "cpu"})
	const want = `| One node | Narad | Redis | Ratio | Target |
|---|---|---|---|---|
| produce/s, 64 connections | 36,000 | 30,000 | 1.20 | at least 1.0: met |
| server CPU per 100,000 produces | 3.00 s | 1.00 s | 3.00 | at most 1.5: **missed** |

`
	if out.String() != want {
		t.Errorf("got:\n%swant:\n%s", &out, want)
	}
}

// faultyQueue is a system with one queue in memory. It stores what fault makes of the second message.
type faultyQueue struct {
	ctx      context.Context
	fault    func(payload []byte) ([][]byte, error)
	messages chan []byte
	produced atomic.Int64
	queued   atomic.Int64
}

func (q *faultyQueue) create(ctx context.Context, _ string) (queue, error) {
	q.ctx, q.messages = ctx, make(chan []byte, 3)
	return q, nil
}

func (q *faultyQueue) release(context.Context, string) error { return nil }
func (q *faultyQueue) version() string                       { return "" }
func (q *faultyQueue) consumable() (int64, error)            { return q.produced.Load(), nil }
func (q *faultyQueue) unacked() (int64, error)               { return q.queued.Load(), nil }

func (q *faultyQueue) producer(int) (producer, error) {
	return func(payloads [][]byte) (err error) {
		stored := [][]byte{bytes.Clone(payloads[0])}
		if q.produced.Add(1) == 2 {
			stored, err = q.fault(stored[0])
		}
		for _, payload := range stored {
			q.queued.Add(1)
			q.messages <- payload
		}
		return err
	}, nil
}

func (q *faultyQueue) consumer(int, load) (consumer, error) {
	return func(deliver func([]byte) error) error {
		select {
		case payload := <-q.messages:
			err := deliver(payload)
			if err == nil {
				q.queued.Add(-1)
			}
			return err
		case <-q.ctx.Done():
			return q.ctx.Err()
		}
	}, nil
}

func TestAFaultFailsTheRun(t *testing.T) {
	changed := func(at int, to byte) func([]byte) ([][]byte, error) {
		return func(p []byte) ([][]byte, error) { p[at] = to; return [][]byte{p}, nil }
	}
	for want, fault := range map[string]func([]byte) ([][]byte, error){
		"timed out with 1 of 2 messages not received": func([]byte) ([][]byte, error) { return nil, nil },
		"received message 1 twice":                    func(p []byte) ([][]byte, error) { return [][]byte{p, p}, nil },
		"produce: disk full":                          func([]byte) ([][]byte, error) { return nil, errors.New("disk full") },
		"received a damaged message":                  changed(payloadSize/2, '!'),
		"received a message that was never sent":      changed(numberStart, 'f'),
	} {
		synctest.Test(t, func(t *testing.T) {
			// Without a duration, the run has two messages: the warm-up and a timed one.
			c := &column{servers: &servers{}, system: &faultyQueue{fault: fault}}
			_, err := measureRun(t.Context(), c, "faulty", load{producers: 1, batch: 1}, options{})
			if err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("got %v, want %q", err, want)
			}
		})
	}
}

func TestAnnouncedLengthsAreBounded(t *testing.T) {
	for size, valid := range map[int]bool{-1: false, 0: true, maxBodySize: true, maxBodySize + 1: false} {
		c := &conn{in: bufio.NewReader(bytes.NewReader(make([]byte, maxBodySize+1)))}
		if err := c.readBody(size); (err == nil) != valid {
			t.Errorf("a body of %d bytes: %v", size, err)
		}
	}
}
