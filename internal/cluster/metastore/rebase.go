package metastore

import (
	"cmp"
	"errors"
	"fmt"
	"path/filepath"

	"github.com/hashicorp/raft"

	"github.com/narad-mq/narad/internal/cluster/catalog"
)

// rebase creates a Raft snapshot from fsm.db at an index, when the snapshot that the log continues from is missing.
// Raft can start only from a snapshot or from the first entry.
func (rd raftDisk) rebase(o Options, index uint64) error {
	term, err := rd.termAt(index)
	if err != nil {
		return err
	}
	conf, confIndex, err := rd.configurationAt(o, index)
	if err != nil {
		return err
	}
	if err := rd.snapshot(o, index, term, conf, confIndex); err != nil {
		return err
	}
	o.Logger.Warn("metastore: the raft snapshot is missing; created one from fsm.db", "index", index)
	return nil
}

// snapshot stores fsm.db, which must not be open, as the Raft snapshot at an index.
func (rd raftDisk) snapshot(o Options, index, term uint64, conf raft.Configuration, confIndex uint64) error {
	_, names := raft.NewInmemTransport("") // encodes addresses unchanged
	sink, err := rd.snaps.Create(raft.SnapshotVersionMax, index, term, conf, confIndex, names)
	if err != nil {
		return err
	}
	if _, err := catalog.Stream(sink, filepath.Join(o.Dir, catalog.File)); err != nil {
		return errors.Join(fmt.Errorf("snapshot of fsm.db at index %d: %w", index, err), sink.Cancel())
	}
	return sink.Close()
}

// termAt returns the term of an entry, or of the next entry if the log begins there.
func (rd raftDisk) termAt(index uint64) (uint64, error) {
	var l raft.Log
	err := rd.logs.GetLog(index, &l)
	if errors.Is(err, raft.ErrLogNotFound) {
		err = rd.logs.GetLog(index+1, &l)
	}
	return l.Term, err
}

// configurationAt returns the newest configuration that the log still holds at or before an index. If there is none,
// a joining node waits for the leader's configuration, and any other node uses the one it bootstrapped with.
func (rd raftDisk) configurationAt(o Options, index uint64) (conf raft.Configuration, at uint64, err error) {
	first, err := rd.logs.FirstIndex()
	if err != nil {
		return conf, 0, err
	}
	for i := index; i >= first; i-- {
		var l raft.Log
		if err := rd.logs.GetLog(i, &l); err != nil {
			return conf, 0, err
		}
		if l.Type == raft.LogConfiguration {
			return raft.DecodeConfiguration(l.Data), i, nil
		}
	}
	if o.Join {
		return conf, 0, nil
	}
	conf, err = initialConfiguration(o, cmp.Or(o.Advertise, o.BindAddr))
	return conf, 1, err
}
