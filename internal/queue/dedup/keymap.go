package dedup

import (
	"cmp"
	"fmt"
	"hash/maphash"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/narad-mq/narad/internal/base/model"
)

// KeyMap maps idempotency keys to offsets, in bounded memory. The newest keys are in a table, and older ones in
// runs on disk (Scratch). It is a cache: nothing of it outlives the process, and after an error from Find its
// owner resets it and fills it again. It is safe for concurrent use.
type KeyMap struct {
	budget *Budget

	// What the map has taken from the budget, and how much of that foldFilter can free. Written under mu.
	tableBytes, runBytes, foldable atomic.Int64
	spilled                        atomic.Bool // there are runs

	mu     sync.Mutex // guards the rest; held across I/O
	table  keyTable
	runs   []*keyRun // oldest first
	before int64     // keys from before this time have expired, but may still be in a run
	closed bool
}

// NewKeyMap returns an empty map that draws on b.
func NewKeyMap(b *Budget) *KeyMap {
	return &KeyMap{budget: b, table: keyTable{seed: maphash.MakeSeed()}}
}

// Put adds a key with its time in Unix ms, in place of an earlier entry of that key. It does no I/O and cannot
// fail; call MakeRoom between batches.
func (m *KeyMap) Put(id model.DedupID, offset, at int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.table.add(id, offset, at)
	m.chargeTable()
}

// MakeRoom writes keys to disk, from this map or another, until the node's keys fit its budget. After an error
// no key is lost, but the caller must not add more.
func (m *KeyMap) MakeRoom() error {
	_, err := m.spillFrom(spillKeysMax)
	if err == nil {
		err = m.budget.shrink()
	}
	return err
}

// spillFrom turns the table into a run if it has at least that many keys.
func (m *KeyMap) spillFrom(keys int) (spilled bool, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.table.count < keys || m.closed || m.budget.scratch.FS == nil {
		return false, nil
	}
	run, err := writeRun(m.budget.scratch, &m.table)
	if err != nil {
		m.budget.scratch.Failed(err)
		return false, fmt.Errorf("%w: cannot write the index of idempotency keys", model.ErrUnavailable)
	}
	m.runs = append(m.runs, run)
	m.table.clear()
	m.charge()
	return true, nil
}

// foldFilter halves the filter that has the most bytes per key, and reports whether there was one.
func (m *KeyMap) foldFilter() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.foldable.Load() == 0 {
		return false
	}
	r := slices.MaxFunc(m.runs, func(a, b *keyRun) int {
		return cmp.Compare(a.filter.bytes()*int64(b.keys), b.filter.bytes()*int64(a.keys))
	})
	r.filter = r.filter.folded()
	m.charge()
	return true
}

// Find returns, for each id, the offset of the message with its key, model.NotStored or model.KeyConflict. After
// Close it returns model.ErrLogClosed.
func (m *KeyMap) Find(ids []model.DedupID) ([]int64, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.closed {
		return nil, model.ErrLogClosed
	}
	type missing struct {
		i    int
		hash uint64
		bits filterBlock
	}
	var rest []missing
	if len(m.runs) > 0 {
		rest = make([]missing, 0, len(ids))
	}
	offsets := make([]int64, len(ids))
	for i, id := range ids {
		hash := m.table.hash(id)
		if offsets[i] = m.table.find(id, hash); offsets[i] == model.NotStored && rest != nil {
			rest = append(rest, missing{i, hash, filterBits(hash)})
		}
	}
	reader := runReader{scratch: m.budget.scratch}
	defer reader.close()
	for _, reader.run = range slices.Backward(m.runs) {
		for n := range rest {
			k := &rest[n]
			if !reader.run.filter.mayHave(k.hash, &k.bits) || offsets[k.i] != model.NotStored {
				continue
			}
			e, found, err := reader.find(ids[k.i], k.hash)
			if err != nil {
				m.budget.scratch.Failed(err)
				return nil, err
			}
			if found && e.at >= m.before {
				offsets[k.i] = e.answer(ids[k.i])
			}
		}
		reader.close()
	}
	return offsets, nil
}

// Expire drops the keys from before a time.
func (m *KeyMap) Expire(before int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.expire(before)
}

// tryExpire is Expire, unless that would have to wait.
func (m *KeyMap) tryExpire(before int64) {
	if m.mu.TryLock() {
		defer m.mu.Unlock()
		m.expire(before)
	}
}

func (m *KeyMap) expire(before int64) {
	m.before = before
	m.table.expire(before)
	n := 0
	for n < len(m.runs) && m.runs[n].newest < before {
		n++
	}
	m.dropRuns(n)
}

// Reset drops all keys.
func (m *KeyMap) Reset() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.table.clear()
	m.dropRuns(len(m.runs))
}

// Close returns the map's memory to the budget and removes its files.
func (m *KeyMap) Close() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.closed = true
	m.table.clear()
	m.dropRuns(len(m.runs))
}

// dropRuns forgets the n oldest runs. Their files are removed in the background, because maintenance must not
// wait for a disk.
func (m *KeyMap) dropRuns(n int) {
	if n == 0 {
		m.chargeTable()
		return
	}
	gone := m.runs[:n]
	m.runs = slices.Clone(m.runs[n:])
	m.charge()
	go func() {
		for _, r := range gone {
			m.budget.scratch.remove(r.name())
		}
	}()
}

// charge brings the budget up to date.
func (m *KeyMap) charge() {
	var all, filters int64
	for _, r := range m.runs {
		all, filters = all+r.bytes(), filters+r.filter.bytes()
	}
	m.foldable.Store(filters)
	m.spilled.Store(len(m.runs) > 0)
	m.account(&m.runBytes, &m.budget.filterBytes, all)
	m.chargeTable()
}

func (m *KeyMap) chargeTable() {
	if bytes := m.table.bytes(); m.closed {
		m.account(&m.tableBytes, &m.budget.tableBytes, 0)
	} else if bytes != m.tableBytes.Load() {
		m.account(&m.tableBytes, &m.budget.tableBytes, bytes)
	}
}

// account sets one of the map's two sizes, and moves the budget's sum with it.
func (m *KeyMap) account(own, sum *atomic.Int64, bytes int64) {
	was := m.tableBytes.Load() + m.runBytes.Load()
	delta := bytes - own.Swap(bytes)
	sum.Add(delta)
	m.budget.pool.Adjust(delta)
	if was+delta == 0 {
		m.budget.keyMaps.Delete(m)
	} else if was == 0 {
		m.budget.keyMaps.Store(m, nil)
	}
}
