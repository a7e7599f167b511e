package dedup

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path"
	"slices"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/storage/disk"
)

// Layout of a run's file. It is a sequence of buckets, chosen by the hash of the key. A bucket is its entries
// (origin, sequence, offset and time, 8 bytes each, big-endian) and then their CRC-32C.
const (
	runEntryBytes = 32
	runSumBytes   = 4
	runBucketKeys = 64        // on average
	runWriteBytes = 256 << 10 // written at once
	runOverhead   = 160       // bytes of memory for a run, besides its filter and bucket positions
)

// keyRun is a table of keys that was written to a scratch file. The file never changes. It is opened for each
// batch of lookups, so runs hold no descriptors.
type keyRun struct {
	id     uint64   // random; names the file and seeds its checksums
	starts []uint32 // the file position of each bucket, and the file's size
	filter keyFilter
	keys   int
	newest int64 // time of the newest key
}

func (r *keyRun) name() string { return disk.NumberedName(r.id, ".keys") }

func (r *keyRun) bytes() int64 { return runOverhead + 4*int64(len(r.starts)) + r.filter.bytes() }

func (r *keyRun) bucket(hash uint64) int { return scale(hash, len(r.starts)-1) }

// scale maps a hash to [0, n), in the order of its high bits.
func scale(hash uint64, n int) int { return int(hash >> 32 * uint64(n) >> 32) }

// seed makes the checksum of a bucket fail in any other place or file.
func (r *keyRun) seed(bucket int) uint32 { return uint32(r.id) + uint32(bucket) }

// writeRun writes the keys of a table to a new file.
func writeRun(s Scratch, t *keyTable) (*keyRun, error) {
	r := &keyRun{id: rand.Uint64() >> 1, starts: make([]uint32, t.count/runBucketKeys+2), filter: newKeyFilter(t.count), keys: t.count, newest: t.at}
	order := r.sort(t)
	if err := s.FS.Mkdir(s.Dir); err != nil {
		return nil, err
	}
	f, err := s.FS.Open(path.Join(s.Dir, r.name()), os.O_RDWR|os.O_CREATE|os.O_EXCL)
	if err != nil {
		return nil, err
	}
	buf, written := make([]byte, 0, min(runWriteBytes, t.count*runEntryBytes)+4*runBucketKeys*runEntryBytes), 0
	for b, last := 0, len(r.starts)-2; b <= last && err == nil; b++ {
		begin := len(buf)
		for _, i := range order[r.starts[b]:r.starts[b+1]] {
			buf = t.entry(int(i)).appendTo(buf)
		}
		buf = binary.BigEndian.AppendUint32(buf, disk.CRC32C(r.seed(b), buf[begin:]))
		r.starts[b] = uint32(written + begin)
		if len(buf) >= runWriteBytes || b == last {
			_, err = f.WriteAt(buf, int64(written))
			buf, written = buf[:0], written+len(buf)
		}
	}
	r.starts[len(r.starts)-1] = uint32(written)
	if err = errors.Join(err, f.Close()); err != nil {
		s.remove(r.name())
		return nil, err
	}
	return r, nil
}

// sort returns the indexes of a table's entries by bucket, oldest first within each. It fills the filter, and
// sets starts to where each bucket begins in the result.
func (r *keyRun) sort(t *keyTable) []uint32 {
	buckets := make([]uint32, t.count)
	for i := range buckets {
		hash := t.hash(t.entry(i).id)
		r.filter.add(hash)
		buckets[i] = uint32(r.bucket(hash))
		r.starts[buckets[i]+1]++
	}
	for b := range len(r.starts) - 1 {
		r.starts[b+1] += r.starts[b]
	}
	order, next := make([]uint32, t.count), slices.Clone(r.starts)
	for i, b := range buckets {
		order[next[b]] = uint32(i)
		next[b]++
	}
	return order
}

func (e *keyEntry) appendTo(b []byte) []byte {
	for _, v := range [...]uint64{e.id.Origin, e.id.Seq, uint64(e.offset), uint64(e.at)} {
		b = binary.BigEndian.AppendUint64(b, v)
	}
	return b
}

// runReader looks keys up in one run.
type runReader struct {
	scratch Scratch
	run     *keyRun
	file    disk.File // nil until the first lookup
	buf     []byte
}

func (r *runReader) find(id model.DedupID, hash uint64) (e keyEntry, found bool, err error) {
	if r.file == nil {
		f, err := r.scratch.FS.Open(path.Join(r.scratch.Dir, r.run.name()), os.O_RDONLY)
		if err != nil {
			return e, false, err
		}
		r.file = f
	}
	b := r.run.bucket(hash)
	size := int(r.run.starts[b+1] - r.run.starts[b])
	r.buf = slices.Grow(r.buf[:0], size)[:size]
	if n, err := r.file.ReadAt(r.buf, int64(r.run.starts[b])); n < size {
		return e, false, fmt.Errorf("read %s: %w", r.run.name(), err)
	}
	return findInBucket(r.buf, r.run.seed(b), id)
}

func (r *runReader) close() {
	if r.file != nil {
		_ = r.file.Close() // only read
		r.file = nil
	}
}

// findInBucket returns the newest entry of a bucket that has the key of id.
func findInBucket(b []byte, seed uint32, id model.DedupID) (e keyEntry, found bool, err error) {
	end := len(b) - runSumBytes
	if end < 0 || end%runEntryBytes != 0 || binary.BigEndian.Uint32(b[end:]) != disk.CRC32C(seed, b[:end]) {
		return e, false, fmt.Errorf("%w bucket of idempotency keys", model.ErrCorrupt)
	}
	field := func(at int) uint64 { return binary.BigEndian.Uint64(b[at:]) }
	for at := end - runEntryBytes; at >= 0; at -= runEntryBytes {
		if stored := (model.DedupID{Origin: field(at), Seq: field(at + 8)}); stored.Name() == id.Name() {
			return keyEntry{stored, int64(field(at + 16)), int64(field(at + 24))}, true, nil
		}
	}
	return e, false, nil
}
