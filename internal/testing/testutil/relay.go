package testutil

import (
	"io"
	"net"
	"strings"
	"sync/atomic"
	"testing"
)

// Relay gives a node an address that outlasts a restart. A node that listened on its old port again
// could find it taken by another test.
type Relay struct {
	URL string

	node    *Node
	target  atomic.Pointer[string] // nil while the node is stopped
	dropped atomic.Int64
}

// NewRelay forwards connections to a running node until the test ends.
func NewRelay(t testing.TB, node *Node) *Relay {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = listener.Close() })
	r := &Relay{URL: "http://" + listener.Addr().String(), node: node}
	r.target.Store(new(strings.TrimPrefix(node.URL, "http://")))
	go func() {
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			go r.forward(conn)
		}
	}()
	return r
}

func (r *Relay) forward(conn net.Conn) {
	defer conn.Close()
	target := r.target.Load()
	if target == nil {
		r.dropped.Add(1)
		return
	}
	upstream, err := net.Dial("tcp", *target)
	if err != nil {
		return
	}
	go func() {
		defer upstream.Close()
		_, _ = io.Copy(upstream, conn) // either side may hang up
	}()
	_, _ = io.Copy(conn, upstream) // either side may hang up
}

// StopNode stops the node gracefully. The relay closes new connections until StartNode.
func (r *Relay) StopNode() {
	r.target.Store(nil)
	r.dropped.Store(0)
	r.node.Stop()
}

// Dropped is the number of connections that the relay has closed since StopNode.
func (r *Relay) Dropped() int { return int(r.dropped.Load()) }

// StartNode starts the node again and forwards to its new port.
func (r *Relay) StartNode() {
	r.node.Start()
	r.target.Store(new(strings.TrimPrefix(r.node.URL, "http://")))
}
