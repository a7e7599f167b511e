package membership

import (
	"errors"
	"io/fs"
	"path"
	"sync"
	"sync/atomic"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/catalog"
	"github.com/narad-mq/narad/internal/storage/datadir"
	"github.com/narad-mq/narad/internal/storage/disk"
)

// Draining reports whether this node rejects new messages because, as far as it knows, it is being decommissioned or
// was removed. It is called for every message, and costs three atomic loads while the members do not change.
func (m *Membership) Draining() bool {
	if m.Removed() {
		return true
	}
	version := m.store.Version(catalog.DomainMembers)
	last := m.draining.Load()
	if last != nil && last.version == version {
		return last.is
	}
	r := m.record(m.self.ID)
	if r == nil {
		// A tombstone is not cached, because lifting it does not change the version.
		switch tombstone, err := m.store.Removed(m.self.ID); {
		case err != nil:
			return last != nil && last.is
		case tombstone:
			return true
		}
	}
	v := &drainingView{version, r != nil && r.Draining}
	m.draining.Store(v)
	return v.is
}

// drainingView caches whether this node is being decommissioned, for one version of the member table.
type drainingView struct {
	version uint64
	is      bool
}

// Removed reports whether a leader has told this node that it was removed.
func (m *Membership) Removed() bool { return m.removal.told.Load() }

// removal records a leader's notice that this node was removed. The local metadata may never show the removal,
// because Raft sends nothing to a removed server, so a file keeps the notice for the next start.
type removal struct {
	fs      disk.FS
	file    string        // "" if no file is kept
	backlog func() uint64 // see Options.Backlog
	told    atomic.Bool

	mu        sync.Mutex // held while told and the file change
	counted   bool       // this process has logged what data it still holds
	persisted bool       // this process has persisted the notice
}

// loadRemoval reads the notice that an earlier process received. An unreadable file counts as no notice.
func (m *Membership) loadRemoval(o Options) {
	r := &m.removal
	r.fs, r.backlog = o.FS, o.Backlog
	if o.FS == nil {
		return
	}
	r.file = path.Join(o.DataDir, datadir.Removed)
	_, err := disk.ReadFile(r.fs, r.file, 0)
	r.told.Store(err == nil)
}

// handleRejection acts on the leader's response to a join or a heartbeat. A process whose volume was replaced must
// exit, because it may occupy the address where Raft looks for its successor. It keeps running, however, while it has
// the only copy of messages that it accepted.
func (m *Membership) handleRejection(err error) {
	replaced := errors.Is(err, model.ErrVolumeReplaced)
	if replaced || errors.Is(err, model.ErrMemberRemoved) {
		m.noteRemoved()
	}
	if backlog := m.removal.backlog; fatal(err) || replaced && (backlog == nil || backlog() == 0) {
		m.refuse(err)
	}
}

// noteRemoved records that a leader rejected this node as removed.
func (m *Membership) noteRemoved() {
	r := &m.removal
	r.mu.Lock()
	defer r.mu.Unlock()
	r.told.Store(true) // first, so that no message is accepted after the backlog is counted
	if r.persisted {
		return
	}
	if !r.counted && r.backlog != nil {
		if n := r.backlog(); n > 0 {
			m.log.Error("this node was removed from its cluster and is forwarding the messages it accepted to a member; "+
				"keep it running until narad_ingress_dispatch_backlog_records is 0", "messages", n)
		}
	}
	if n := m.store.OwnedPartitions(m.self.ID); !r.counted && n > 0 {
		m.log.Error("this node was removed from its cluster while it led partitions: for those without other replicas, everything it "+
			"stored, even while it was cut off, exists only in this data directory and is not forwarded", "partitions", n)
	}
	err := m.store.ForfeitVote()
	if r.file != "" {
		err = errors.Join(err, disk.WriteFileAtomic(r.fs, r.file, nil))
	}
	if err != nil && !r.counted {
		m.log.Error("cannot write the marker that this node was removed: after a restart it accepts messages until it learns of the removal again", "err", err)
	}
	r.counted, r.persisted = true, err == nil
}

// clearRemoval clears the removal notice after a leader has accepted a heartbeat: the id was readmitted, or the
// cluster was recovered from this volume.
func (m *Membership) clearRemoval() {
	r := &m.removal
	r.mu.Lock()
	defer r.mu.Unlock()
	r.told.Store(false)
	r.counted, r.persisted = false, false
	err := m.store.KeepVote()
	if err == nil && r.file != "" {
		err = r.fs.Remove(r.file) // not synced: if the file reappears, the first heartbeat removes it again
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		m.log.Warn("cannot delete the marker that this node was removed", "err", err)
	}
}
