package raftnet

import (
	"net"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

func TestNET9NameThatResolvesToAnotherServerForAWhile(t *testing.T) {
	const name = "b.invalid:7943"
	beat := func(a *Transport) error {
		return a.AppendEntries("b", name, &raft.AppendEntriesRequest{RPCHeader: a.header()}, new(raft.AppendEntriesResponse))
	}
	for kind, send := range map[string]func(*Transport) error{
		"append":  beat,
		"confirm": func(a *Transport) error { return a.Confirm("b", name) },
		"vote": func(a *Transport) error {
			return a.RequestVote("b", name, &raft.RequestVoteRequest{RPCHeader: a.header()}, new(raft.RequestVoteResponse))
		},
	} {
		right, wrong := listen(t, Options{NodeID: "b"}), listen(t, Options{NodeID: "c"})
		right.wg.Go(right.receive)
		wrong.wg.Go(wrong.receive)
		resolved := wrong.Listening()
		a := listen(t, Options{NodeID: "a", Dial: func(_ string, timeout time.Duration) (net.Conn, error) {
			return net.DialTimeout("tcp", resolved, timeout)
		}})
		a.AllowVotes()
		for range 2 {
			if err := send(a); !mentions(err, ` takes this node for "b"; it is "c"`) {
				t.Errorf("%s to the wrong server: %v", kind, err)
			}
		}
		resolved = right.Listening()
		if err := send(a); err != nil {
			t.Errorf("%s once the name is right again: %v", kind, err)
		}
	}
}
