package catalog

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/hashicorp/raft"
	"go.etcd.io/bbolt"
	bolterrors "go.etcd.io/bbolt/errors"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/boltfile"
)

// Retries of a failed disk write (META-1). If the disk is full, there is no time limit.
const (
	writeRetryFirst  = 100 * time.Millisecond
	writeRetryMax    = 5 * time.Second
	writeRetryBudget = 30 * time.Second
)

// ErrStopped means that this node has stopped applying entries and must be restarted. It matches
// model.ErrUnavailable.
var ErrStopped = fmt.Errorf("%w: the metastore stopped applying raft entries", model.ErrUnavailable)

// Options configures a Machine.
type Options struct {
	Dir    string    // that holds File; it must exist
	Build  string    // the release, for the log line that reports a stop
	Knows  EntryType // newest entry type it applies
	Clock  clock.Clock
	Logger *slog.Logger
	Quit   <-chan struct{} // closed when the node stops: ends a retry and the subscriptions
}

// Machine is the Raft state machine and the only writer of the catalog. Its raft.FSM methods run on
// a single Raft goroutine, and only that goroutine writes or replaces the database.
type Machine struct {
	*Catalog
	opts    Options
	metrics *metrics

	// Announce is called with the index and term of each batch's last entry, before the batch is
	// applied. Set it before Raft starts. It may be nil.
	Announce func(index, term uint64)

	// Full is called every few seconds while the disk is full, and must not block. Set it before
	// Raft starts. It may be nil.
	Full func()
	// Writing is called when a write starts, and the function it returns when the write ends. Set
	// it like Full.
	Writing func() (done func())

	// update runs one synced transaction on db. It is a field so that tests can inject disk errors.
	update func(func(*bbolt.Tx) error) error

	full     atomic.Bool   // the write being retried failed because the disk is full
	newest   atomic.Uint32 // newest entry type the database has applied
	rows     uint64        // the checksum of all rows; Raft's goroutine only
	received uint64        // newest index received from Raft since the start; Raft's goroutine only
}

// Open opens the database of a directory, creating it when missing, and reads every view.
func Open(o Options) (*Machine, error) {
	path := filepath.Join(o.Dir, File)
	ok, err := boltfile.Exists(path)
	if err == nil && !ok {
		err = boltfile.Create(path, filepath.Join(o.Dir, restoreName))
	}
	if err != nil {
		return nil, err
	}
	db, err := openFSM(path)
	if err != nil {
		return nil, err
	}
	m := &Machine{
		Catalog: &Catalog{views: newViews(), clock: o.Clock, db: db, halt: halt{stopped: make(chan struct{})}},
		opts:    o,
	}
	m.metrics, m.update = newMetrics(&m.applied), m.commit
	if err := m.load(); err != nil {
		return nil, errors.Join(err, db.Close())
	}
	return m, nil
}

// halt records that the node has stopped applying entries, and why.
type halt struct {
	stopOnce sync.Once
	stopped  chan struct{} // closed once err is set
	err      error
}

// Outcome is the result of one entry. If the entry counts as applied, Err is nil or the reason it
// was rejected. Otherwise Err is ErrStopped.
type Outcome struct {
	Err error
}

// pending is an entry of a batch that is about to be applied.
type pending struct {
	slot  int // position in the batch
	index uint64
	term  uint64
	cmd   Command // nil = undecodable, only its index is recorded
	err   error   // the decoding error
}

// Apply implements raft.FSM.
func (m *Machine) Apply(l *raft.Log) any { return m.ApplyBatch([]*raft.Log{l})[0] }

// ApplyBatch implements raft.BatchingFSM: all entries of a batch share one
// transaction, so that concurrent proposals share its sync.
func (m *Machine) ApplyBatch(logs []*raft.Log) []any {
	out := make([]any, len(logs))
	if m.Err() != nil {
		return m.fail(out, logs, 0)
	}
	if m.Announce != nil && len(logs) > 0 {
		last := logs[len(logs)-1]
		m.Announce(last.Index, last.Term) // so that the other nodes apply it meanwhile
	}
	todo, unknown := m.prepare(logs)
	if len(todo) > 0 {
		if err := m.writeRetrying(todo, out); err != nil {
			last := todo[len(todo)-1]
			m.Stop("storage", last.index, TypeOf(last.cmd), err)
			return m.fail(out, logs, todo[0].slot)
		}
	}
	if unknown < len(logs) {
		_, err := Decode(logs[unknown].Data, m.opts.Knows)
		m.Stop("unknown_entry_type", logs[unknown].Index, EntryType(logs[unknown].Data[0]), err)
		return m.fail(out, logs, unknown)
	}
	if len(logs) > 0 {
		m.received = logs[len(logs)-1].Index
	}
	return out
}

// prepare decodes the entries that are not applied yet, up to the first one of an unknown type. It
// returns that entry's position, or len(logs) if there is none.
func (m *Machine) prepare(logs []*raft.Log) (todo []pending, unknown int) {
	todo = make([]pending, 0, len(logs))
	for i, l := range logs {
		if l.Type != raft.LogCommand || l.Index <= m.applied.Load() {
			continue
		}
		cmd, err := Decode(l.Data, m.opts.Knows)
		if errors.Is(err, errUnknownType) {
			return todo, i
		}
		if err != nil {
			m.metrics.applyErrors.WithLabelValues("undecodable").Inc()
			m.opts.Logger.Error("metastore: raft entry does not decode; every node rejects it", "index", l.Index, "err", err)
		}
		todo = append(todo, pending{slot: i, index: l.Index, term: l.Term, cmd: cmd, err: err})
	}
	return todo, len(logs)
}

// fail sets the outcome of every entry from slot on to ErrStopped.
func (m *Machine) fail(out []any, logs []*raft.Log, slot int) []any {
	for i := slot; i < len(logs); i++ {
		out[i] = Outcome{ErrStopped}
	}
	return out
}

// writeRetrying calls write, and retries disk errors with backoff.
func (m *Machine) writeRetrying(todo []pending, out []any) error {
	deadline := m.clock.Now().Add(writeRetryBudget)
	defer m.metrics.applyStalled.Store(false)
	defer m.full.Store(false)
	for backoff := (clock.Backoff{}); ; {
		err := m.write(todo, out)
		if err == nil {
			return nil
		}
		m.metrics.applyErrors.WithLabelValues("storage").Inc()
		if !m.metrics.applyStalled.Swap(true) {
			m.opts.Logger.Warn("metastore: could not write raft entry; retrying", "index", todo[0].index, "err", err)
		}
		m.full.Store(DiskFull(err))
		wait := backoff.Next(writeRetryFirst, writeRetryMax)
		if DiskFull(err) {
			deadline = m.clock.Now().Add(writeRetryBudget)
			if m.Full != nil && wait == writeRetryMax {
				m.Full()
			}
		} else if m.clock.Now().Add(wait).After(deadline) {
			return err
		}
		timer := m.clock.NewTimer(wait)
		select {
		case <-timer.C():
		case <-m.opts.Quit:
			timer.Stop()
			return err
		}
	}
}

// DiskFull reports whether err means that the disk or a quota is full. It matches the error text,
// because bbolt keeps only the text of some errors.
func DiskFull(err error) bool {
	return strings.Contains(err.Error(), syscall.ENOSPC.Error()) || strings.Contains(err.Error(), syscall.EDQUOT.Error())
}

// write applies the entries in one transaction. It publishes the changed views and sets the
// outcomes only after the transaction is durable.
func (m *Machine) write(todo []pending, out []any) error {
	var t *txn
	var ch changes
	newest := EntryType(m.newest.Load())
	errs := make([]error, len(todo))
	last := todo[len(todo)-1]
	var size int64
	if m.Writing != nil {
		defer m.Writing()()
	}
	err := m.update(func(tx *bbolt.Tx) error {
		t = newTxn(tx, m.views)
		for i, p := range todo {
			if p.cmd == nil {
				errs[i] = p.err
				continue
			}
			newest = max(newest, TypeOf(p.cmd))
			err := p.cmd.apply(t)
			var r *rejection
			if err != nil && !errors.As(err, &r) {
				return fmt.Errorf("apply %s at index %d: %w", TypeOf(p.cmd), p.index, err)
			}
			errs[i] = err
		}
		var err error
		if ch, err = t.changes(); err != nil {
			return err
		}
		size = tx.Size()
		return writeFSMMeta(tx, fsmMeta{newest: newest, index: last.index, term: last.term, cluster: t.cluster, rows: m.rows + t.rowSum})
	})
	if err != nil {
		return err
	}
	m.newest.Store(uint32(newest))
	m.rows += t.rowSum
	m.metrics.fsmBytes.Store(size)
	m.publish(ch)
	m.progress.set(last.index, isChange(todo, errs)) // after the views, which waiters for the index will read
	for i, p := range todo {
		out[p.slot] = Outcome{errs[i]}
	}
	return nil
}

// isChange reports whether any entry other than a member's heartbeat took effect.
func isChange(todo []pending, errs []error) bool {
	for i, p := range todo {
		if _, heartbeat := p.cmd.(RegisterMember); errs[i] == nil && !heartbeat {
			return true
		}
	}
	return false
}

// Stop permanently stops applying entries. The failed entry does not count as applied, so it is
// tried again after a restart. The metastore shuts Raft down when Stopped is closed.
func (m *Machine) Stop(kind string, index uint64, t EntryType, cause error) {
	m.stopOnce.Do(func() {
		select {
		case <-m.opts.Quit: // shutting down in the middle of a retry is not a failure
		default:
			if kind != "storage" {
				m.metrics.applyErrors.WithLabelValues(kind).Inc()
			}
			m.opts.Logger.LogAttrs(context.Background(), slog.LevelError, "metastore: stopped applying raft entries",
				slog.Uint64("index", index), slog.Int("entry_type", int(t)), slog.String("build", m.opts.Build), slog.Any("error", cause))
		}
		m.metrics.applyStopped.Store(true)
		m.err = fmt.Errorf("%w at index %d: %w", ErrStopped, index, cause)
		close(m.stopped)
	})
}

// Err returns why the node stopped applying entries, or nil if it has not stopped.
func (h *halt) Err() error {
	select {
	case <-h.stopped:
		return h.err
	default:
		return nil
	}
}

// Stalled reports whether a failed disk write is being retried.
func (m *Machine) Stalled() bool { return m.metrics.applyStalled.Load() }

// WaitsForRoom reports whether the machine is Stalled because the disk is full.
func (m *Machine) WaitsForRoom() bool { return m.full.Load() }

// Stopped is closed once the node has stopped applying entries.
func (m *Machine) Stopped() <-chan struct{} { return m.stopped }

// Applied is the newest index whose effects are stored.
func (m *Machine) Applied() uint64 { return m.applied.Load() }

// Newest is the newest entry type the database has applied.
func (m *Machine) Newest() EntryType { return EntryType(m.newest.Load()) }

// Cluster returns the replica's cluster id, or zero if the cluster has not been created yet.
func (m *Machine) Cluster() model.ID { return *m.cluster.Load() }

// view runs a read transaction on the current database.
func (c *Catalog) view(fn func(*bbolt.Tx) error) error {
	c.dbMu.RLock()
	defer c.dbMu.RUnlock()
	return c.db.View(fn)
}

// commit is the default implementation of update.
func (m *Machine) commit(fn func(*bbolt.Tx) error) error { return m.db.Update(fn) }

// Close closes the database.
func (m *Machine) Close() error {
	m.dbMu.Lock()
	defer m.dbMu.Unlock()
	return m.db.Close()
}

// Check does a dry run of a command on this replica. The leader uses it for the checks that older
// members cannot make. Commands check first and write afterwards, so ErrTxNotWritable from the
// read-only transaction means that the command has passed its checks.
func (m *Machine) Check(c Command) error {
	err := m.view(func(tx *bbolt.Tx) error { return c.apply(newTxn(tx, m.views)) })
	var r *rejection
	switch {
	case err == nil, errors.Is(err, bolterrors.ErrTxNotWritable):
		return nil
	case errors.As(err, &r):
		return err
	}
	return fmt.Errorf("%w: %w", model.ErrUnavailable, err)
}
