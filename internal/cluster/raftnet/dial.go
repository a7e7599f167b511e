package raftnet

import (
	"context"
	"errors"
	"net"
	"strings"
	"time"

	"github.com/hashicorp/raft"
)

// headStart is what the configured address of a server gets before its recorded one is
// dialled too.
const headStart = 250 * time.Millisecond

// verbatim begins an address that is dialled as it is.
const verbatim = "="

// configuredAddr is the server that Raft knows by the recorded address, and the address at which this
// node's configuration has it; the same where it has none. Only a leader can change what is recorded, and
// none is elected where that is wrong for most, as after all machines got new addresses.
func (s *stream) configuredAddr(recorded string) (id raft.ServerID, addr string) {
	r := s.raft.Load()
	if r == nil {
		return "", recorded
	}
	for _, server := range r.GetConfiguration().Configuration().Servers {
		if configured := s.peers[string(server.ID)]; string(server.Address) == recorded && configured != "" {
			return server.ID, configured
		}
	}
	return "", recorded
}

// dialServer dials a server by its configured address, and by the recorded one if the server does not
// answer there at once: a list may be older than the last move of a member, and another member may
// have the address by now.
func (s *stream) dialServer(recorded string, timeout time.Duration) (net.Conn, error) {
	if addr, ok := strings.CutPrefix(recorded, verbatim); ok {
		return s.dial(addr, timeout)
	}
	id, configured := s.configuredAddr(recorded)
	if configured == recorded {
		return s.dial(recorded, timeout)
	}
	type result struct {
		conn net.Conn
		err  error
	}
	results, done := make(chan result), make(chan struct{})
	defer close(done)
	try := func(addr string) {
		var conn net.Conn
		err := s.confirm(string(id), addr)
		if err == nil {
			conn, err = s.dial(addr, timeout)
		}
		select {
		case results <- result{conn, err}:
		case <-done:
			if err == nil {
				_ = conn.Close() // the other address was quicker
			}
		}
	}
	go try(configured)
	alone, stop := context.WithTimeout(s.ctx, headStart)
	defer stop()
	late := alone.Done()
	var errs error
	for running, both := 1, false; ; {
		select {
		case r := <-results:
			if r.err == nil {
				return r.conn, nil
			}
			running, errs = running-1, errors.Join(errs, r.err)
		case <-late:
		}
		if !both {
			running, both, late = running+1, true, nil
			go try(recorded)
		}
		if running == 0 {
			return nil, errs
		}
	}
}
