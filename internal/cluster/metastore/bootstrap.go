package metastore

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
)

// keyTerm is the name Raft stores its current term under.
var keyTerm = []byte("CurrentTerm")

// bootstrap writes the first log entry, the initial configuration, on a node that has no log and no snapshot. A
// stored term alone does not count as state: a crash between the two writes below, or a vote cast before the first
// entry arrived, leaves one behind. Peers that bootstrap the same configuration write the same entry, so it is safe
// to write at any term. A joining node gets its configuration from the leader instead.
func bootstrap(o Options, rd raftDisk, advertise string) error {
	if o.Join {
		return nil
	}
	last, err := rd.logs.LastIndex()
	if err != nil {
		return err
	}
	snaps, err := rd.snaps.List()
	if err != nil || last > 0 || len(snaps) > 0 {
		return err
	}
	initial, err := initialConfiguration(o, advertise)
	if err != nil {
		return err
	}
	term, err := rd.logs.GetUint64(keyTerm)
	if err != nil && !errors.Is(err, raftboltdb.ErrKeyNotFound) {
		return err
	}
	if term == 0 {
		if err := rd.logs.SetUint64(keyTerm, 1); err != nil {
			return err
		}
	}
	return rd.logs.StoreLog(&raft.Log{Index: 1, Term: 1, Type: raft.LogConfiguration, Data: raft.EncodeConfiguration(initial)})
}

// bootstrapLate is bootstrap for a running node that started in order to join a cluster that no longer exists.
func (s *Store) bootstrapLate() error {
	initial, err := initialConfiguration(s.self, string(s.transport.LocalAddr()))
	if err != nil {
		return err
	}
	if err := s.logs.SetUint64(keyTerm, 0); err != nil { // Raft would treat a former leader's term as existing state
		return err
	}
	return s.await(context.Background(), func() raft.Future { return s.raft.BootstrapCluster(initial) })
}

// initialConfiguration returns the voters of a new cluster, in an order that every node agrees on.
func initialConfiguration(o Options, advertise string) (raft.Configuration, error) {
	servers := slices.Clone(o.Initial)
	if len(servers) == 0 {
		servers = []Server{{ID: o.NodeID, Addr: advertise}}
	}
	if !slices.ContainsFunc(servers, func(s Server) bool { return s.ID == o.NodeID }) {
		return raft.Configuration{}, fmt.Errorf("node %q is not among the %d initial servers", o.NodeID, len(servers))
	}
	slices.SortFunc(servers, func(a, b Server) int { return strings.Compare(a.ID, b.ID) })
	var c raft.Configuration
	for _, s := range servers {
		c.Servers = append(c.Servers, raft.Server{Suffrage: raft.Voter, ID: raft.ServerID(s.ID), Address: raft.ServerAddress(s.Addr)})
	}
	return c, nil
}
