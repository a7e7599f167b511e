package ingress

import (
	"errors"
	"fmt"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/noderpc"
	"github.com/narad-mq/narad/internal/storage/wal"
)

// The versions of a record body, which are its first byte.
const (
	bodyPlain      = 3
	bodyAttributed = 4 // adds attributes; data format 3
)

// recordOverhead is what a record in memory costs besides its content, in bytes.
const recordOverhead = 184

// record is one accepted message from the moment it is staged until it is done.
// The accepting goroutine builds it, the WAL encodes it once, and after
// OnDurable it belongs to the dispatcher alone.
type record struct {
	model.Record
	topic     string // the topic record's own string, never a request buffer
	partition int32
	demand    demand
	urgent    bool // a producer waits for its commit; not known of one that was read from the WAL
	asFirst   bool // see Message.AsFirst; such a record never enters the WAL
	tried     bool // a commit of it failed, but may have stored it
	reread    bool // read back from the WAL for its partition, so it counts against rereadBytes
}

// Size returns the exact number of bytes AppendTo appends.
func (r *record) Size() int {
	n := 1 + 4 + len(r.topic) + 4 + len(r.Incarnation) + 4 + 4 + 8 + 8 + 8 + 1 + 4 + r.Content.Size()
	if len(r.Attrs) > 0 {
		n += 4
	}
	return n
}

// AppendTo appends the record body.
func (r *record) AppendTo(dst []byte) []byte {
	e := noderpc.Encoder(append(dst, bodyPlain))
	e.AppendStr(r.topic)
	e.AppendStr(string(r.Incarnation))
	e.AppendBytes(r.Key)
	e.AppendI32(r.partition)
	e.AppendI64(r.AcceptedAt)
	e.AppendU64(r.DedupID.Origin)
	e.AppendU64(r.DedupID.Seq)
	e.AppendBool(r.tried)
	e.AppendBytes(r.Payload)
	if len(r.Attrs) > 0 {
		e[len(dst)] = bodyAttributed
		e.AppendBytes(r.Attrs)
	}
	return e
}

// memory is what holding the record costs, in bytes.
func (r *record) memory() int64 {
	return int64(r.Content.Size()) + recordOverhead
}

// release drops the message's bytes, so that a record of a batch whose siblings
// are still held does not keep its payload alive.
func (r *record) release() { r.Content = model.Content{} }

// fields is a decoded record body; every slice aliases the body.
type fields struct {
	model.Record       // without the incarnation
	topic, incarnation []byte
	partition          int32
	tried              uint8
}

// CheckFormat returns a *model.FormatError for a record body of another release, else nil. The caller
// has verified the body's checksum.
func CheckFormat(body []byte) error {
	if _, err := decodeFields(body); errors.Is(err, model.ErrFormatVersion) {
		return err
	}
	return nil
}

// decodeFields parses a record body strictly: every byte is accounted for, and
// every failure is a *model.FormatError or model.ErrCorrupt.
func decodeFields(body []byte) (fields, error) {
	d := noderpc.NewDecoder(body)
	version := d.U8()
	if version != 0 && version != bodyPlain && version != bodyAttributed {
		return fields{}, &model.FormatError{Kind: "WAL record version", Found: int(version), Reads: bodyAttributed}
	}
	f := fields{topic: d.Bytes(), incarnation: d.Bytes()}
	f.Key, f.partition, f.AcceptedAt = d.Bytes(), d.I32(), d.I64()
	f.DedupID, f.tried, f.Payload = model.DedupID{Origin: d.U64(), Seq: d.U64()}, d.U8(), d.Bytes()
	if version == bodyAttributed {
		var err error
		if f.Attrs, err = model.ParseAttributes(d.Bytes()); err != nil {
			return fields{}, err
		}
	}
	_, err := model.ParseIncarnation(string(f.incarnation))
	switch {
	case d.Done() != nil:
		err = d.Done()
	case version == 0 || version == bodyAttributed && f.Attrs == nil: // no release writes these
		err = fmt.Errorf("version %d without attributes, want %d", version, bodyPlain)
	case f.tried > 1:
		err = fmt.Errorf("tried %d, want 0 or 1", f.tried)
	case f.partition < 0:
		err = fmt.Errorf("partition %d", f.partition)
	case len(f.topic) == 0 || len(f.topic) > model.TopicNameStoredMax:
		err = fmt.Errorf("topic name of %d bytes, want 1 to %d", len(f.topic), model.TopicNameStoredMax)
	case len(f.Key) == 0:
		f.Key = nil
	}
	if err != nil {
		return fields{}, fmt.Errorf("%w: ingress record: %w", model.ErrCorrupt, err)
	}
	return f, nil
}

// record copies the fields into a record of its own. topic and incarnation are
// passed in so that the caller can share strings it already has.
func (f *fields) record(topic string, id model.Incarnation) *record {
	r := &record{Record: f.Record, topic: topic, partition: f.partition, tried: f.tried != 0}
	r.Content, r.Incarnation = f.Clone(), id
	return r
}

// ParseRecord turns a record body from another node's WAL into an entry for this node's WAL. It does not
// retain body.
func ParseRecord(body []byte) (wal.Entry, error) {
	if len(body) > wal.BodyMax {
		return nil, fmt.Errorf("ingress record of %d bytes, at most %d", len(body), wal.BodyMax)
	}
	f, err := decodeFields(body)
	if err != nil {
		return nil, err
	}
	return f.record(string(f.topic), model.Incarnation(f.incarnation)), nil
}

// EncodeRecord returns the WAL body of a message accepted for a partition. It is the inverse of
// ParseRecord.
func EncodeRecord(topic string, partition int32, r model.Record) []byte {
	rec := record{Record: r, topic: topic, partition: partition}
	return rec.AppendTo(make([]byte, 0, rec.Size()))
}
