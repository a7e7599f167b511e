package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"
)

// servers holds the processes of one system and the directory with their data.
type servers struct {
	dir       string
	processes []*process
}

type process struct {
	cmd    *exec.Cmd
	log    string
	exited chan struct{}
}

func newServers(parent string) (*servers, error) {
	parent, err := filepath.Abs(parent)
	if err != nil {
		return nil, err
	}
	dir, err := os.MkdirTemp(parent, "narad-peers-")
	return &servers{dir: dir}, err
}

// start runs a server. It inherits no NARAD_ variable, so that Narad runs with its defaults.
func (s *servers) start(name string, env []string, binary string, args ...string) error {
	p := &process{cmd: exec.Command(binary, args...), log: filepath.Join(s.dir, name+".log"), exited: make(chan struct{})}
	log, err := os.Create(p.log)
	if err != nil {
		return err
	}
	defer log.Close()
	p.cmd.Stdout, p.cmd.Stderr = log, log
	p.cmd.Env = append(slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "NARAD_") }), env...)
	p.cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := p.cmd.Start(); err != nil {
		return err
	}
	s.processes = append(s.processes, p)
	go func() {
		p.cmd.Wait()
		close(p.exited)
	}()
	return nil
}

// stop kills the servers and removes their data.
func (s *servers) stop() {
	for _, p := range s.processes {
		p.cmd.Process.Kill()
		<-p.exited
	}
	os.RemoveAll(s.dir)
}

// await repeats a step of the set-up until it succeeds. Connections that the step opens close when it returns.
func (s *servers) await(ctx context.Context, step func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	for {
		for _, p := range s.processes {
			select {
			case <-p.exited:
				return fmt.Errorf("%s ended: %s", p.cmd.Path, p.cmd.ProcessState)
			default:
			}
		}
		// JetStream does not respond at all while it has no leader.
		attempt, cancel := context.WithTimeout(ctx, 5*time.Second)
		err := step(attempt)
		cancel()
		if err == nil {
			return nil
		}
		if ctx.Err() != nil {
			return errors.Join(context.Cause(ctx), err)
		}
		pause(ctx, 20*time.Millisecond)
	}
}

// cpu returns the user and system time that the servers have used, with all their threads.
func (s *servers) cpu() (time.Duration, error) {
	const (
		tick         = 10 * time.Millisecond // USER_HZ is 100
		utime, stime = 11, 12                // counted from the field after the command's name
	)
	var total time.Duration
	for _, p := range s.processes {
		stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", p.cmd.Process.Pid))
		if err != nil {
			return 0, err
		}
		fields := bytes.Fields(stat[bytes.LastIndexByte(stat, ')')+1:])
		for _, field := range fields[utime : stime+1] {
			ticks, err := strconv.Atoi(string(field))
			if err != nil {
				return 0, err
			}
			total += time.Duration(ticks) * tick
		}
	}
	return total, nil
}

func ownCPU() time.Duration {
	var usage syscall.Rusage
	syscall.Getrusage(syscall.RUSAGE_SELF, &usage)
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}

// freeAddrs returns n loopback addresses that are free for TCP and UDP. Their ports lie below the ephemeral
// range, so that no outgoing connection takes one before its server listens.
func freeAddrs(n int) ([]string, error) {
	const first, count = 10000, 10000
	var addrs []string
	for _, offset := range rand.Perm(count) {
		addr := fmt.Sprintf("127.0.0.1:%d", first+offset)
		tcp, err := net.Listen("tcp", addr)
		if err != nil {
			continue
		}
		tcp.Close()
		udp, err := net.ListenPacket("udp", addr)
		if err != nil {
			continue
		}
		udp.Close()
		if addrs = append(addrs, addr); len(addrs) == n {
			return addrs, nil
		}
	}
	return nil, fmt.Errorf("found no %d free ports on 127.0.0.1", n)
}

func portOf(addr string) string {
	_, port, _ := net.SplitHostPort(addr)
	return port
}
