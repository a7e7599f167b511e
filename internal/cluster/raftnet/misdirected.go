package raftnet

import (
	"errors"
	"strings"

	"github.com/hashicorp/raft"
)

// A host name may resolve to another node for a while. That node rejects every request (checkHeader), but Raft's
// transport returns a connection to its pool after any response, so it would never resolve the name again.

// Substrings of the errors of checkHeader. Raft's transport carries errors as text, and older
// releases send the same strings.
const (
	wrongServer  = " takes this node for "
	wrongCluster = " is of cluster "
)

// errDropped is the error of a connection that was closed because its address led to the wrong node.
var errDropped = errors.New("connection dropped: its address led to the wrong node")

// call runs send, which makes one request to addr. If the wrong node responds, all connections to
// addr are closed. A closed connection stays in Raft's pool until it is used, so a request that
// gets one is retried.
func (t *Transport) call(addr raft.ServerAddress, send func() error) error {
	err := send()
	for tries := 0; tries < idleConnsPerPeer && mentions(err, errDropped.Error()); tries++ {
		err = send()
	}
	if mentions(err, wrongServer) || mentions(err, wrongCluster) {
		t.stream.dialled.drop(addr)
	}
	return err
}

func mentions(err error, text string) bool { return err != nil && strings.Contains(err.Error(), text) }

// drop closes the connections that were dialled for an address.
func (c *connections) drop(addr raft.ServerAddress) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for t := range c.open {
		if t.target == addr {
			t.dropped.Store(true)
			t.abort()
			delete(c.open, t)
		}
	}
}
