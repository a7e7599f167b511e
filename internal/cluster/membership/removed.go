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

// Draining reports whether this node takes no messages: it is being decommissioned, or was
// removed, as far as it knows. It is asked with each message, and costs three atomic loads while
// no member changes.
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
		// A tombstone is not kept in the view: to lift it moves no version.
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

// drainingView is whether this node is being decommissioned, at one version of the members.
type drainingView struct {
	version uint64
	is      bool
}

// Removed reports whether a leader has told this node that it was removed.
func (m *Membership) Removed() bool { return m.removal.told.Load() }

// removal is a leader's word that this node was removed. Its replica may never show that: Raft
// sends nothing to a server that is out. So a file keeps the word for the next start.
type removal struct {
	fs      disk.FS
	file    string        // "" = none is kept
	backlog func() uint64 // see Options.Backlog
	told    atomic.Bool

	mu      sync.Mutex // held while told and the file change
	counted bool       // this process has said what it holds
	kept    bool       // and has the word on its disk
}

// recallRemoval finds what an earlier process was told. A file that cannot be read is no word.
func (m *Membership) recallRemoval(o Options) {
	r := &m.removal
	r.fs, r.backlog = o.FS, o.Backlog
	if o.FS == nil {
		return
	}
	r.file = path.Join(o.DataDir, datadir.Removed)
	_, err := disk.ReadFile(r.fs, r.file, 0)
	r.told.Store(err == nil)
}

// heed acts on what a leader answers to a join or a heartbeat. A volume that was replaced ends, for it may be at the
// address where Raft looks for its successor; but not while it has the only copy of what it accepted.
func (m *Membership) heed(err error) {
	replaced := errors.Is(err, model.ErrVolumeReplaced)
	if replaced || errors.Is(err, model.ErrMemberRemoved) {
		m.noteRemoved()
	}
	if backlog := m.removal.backlog; fatal(err) || replaced && (backlog == nil || backlog() == 0) {
		m.refuse(err)
	}
}

// noteRemoved takes a leader's refusal of this id.
func (m *Membership) noteRemoved() {
	r := &m.removal
	r.mu.Lock()
	defer r.mu.Unlock()
	r.told.Store(true) // first: no message is taken that the count lacks
	if r.kept {
		return
	}
	if !r.counted && r.backlog != nil {
		if n := r.backlog(); n > 0 {
			m.log.Error("this node was removed from its cluster, and holds accepted messages: it hands them to a member; "+
				"keep it running until narad_ingress_dispatch_backlog_records is 0", "messages", n)
		}
	}
	if n := m.store.OwnedPartitions(m.self.ID); !r.counted && n > 0 {
		m.log.Error("this node was removed from its cluster while it led partitions: of those without copies, all that it "+
			"stored, also while it was cut off, is only on this volume and is not handed on", "partitions", n)
	}
	err := m.store.ForfeitVote()
	if r.file != "" {
		err = errors.Join(err, disk.WriteFileAtomic(r.fs, r.file, nil))
	}
	if err != nil && !r.counted {
		m.log.Error("cannot note that this node was removed: after a restart it takes messages until it is told again", "err", err)
	}
	r.counted, r.kept = true, err == nil
}

// noteMember ends a removal, since a leader has taken a heartbeat: the id was readmitted, or the
// cluster recovered from this volume.
func (m *Membership) noteMember() {
	r := &m.removal
	r.mu.Lock()
	defer r.mu.Unlock()
	r.told.Store(false)
	r.counted, r.kept = false, false
	err := m.store.KeepVote()
	if err == nil && r.file != "" {
		err = r.fs.Remove(r.file) // not synced: should it come back, the first heartbeat removes it again
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		m.log.Warn("cannot remove the note that this node was removed", "err", err)
	}
}
