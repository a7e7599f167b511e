package raftnet

import (
	"context"
	"errors"
	"net"
	"strings"
	"time"

	"github.com/hashicorp/raft"
)

// headStart is how long a server's configured address is tried alone, before its recorded address
// is dialled too.
const headStart = 250 * time.Millisecond

// verbatim is the prefix of an address that is dialled as it is.
const verbatim = "="

// configuredAddr finds the server with the given address in Raft's configuration, and returns its
// id and its address in this node's configuration. If none is configured, it returns the recorded
// address. Only a leader can change a recorded address, and no leader can be elected while most of
// them are wrong, as happens when all machines get new addresses.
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

// dialServer dials a server's configured address, and also the recorded one if the server does not
// respond within headStart. The configured list may predate a member's last move, and another
// member may have that address by now.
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
