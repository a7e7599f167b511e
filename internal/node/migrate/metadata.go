package migrate

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"go.etcd.io/bbolt"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/boltfile"
	"github.com/narad-mq/narad/internal/cluster/catalog"
	"github.com/narad-mq/narad/internal/storage/disk"
)

// The value "applied" in the bucket "fsm_meta" of format 1:
//
//	version u8 = 2 | newest entry type u8 | Raft index u64 | txid u64 | sum of rows u64 | CRC-32C
const (
	appliedVersion = 2
	appliedSize    = 30
)

var errLaterFormat = errors.New("not data format 1")

// metadata is the content of one fsm.db.
type metadata struct {
	catalog.Contents
	index   uint64 // of the newest Raft entry applied
	members []string
	owners  map[model.PartitionKey]string
	schemas map[string]map[int][]byte
}

func readMetadata(name string) (*metadata, error) {
	m := &metadata{owners: map[model.PartitionKey]string{}, schemas: map[string]map[int][]byte{}}
	err := boltfile.Inspect(name, func(tx *bbolt.Tx) (err error) {
		var want, sum uint64
		if b := tx.Bucket([]byte("fsm_meta")); b != nil {
			if m.index, want, err = decodeApplied(b.Get([]byte("applied"))); err != nil {
				return err
			}
		}
		for _, bucket := range []string{"topics", "assignments", "schemas", "members", "removed_members", "users", "remotes"} {
			b := tx.Bucket([]byte(bucket))
			if b == nil {
				continue
			}
			if err := b.ForEach(func(k, v []byte) error {
				sum += rowSum(bucket, k, v)
				return m.add(bucket, k, v)
			}); err != nil {
				return fmt.Errorf("bucket %s: %w", bucket, err)
			}
		}
		if sum != want {
			return errors.New("its rows do not match their checksum")
		}
		return nil
	})
	for i, t := range m.Topics {
		m.Topics[i].Schemas = m.schemas[t.Name]
		err = cmp.Or(err, m.Topics[i].Check())
	}
	return m, cmp.Or(err, m.Check())
}

// decodeApplied returns the applied Raft index and the sum of all rows. Both are 0 in a new file.
func decodeApplied(b []byte) (index, rows uint64, err error) {
	be := binary.BigEndian
	switch {
	case b == nil:
		return 0, 0, nil
	case len(b) > appliedSize && b[0] > appliedVersion:
		return 0, 0, errLaterFormat
	case len(b) != appliedSize || b[0] != appliedVersion || disk.CRC32C(0, b[:26]) != be.Uint32(b[26:]):
		return 0, 0, errors.New("fsm_meta does not match its checksum")
	}
	return be.Uint64(b[2:]), be.Uint64(b[18:]), nil
}

// rowSum is a row's part of the sum: a checksum in the lower half and a count in the upper.
func rowSum(bucket string, key, value []byte) uint64 {
	b := binary.BigEndian.AppendUint32(nil, uint32(len(bucket)))
	b = binary.BigEndian.AppendUint32(b, uint32(len(key)))
	return uint64(disk.CRC32C(disk.CRC32C(0, slices.Concat(b, []byte(bucket), key)), value)) + 1<<32
}

func (m *metadata) add(bucket string, key, value []byte) (err error) {
	switch bucket {
	case "topics":
		var t catalog.TopicContents
		err = json.Unmarshal(value, &t.Topic)
		m.Topics = append(m.Topics, t)
	case "users":
		var u model.Account
		err = json.Unmarshal(value, &u)
		m.Users = append(m.Users, u)
	case "members":
		m.members = append(m.members, string(key))
	case "assignments", "schemas": // the key is the topic, a zero byte and a u32
		name, number, _ := bytes.Cut(key, []byte{0})
		if len(number) != 4 {
			return fmt.Errorf("key %.300q has no number", key)
		}
		topic, n := string(name), int(binary.BigEndian.Uint32(number))
		if bucket == "assignments" {
			var a struct{ Owner string }
			err = json.Unmarshal(value, &a)
			m.owners[model.PartitionKey{Topic: topic, Partition: n}] = a.Owner
			break
		}
		if m.schemas[topic] == nil {
			m.schemas[topic] = map[int][]byte{}
		}
		m.schemas[topic][n] = slices.Clone(value)
	}
	return err
}

// rootCreated is when the root user was created, or 0 without one. The root user is never deleted.
func (m *metadata) rootCreated() int64 {
	if i := slices.IndexFunc(m.Users, func(u model.Account) bool { return u.Root }); i >= 0 {
		return m.Users[i].CreatedAtMS
	}
	return 0
}

// raftLog is a raft.db that is open for reading.
type raftLog struct {
	path  string
	store *raftboltdb.BoltStore // nil if the file is missing
}

func openRaftLog(name string) (l raftLog, err error) {
	if l.path = name; !exists(name) {
		return l, nil
	}
	if err := boltfile.Inspect(name, func(*bbolt.Tx) error { return nil }); err != nil {
		return l, err
	}
	options := boltfile.Options()
	options.ReadOnly = true
	l.store, err = raftboltdb.New(raftboltdb.Options{Path: name, BoltOptions: options})
	return l, err
}

// entry returns nil if the log has no entry at the index.
func (l raftLog) entry(index uint64) (_ *raft.Log, err error) {
	if l.store == nil {
		return nil, nil
	}
	defer boltfile.Recover(l.path, &err)
	var e raft.Log
	switch err := l.store.GetLog(index, &e); {
	case errors.Is(err, raft.ErrLogNotFound):
		return nil, nil
	case err != nil:
		return nil, fmt.Errorf("%s, entry %d: %w", l.path, index, err)
	}
	return &e, nil
}

// changesContents reports whether a Raft entry changes topics, schemas, links or users. The other
// entry types of format 1 are about members and placement, which an archive does not hold.
func changesContents(e *raft.Log) bool {
	if e.Type != raft.LogCommand || len(e.Data) == 0 {
		return false
	}
	t := e.Data[0]
	return t <= 7 || 18 <= t && t <= 21 || 23 <= t && t <= 28 || t >= 32
}
