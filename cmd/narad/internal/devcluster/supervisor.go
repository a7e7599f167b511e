package devcluster

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"os/signal"
	"runtime"
	"strings"
	"sync"
	"syscall"
	"time"
)

// Timeouts and intervals for the node processes.
const (
	readyWait  = time.Minute            // from the first start until the last node is ready
	readyPoll  = 100 * time.Millisecond // between two probes
	readyProbe = 2 * time.Second        // for one probe
	stopWait   = 30 * time.Second       // for a graceful stop, before nodes are killed
	outputWait = 2 * time.Second        // for the last output of a process that has exited
	oneSignal  = time.Second            // signals within this time count as one: some tools send two
)

// supervisor runs the nodes of a development cluster and forwards their logs. Its methods are called from one
// goroutine.
type supervisor struct {
	out       *syncWriter
	processes []*process
	exits     chan exit // one for each process
	running   int
	// quiet drops the logs during shutdown, when every node complains that the others are gone. A node that
	// fails to stop is still reported by its exit code.
	quiet bool
}

type process struct {
	node  node
	cmd   *exec.Cmd
	ended bool
}

// exit is the result of a process that has exited.
type exit struct {
	p   *process
	err error // nil = exit code 0
}

func newSupervisor(out io.Writer, quiet bool) *supervisor {
	runtime.LockOSThread() // a child exits with the thread that started it: see ownProcessGroup
	return &supervisor{out: &syncWriter{w: out}, exits: make(chan exit, NodesMax), quiet: quiet}
}

// start runs "narad serve" with an environment.
func (s *supervisor) start(n node, binary string, env []string) error {
	p := &process{node: n}
	if err := s.run(p, binary, env); err != nil {
		return err
	}
	s.processes = append(s.processes, p)
	return nil
}

func (s *supervisor) run(p *process, binary string, env []string) error {
	n, cmd := p.node, exec.Command(binary, "serve")
	cmd.Env = env
	log := &prefixWriter{prefix: n.ID + " | ", w: s.out}
	cmd.Stdout, cmd.Stderr = log, log
	cmd.WaitDelay = outputWait
	cmd.SysProcAttr = ownProcessGroup()
	if err := cmd.Start(); err != nil {
		return err
	}
	p.cmd, p.ended = cmd, false
	s.running++
	go func() {
		err := cmd.Wait()
		log.flush()
		s.exits <- exit{p, err}
	}()
	return nil
}

// note records that a process has exited.
func (s *supervisor) note(e exit) {
	e.p.ended = true
	s.running--
}

func (e exit) String() string {
	if e.err == nil {
		return e.p.node.ID + " stopped"
	}
	return fmt.Sprintf("%s ended: %v", e.p.node.ID, e.err)
}

// awaitReady returns once every node is ready or ctx ends. It fails if a node exits first or takes too long;
// the error then includes the node's last response.
func (s *supervisor) awaitReady(ctx context.Context) error {
	deadline := time.NewTimer(readyWait)
	defer deadline.Stop()
	tick := time.NewTicker(readyPoll)
	defer tick.Stop()
	for _, p := range s.processes {
		for {
			why := p.node.probe(ctx, "/readyz")
			if why == "" {
				break
			}
			select {
			case <-tick.C:
			case e := <-s.exits:
				s.note(e)
				return fmt.Errorf("%s before the cluster was ready", e)
			case <-deadline.C:
				return fmt.Errorf("%s is not ready after %s: %s", p.node.ID, readyWait, why)
			case <-ctx.Done():
				return nil
			}
		}
	}
	return nil
}

// probe returns "" if the node responds to path with 200, and otherwise the reason.
func (n node) probe(ctx context.Context, path string) string {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+n.api()+path, nil)
	if err != nil {
		return err.Error()
	}
	req.Close = true
	resp, err := (&http.Client{Timeout: readyProbe}).Do(req)
	if err != nil {
		return err.Error()
	}
	defer resp.Body.Close()
	if resp.StatusCode == http.StatusOK {
		return ""
	}
	body, err := io.ReadAll(io.LimitReader(resp.Body, 4096))
	if err != nil {
		return err.Error()
	}
	return strings.TrimSpace(string(body))
}

// watch reports every process that exits, and restarts it when StartNode asks, until ctx ends.
func (s *supervisor) watch(ctx context.Context, o Options) error {
	for {
		var look <-chan time.Time
		if s.running < len(s.processes) {
			look = time.After(readyPoll)
		}
		select {
		case e := <-s.exits:
			s.note(e)
			fmt.Fprintf(o.Events, "narad: %s; %d of %d nodes are running. Start it again with\n  %s\n", e, s.running, len(s.processes), StartCommand(o.Dir, e.p.node.ID))
		case <-look:
			for _, p := range s.processes {
				if !p.ended || os.Remove(requestFile(o.Dir, p.node.ID)) != nil {
					continue
				}
				if err := s.run(p, p.cmd.Path, p.cmd.Env); err != nil {
					return fmt.Errorf("start %s again: %w", p.node.ID, err)
				}
				fmt.Fprintf(o.Events, "narad: %s is back: process %d\n", p.node.ID, p.cmd.Process.Pid)
			}
		case <-ctx.Done():
			return nil
		}
	}
}

// stop stops every process gracefully and waits until all have exited. A second signal or a timeout kills
// them.
func (s *supervisor) stop(errOut io.Writer) {
	again := make(chan os.Signal, 1)
	signal.Notify(again, os.Interrupt, syscall.SIGTERM)
	defer signal.Stop(again)
	timer := time.NewTimer(stopWait)
	defer timer.Stop()
	if s.quiet {
		s.out.mute()
	}
	began := time.Now()
	s.signal(errOut, terminate)
	for s.running > 0 {
		select {
		case e := <-s.exits:
			s.note(e)
			if e.err != nil {
				fmt.Fprintf(errOut, "narad: %s\n", e)
			}
		case <-again:
			if time.Since(began) > oneSignal {
				s.signal(errOut, (*os.Process).Kill)
			}
		case <-timer.C:
			fmt.Fprintf(errOut, "narad: %d nodes are still running after %s; killing them\n", s.running, stopWait)
			s.signal(errOut, (*os.Process).Kill)
		}
	}
	runtime.UnlockOSThread()
}

func (s *supervisor) signal(errOut io.Writer, send func(*os.Process) error) {
	for _, p := range s.processes {
		if p.ended {
			continue
		}
		if err := send(p.cmd.Process); err != nil {
			fmt.Fprintf(errOut, "narad: stop %s: %v\n", p.node.ID, err)
		}
	}
}

// syncWriter lets several processes write lines to one place.
type syncWriter struct {
	mu    sync.Mutex // guards the rest
	w     io.Writer
	muted bool // writes are dropped
}

func (s *syncWriter) Write(p []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.muted {
		return len(p), nil
	}
	return s.w.Write(p)
}

func (s *syncWriter) mute() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.muted = true
}

// lineMax is the length in bytes above which a line is forwarded in pieces.
const lineMax = 64 << 10

// prefixWriter forwards whole lines, each with a prefix. It is not safe for concurrent use.
type prefixWriter struct {
	prefix string
	w      io.Writer
	rest   []byte // the last line, until its newline arrives
}

func (p *prefixWriter) Write(b []byte) (int, error) {
	p.rest = append(p.rest, b...)
	for {
		i := bytes.IndexByte(p.rest, '\n')
		if i < 0 && len(p.rest) < lineMax {
			return len(b), nil
		}
		if i < 0 {
			i = len(p.rest) - 1
		}
		if err := p.line(p.rest[:i+1]); err != nil {
			return 0, err
		}
		p.rest = append(p.rest[:0], p.rest[i+1:]...)
	}
}

func (p *prefixWriter) line(b []byte) error {
	out := append([]byte(p.prefix), bytes.TrimSuffix(b, []byte("\n"))...)
	_, err := p.w.Write(append(out, '\n'))
	return err
}

// flush forwards a last line that has no newline. There is nobody left to report an error to.
func (p *prefixWriter) flush() {
	if len(p.rest) > 0 {
		_ = p.line(p.rest)
		p.rest = nil
	}
}
