package catalog

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"fmt"

	"go.etcd.io/bbolt"

	"github.com/narad-mq/narad/internal/base/model"
)

// The buckets of fsm.db; see the package comment. Read-only.
var (
	bucketTopics      = []byte("topics")
	bucketAssignments = []byte("assignments")
	bucketSchemas     = []byte("schemas")
	bucketMembers     = []byte("members")
	bucketRemoved     = []byte("removed_members")
	bucketUsers       = []byte("users")
	bucketRemotes     = []byte("remotes")
	bucketRecoveries  = []byte("recoveries")
	bucketMeta        = []byte("fsm_meta")

	dataBuckets = [][]byte{bucketTopics, bucketAssignments, bucketSchemas, bucketMembers, bucketRemoved, bucketUsers, bucketRemotes, bucketRecoveries}
)

// Limits that the state machine enforces, whatever the proposer checked. They are part of the
// entries' meaning and must never change.
const (
	partitionsStoredMax = 100_000 // five digits in a partition directory's name
	IDBytesMax          = 128     // member ids and usernames
)

// txn is the bbolt transaction of a batch of entries. It records what changed, so that the
// in-memory views can be updated afterwards.
type txn struct {
	tx          *bbolt.Tx
	before      *views           // as of the last transaction; read only
	touched     map[string]touch // which parts of which topics changed
	cluster     model.ID         // the cluster id, including this batch's changes
	schemaBytes int64            // change in the total size of schemas
	rowSum      uint64           // change in the checksum of all rows
	sums        summer
	moved       [domainCount]bool // changed domains, other than those implied by touched
}

func newTxn(tx *bbolt.Tx, before *views) *txn {
	return &txn{tx: tx, before: before, touched: map[string]touch{}, cluster: *before.cluster.Load()}
}

// touch says which parts of a topic a transaction changed.
type touch uint8

const (
	touchRecord touch = 1 << iota
	touchPlacement
	touchSchema
	touchAll = touchRecord | touchPlacement | touchSchema
)

func (t *txn) touch(topic string, what touch) { t.touched[topic] |= what }

// rejection is the outcome of an entry that every node rejects in the same way.
type rejection struct{ err error }

func (r *rejection) Error() string { return r.err.Error() }
func (r *rejection) Unwrap() error { return r.err }

// reject returns a rejection with only the sentinel's text, for errors that reach clients verbatim.
func reject(sentinel error) error { return &rejection{sentinel} }

// rejectf returns a rejection whose text is the sentinel's, followed by the cause.
func rejectf(sentinel error, format string, args ...any) error {
	return &rejection{fmt.Errorf("%w: %w", sentinel, fmt.Errorf(format, args...))}
}

func (t *txn) put(bucket, key []byte, v any) error {
	b, err := json.Marshal(v)
	if err != nil {
		return err
	}
	return t.store(bucket, key, b)
}

// store and remove are the only functions that write rows, because they maintain the checksum of
// all rows.
func (t *txn) store(bucket, key, value []byte) error {
	b := t.tx.Bucket(bucket)
	t.rowSum += t.sums.rowSum(bucket, key, value) - t.sums.rowSum(bucket, key, b.Get(key))
	return b.Put(key, value)
}

func (t *txn) remove(bucket, key []byte) error {
	b := t.tx.Bucket(bucket)
	t.rowSum -= t.sums.rowSum(bucket, key, b.Get(key))
	return b.Delete(key)
}

// getJSON reads one value. A stored value that does not decode is corruption, not a rejection.
func getJSON[T any](tx *bbolt.Tx, bucket, key []byte) (v T, ok bool, err error) {
	b := tx.Bucket(bucket).Get(key)
	if b == nil {
		return v, false, nil
	}
	v, err = decodeJSON[T](bucket, key, b)
	return v, err == nil, err
}

func decodeJSON[T any](bucket, key, b []byte) (v T, err error) {
	if err := json.Unmarshal(b, &v); err != nil {
		return v, fmt.Errorf("fsm.db: %s %q: %w: %w", bucket, key, model.ErrCorrupt, err)
	}
	return v, nil
}

// readJSON reads every value of a bucket whose key has the prefix, in the order of the keys.
func readJSON[T any](tx *bbolt.Tx, bucket []byte, prefix string) (all []T, err error) {
	b := tx.Bucket(bucket)
	if b == nil {
		return nil, nil
	}
	c := b.Cursor()
	for k, raw := c.Seek([]byte(prefix)); k != nil && bytes.HasPrefix(k, []byte(prefix)); k, raw = c.Next() {
		v, err := decodeJSON[T](bucket, k, raw)
		if err != nil {
			return nil, err
		}
		all = append(all, v)
	}
	return all, nil
}

// numbered is the key of a numbered row of a topic.
func numbered(topic string, n int) []byte {
	k := make([]byte, 0, len(topic)+5)
	k = append(k, topic...)
	k = append(k, 0)
	return binary.BigEndian.AppendUint32(k, uint32(n))
}

// splitNumbered is the inverse of numbered; topic aliases key.
func splitNumbered(key []byte) (topic []byte, n int, ok bool) {
	i := len(key) - 5
	if i < 1 || key[i] != 0 {
		return nil, 0, false
	}
	return key[:i], int(binary.BigEndian.Uint32(key[i+1:])), true
}

// rows calls f with every numbered row of a topic, ascending.
func rows(tx *bbolt.Tx, bucket []byte, topic string, f func(n int, key, value []byte) error) error {
	prefix := append([]byte(topic), 0)
	c := tx.Bucket(bucket).Cursor()
	for k, v := c.Seek(prefix); bytes.HasPrefix(k, prefix); k, v = c.Next() {
		if name, n, ok := splitNumbered(k); ok && len(name) == len(topic) {
			if err := f(n, k, v); err != nil {
				return err
			}
		}
	}
	return nil
}

// dropRows deletes every numbered row of a topic. Keys are collected first: a
// bbolt cursor does not survive deletes under it.
func (t *txn) dropRows(bucket []byte, topic string) error {
	var keys [][]byte
	err := rows(t.tx, bucket, topic, func(_ int, key, _ []byte) error {
		keys = append(keys, bytes.Clone(key))
		return nil
	})
	if err != nil {
		return err
	}
	for _, k := range keys {
		if err := t.remove(bucket, k); err != nil {
			return err
		}
	}
	return nil
}

// topic reads a record, or rejects with ErrTopicNotFound.
func (t *txn) topic(name string) (model.Topic, error) {
	rec, ok, err := getJSON[model.Topic](t.tx, bucketTopics, []byte(name))
	if err == nil && !ok {
		err = reject(model.ErrTopicNotFound)
	}
	return rec, err
}

// topicMatching is like topic, but if id is set, it rejects a different incarnation with
// ErrTopicChanged.
func (t *txn) topicMatching(name string, id model.Incarnation) (model.Topic, error) {
	rec, err := t.topic(name)
	if err == nil && id.Differs(rec.ID) {
		err = reject(model.ErrTopicChanged)
	}
	return rec, err
}

// topicOf reads exactly this incarnation of a topic, or rejects with ErrTopicNotFound or
// ErrTopicChanged.
func (t *txn) topicOf(name string, id model.Incarnation) (model.Topic, error) {
	rec, err := t.topic(name)
	if err == nil && rec.ID != id {
		err = reject(model.ErrTopicChanged)
	}
	return rec, err
}

func (t *txn) putTopic(rec model.Topic) error {
	rec.Role = "" // derived from the links, never stored
	t.touch(rec.Name, touchRecord)
	return t.put(bucketTopics, []byte(rec.Name), rec)
}

// placement is the stored value of one assignment row.
type placement struct {
	Owner  string            `json:"owner,omitempty"`
	Target string            `json:"target,omitempty"`
	Set    *model.ReplicaSet `json:"set,omitempty"` // nil = a single replica that never moved; otherwise Owner is its leader
}

func (t *txn) placement(topic string, p int) (placement, error) {
	a, _, err := getJSON[placement](t.tx, bucketAssignments, numbered(topic, p))
	return a, err
}

func (t *txn) putPlacement(topic string, p int, a placement) error {
	t.touch(topic, touchPlacement)
	return t.put(bucketAssignments, numbered(topic, p), a)
}

// checkID rejects a member id or username that cannot be used as a key.
func checkID(what, id string) error {
	if id == "" || len(id) > IDBytesMax {
		return rejectf(model.ErrInvalid, "%s of %d bytes, want 1 to %d", what, len(id), IDBytesMax)
	}
	return nil
}

// checkOwner rejects a member that may not hold partitions. The empty id (unassigned) is allowed.
func (t *txn) checkOwner(id string) error {
	if id == "" {
		return nil
	}
	if err := checkID("member id", id); err != nil {
		return err
	}
	if t.tx.Bucket(bucketRemoved).Get([]byte(id)) != nil {
		return rejectf(model.ErrMemberRemoved, "%q cannot own partitions", id)
	}
	return nil
}
