package catalog

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"github.com/hashicorp/raft"
	"go.etcd.io/bbolt"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/boltfile"
	"github.com/narad-mq/narad/internal/storage/disk"
)

// errSnapshotEarly means that Raft has not yet replayed every entry in fsm.db, so a snapshot would
// contain entries past the index that Raft labels it with.
var errSnapshotEarly = errors.New("metastore: fsm.db is ahead of the raft replay; no snapshot yet")

// Snapshot implements raft.FSM. It copies the database to a file in one read transaction, so the
// image contains exactly the entries applied so far. Raft streams the file while entries continue
// to be applied. The image is never held in memory.
func (m *Machine) Snapshot() (raft.FSMSnapshot, error) {
	if err := m.Err(); err != nil {
		return nil, err
	}
	if m.received < m.applied.Load() {
		return nil, errSnapshotEarly
	}
	start := m.clock.Now()
	path := filepath.Join(m.opts.Dir, copyPrefix+rand.Text())
	if err := m.copyTo(path); err != nil {
		m.metrics.snapshotFailures.Inc()
		m.opts.Logger.Error("metastore: could not copy the database for a raft snapshot", "err", err)
		return nil, errors.Join(err, disk.RemoveIfExists(volume, path))
	}
	return &imageCopy{path: path, start: start, clock: m.clock, metrics: m.metrics}, nil
}

func (m *Machine) copyTo(path string) error {
	file, err := volume.Open(path, os.O_RDWR|os.O_CREATE|os.O_EXCL)
	if err != nil {
		return err
	}
	err = m.db.View(func(tx *bbolt.Tx) error {
		_, err := tx.WriteTo(io.NewOffsetWriter(file, 0))
		return err
	})
	return errors.Join(err, file.Close())
}

// imageCopy is a copy of fsm.db on its way into a Raft snapshot.
type imageCopy struct {
	path    string
	start   time.Time
	clock   clock.Clock
	metrics *metrics
}

// Persist implements raft.FSMSnapshot.
func (c *imageCopy) Persist(sink raft.SnapshotSink) error {
	n, err := Stream(sink, c.path)
	if err != nil {
		c.metrics.snapshotFailures.Inc()
		return errors.Join(err, sink.Cancel())
	}
	if err := sink.Close(); err != nil {
		c.metrics.snapshotFailures.Inc()
		return err
	}
	c.metrics.snapshotBytes.Store(n)
	c.metrics.snapshotNanos.Store(int64(c.clock.Now().Sub(c.start)))
	return nil
}

// Stream copies a file without holding it in memory.
func Stream(to io.Writer, path string) (int64, error) {
	file, err := volume.Open(path, os.O_RDONLY)
	if err != nil {
		return 0, err
	}
	info, err := file.Stat()
	if err != nil {
		return 0, errors.Join(err, file.Close())
	}
	n, err := io.Copy(to, io.NewSectionReader(file, 0, info.Size))
	return n, errors.Join(err, file.Close())
}

// Release implements raft.FSMSnapshot. A copy that it cannot delete is removed at the next start.
func (c *imageCopy) Release() { _ = disk.RemoveIfExists(volume, c.path) }

// Restore implements raft.FSM: the image is streamed to fsm.db.restore, synced,
// checked, and renamed over fsm.db. Until the rename the old database is untouched.
func (m *Machine) Restore(image io.ReadCloser) error {
	path := filepath.Join(m.opts.Dir, restoreName)
	facts, err := m.receive(path, image)
	if errors.Is(err, model.ErrFormatVersion) {
		m.Stop("newer_database", facts.Index, 0, err)
	}
	if err != nil {
		return errors.Join(fmt.Errorf("restore snapshot: %w", err), disk.RemoveIfExists(volume, path))
	}
	if err := m.install(path); err != nil {
		m.Stop("storage", facts.Index, 0, err)
		return fmt.Errorf("restore snapshot: %w", err)
	}
	m.received = m.applied.Load()
	return nil
}

func (m *Machine) receive(path string, image io.ReadCloser) (Facts, error) {
	file, err := volume.Open(path, os.O_RDWR|os.O_CREATE|os.O_TRUNC)
	if err != nil {
		return Facts{}, err
	}
	if _, err = io.Copy(io.NewOffsetWriter(file, 0), image); err == nil {
		err = file.Sync()
	}
	if err = errors.Join(err, file.Close()); err != nil {
		return Facts{}, err
	}
	return Inspect(path, m.opts.Knows)
}

// install swaps the database and rebuilds every view. Readers wait for the swap.
func (m *Machine) install(path string) error {
	m.dbMu.Lock()
	defer m.dbMu.Unlock()
	if err := m.db.Close(); err != nil {
		return err
	}
	final := filepath.Join(m.opts.Dir, File)
	if err := volume.Rename(path, final); err != nil {
		return err
	}
	if err := disk.SyncDir(volume, m.opts.Dir); err != nil {
		return err
	}
	db, err := openFSM(final)
	if err != nil {
		return err
	}
	m.db = db
	return m.load()
}

// load rebuilds every view from the open database, and restores the applied index if it is trusted.
// Topics that the database lacks are removed from the views.
func (m *Machine) load() (err error) {
	defer boltfile.Recover(m.db.Path(), &err)
	return m.db.View(func(tx *bbolt.Tx) error {
		meta, trusted, err := readFSMMeta(tx)
		if err != nil {
			return err
		}
		ch, err := readAll(tx, m.views)
		if err != nil {
			return err
		}
		for _, name := range m.sortedNames() {
			if _, ok := ch.topics[name]; !ok {
				ch.topics[name] = nil
			}
		}
		if m.rows, err = sumRows(tx); err != nil {
			return err
		}
		ch.cluster = meta.cluster
		m.newest.Store(uint32(meta.newest))
		m.metrics.fsmBytes.Store(tx.Size())
		m.publish(ch)
		if !trusted {
			meta.index = 0
		}
		m.progress.set(meta.index, true)
		return nil
	})
}
