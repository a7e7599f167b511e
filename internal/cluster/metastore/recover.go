package metastore

import (
	"cmp"
	"errors"
	"fmt"
	"path/filepath"

	"github.com/hashicorp/raft"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/catalog"
	"github.com/narad-mq/narad/internal/cluster/raftnet"
	"github.com/narad-mq/narad/internal/storage/disk"
)

// Recover turns a stopped node's metadata into a single-node cluster. An operator uses it when most voters have
// permanently lost their metadata. agree receives the record that would be written and can veto it; nothing is
// written before it returns. r names the operator and the time.
//
// The new configuration and the record are appended to the Raft log in one transaction. The node's next start commits
// them along with everything else in the log, because no other node is left to say what had been committed. The
// cluster gets a new id, so that a lost member that returns after all is rejected and cannot take over.
func Recover(o Options, r catalog.Recovery, agree func(catalog.Recovery) error) (_ catalog.Recovery, err error) {
	if err := o.check(); err != nil {
		return r, err
	}
	has, err := HasState(o.Dir)
	if err == nil && !has {
		err = fmt.Errorf("metastore %s: %w: there is no metadata to recover a cluster from", o.Dir, model.ErrInvalid)
	}
	if err != nil {
		return r, err
	}
	logger := raftnet.NewLogger(o.Logger)
	facts, err := catalog.Inspect(filepath.Join(o.Dir, catalog.File), newestOf(o.Level))
	if err != nil {
		return r, err
	}
	if err := disk.MkdirDurable(volume, filepath.Join(o.Dir, snapshotsName)); err != nil {
		return r, err
	}
	var rd raftDisk
	if rd.snaps, err = raft.NewFileSnapshotStoreWithLogger(o.Dir, snapshotsKept, logger); err != nil {
		return r, err
	}
	if rd.logs, err = openLog(filepath.Join(o.Dir, raftName)); err != nil {
		return r, err
	}
	defer func() { err = errors.Join(err, rd.logs.Close()) }()
	if _, err := rd.decide(o, facts); err != nil { // the node could not start from this state either
		return r, fmt.Errorf("metastore %s: %w", o.Dir, err)
	}
	return rd.recover(o, facts, r, agree)
}

func (rd raftDisk) recover(o Options, facts catalog.Facts, r catalog.Recovery, agree func(catalog.Recovery) error) (catalog.Recovery, error) {
	last, conf, err := rd.newest()
	if err != nil {
		return r, err
	}
	term, err := rd.logs.GetUint64(keyTerm)
	if err != nil {
		return r, err
	}
	self := raft.Server{Suffrage: raft.Voter, ID: raft.ServerID(o.NodeID), Address: raft.ServerAddress(o.Advertise)}
	r.Cluster, r.Former, r.Node, r.Index = model.NewID(), facts.Cluster, o.NodeID, last
	for _, s := range conf.Servers {
		if s.ID != self.ID {
			r.Lost = append(r.Lost, string(s.ID))
		} else if self.Address == "" {
			self.Address = s.Address // peers cannot dial a wildcard bind address
		}
	}
	self.Address = cmp.Or(self.Address, raft.ServerAddress(o.BindAddr))
	if err := agree(r); err != nil {
		return r, err
	}
	record, err := catalog.Encode(catalog.RecoverCluster{Recovery: r, Pause: &catalog.PauseMark{Reason: catalog.RecoveryPause, By: r.By, At: r.At}})
	if err != nil {
		return r, err
	}
	alone := raft.EncodeConfiguration(raft.Configuration{Servers: []raft.Server{self}})
	err = rd.logs.StoreLogs([]*raft.Log{
		{Index: last + 1, Term: term, Type: raft.LogConfiguration, Data: alone},
		{Index: last + 2, Term: term, Type: raft.LogCommand, Data: record},
	})
	if err != nil {
		return r, err
	}
	names, _, err := rd.starts(o)
	if err == nil {
		err = rd.nameStart(o, names)
	}
	if err != nil {
		return r, err
	}
	return r, rd.logs.SetUint64(keyVotes, o.mark()) // allow voting: no other node remembers what this one forgot
}

// newest returns the last index that this node holds and the configuration at that index.
func (rd raftDisk) newest() (last uint64, conf raft.Configuration, err error) {
	snaps, err := rd.snaps.List()
	if err != nil {
		return 0, conf, err
	}
	if len(snaps) > 0 {
		last, conf = snaps[0].Index, snaps[0].Configuration
	}
	first, err := rd.logs.FirstIndex()
	if err != nil || first == 0 {
		return last, conf, err
	}
	end, err := rd.logs.LastIndex()
	for i := max(first, last+1); err == nil && i <= end; i++ {
		var l raft.Log
		if err = rd.logs.GetLog(i, &l); err == nil && l.Type == raft.LogConfiguration {
			conf = raft.DecodeConfiguration(l.Data)
		}
	}
	return max(last, end), conf, err
}
