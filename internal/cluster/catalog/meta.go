package catalog

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"

	"go.etcd.io/bbolt"

	"github.com/narad-mq/narad/internal/base/model"
)

// fsmMeta is the bookkeeping of fsm.db; see the package comment for its bytes.
type fsmMeta struct {
	newest  EntryType // highest entry type ever applied
	index   uint64    // newest Raft entry whose effects are stored
	term    uint64    // that entry's term; a different term means a different history
	cluster model.ID  // the cluster id; zero = not created yet
	txid    uint64    // bbolt transaction that wrote this value
	rows    uint64    // checksum of the rows of all data buckets; see summer
}

const (
	fsmMetaVersion = 3
	fsmMetaSize    = 54
	fsmMetaFormat1 = 2 // the version in data format 1

	// fsmMetaVersionMax distinguishes a version from the first byte of garbage, because the record
	// has no magic number. A higher version is accepted as one only if the record's checksum is
	// valid.
	fsmMetaVersionMax = 31
)

var (
	keyApplied = []byte("applied")
	castagnoli = crc32.MakeTable(crc32.Castagnoli)
)

func (m fsmMeta) encode() []byte {
	b := make([]byte, 0, fsmMetaSize)
	b = append(b, fsmMetaVersion, byte(m.newest))
	b = binary.BigEndian.AppendUint64(b, m.index)
	b = binary.BigEndian.AppendUint64(b, m.term)
	b = append(b, m.cluster[:]...)
	b = binary.BigEndian.AppendUint64(b, m.txid)
	b = binary.BigEndian.AppendUint64(b, m.rows)
	return binary.BigEndian.AppendUint32(b, crc32.Checksum(b, castagnoli))
}

// metaFormatError returns a *model.FormatError if b has a different version, which may have another
// length and checksum. If the checksum is valid with the current version in the first byte, b is
// corrupt instead, and the result is nil.
func metaFormatError(b []byte) error {
	if len(b) == 0 || b[0] == 0 || b[0] == fsmMetaVersion {
		return nil
	}
	if _, err := decodeFSMMeta(append([]byte{fsmMetaVersion}, b[1:]...)); err == nil {
		return nil
	}
	if body := len(b) - 4; b[0] > fsmMetaVersionMax && (body < 1 || crc32.Checksum(b[:body], castagnoli) != binary.BigEndian.Uint32(b[body:])) {
		return nil
	}
	if b[0] == fsmMetaFormat1 {
		return model.Format1Error("")
	}
	return &model.FormatError{Kind: "metadata version", Found: int(b[0]), Reads: fsmMetaVersion}
}

func decodeFSMMeta(b []byte) (fsmMeta, error) {
	if err := metaFormatError(b); err != nil {
		return fsmMeta{}, err
	}
	if len(b) != fsmMetaSize {
		return fsmMeta{}, fmt.Errorf("fsm.db: fsm_meta of %d bytes, want %d: %w", len(b), fsmMetaSize, model.ErrCorrupt)
	}
	if b[0] != fsmMetaVersion {
		return fsmMeta{}, fmt.Errorf("fsm.db: fsm_meta version %d, want %d: %w", b[0], fsmMetaVersion, model.ErrCorrupt)
	}
	if got, want := crc32.Checksum(b[:fsmMetaSize-4], castagnoli), binary.BigEndian.Uint32(b[fsmMetaSize-4:]); got != want {
		return fsmMeta{}, fmt.Errorf("fsm.db: fsm_meta checksum %08x, stored %08x: %w", got, want, model.ErrCorrupt)
	}
	return fsmMeta{
		newest:  EntryType(b[1]),
		index:   binary.BigEndian.Uint64(b[2:]),
		term:    binary.BigEndian.Uint64(b[10:]),
		cluster: model.ID(b[18:34]),
		txid:    binary.BigEndian.Uint64(b[34:]),
		rows:    binary.BigEndian.Uint64(b[42:]),
	}, nil
}

// readFSMMeta reads the bookkeeping record. trusted means that only this state machine has written
// the file since. A file without the record gives the zero value and is not trusted.
func readFSMMeta(tx *bbolt.Tx) (m fsmMeta, trusted bool, err error) {
	bucket := tx.Bucket(bucketMeta)
	if bucket == nil {
		return fsmMeta{}, false, nil
	}
	b := bucket.Get(keyApplied)
	if b == nil {
		return fsmMeta{}, false, nil
	}
	m, err = decodeFSMMeta(b)
	return m, err == nil && m.txid == uint64(tx.ID()), err
}

// writeFSMMeta stores the bookkeeping inside the transaction it describes.
func writeFSMMeta(tx *bbolt.Tx, m fsmMeta) error {
	m.txid = uint64(tx.ID())
	return tx.Bucket(bucketMeta).Put(keyApplied, m.encode())
}

// summer computes row checksums. Its scratch space avoids an allocation per row.
type summer struct{ lengths [8]byte }

// rowSum returns a row's contribution to the checksum of all rows, or 0 for a missing row. It
// covers the lengths of the bucket name and key, the name, the key and the value. The total detects
// rows that were changed, added or removed outside the state machine, which bbolt cannot do because
// its pages have no checksums.
func (s *summer) rowSum(bucket, key, value []byte) uint64 {
	if value == nil {
		return 0
	}
	n := &s.lengths
	binary.BigEndian.PutUint32(n[:], uint32(len(bucket)))
	binary.BigEndian.PutUint32(n[4:], uint32(len(key)))
	sum := crc32.Checksum(n[:], castagnoli)
	for _, b := range [][]byte{bucket, key, value} {
		sum = crc32.Update(sum, castagnoli, b)
	}
	return uint64(sum) + 1<<32 // the upper half counts rows
}

// sumRows adds up every row of the database.
func sumRows(tx *bbolt.Tx) (sum uint64, err error) {
	var s summer
	for _, name := range dataBuckets {
		b := tx.Bucket(name)
		if b == nil {
			continue
		}
		if err := b.ForEach(func(k, v []byte) error {
			sum += s.rowSum(name, k, v)
			return nil
		}); err != nil {
			return 0, err
		}
	}
	return sum, nil
}

// errRowsChanged means that the rows differ from those that this state machine wrote.
var errRowsChanged = fmt.Errorf("%w: its rows do not add up to the recorded sum; restore the metastore directory from a backup", model.ErrCorrupt)
