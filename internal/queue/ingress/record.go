package ingress

import (
	"fmt"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/noderpc"
)

// bodyFormat is the first byte of a record body.
const bodyFormat = 3

// recordOverhead is what a record in memory costs besides key and payload, in bytes.
const recordOverhead = 160

// record is one accepted message from the moment it is staged until it is done.
// The accepting goroutine builds it, the WAL encodes it once, and after
// OnDurable it belongs to the dispatcher alone.
type record struct {
	model.Record
	topic     string // the topic record's own string, never a request buffer
	partition int32
	urgent    bool // a producer waits for its commit; not known of one that was read from the WAL
	tried     bool // a commit of it failed, but may have stored it
	reread    bool // read back from the WAL for its partition, so it counts against rereadBytes
}

// Size returns the exact number of bytes AppendTo appends.
func (r *record) Size() int {
	return 1 + 4 + len(r.topic) + 4 + len(r.Incarnation) + 4 + len(r.Key) + 4 + 8 + 8 + 8 + 1 + 4 + len(r.Payload)
}

// AppendTo appends the record body.
func (r *record) AppendTo(dst []byte) []byte {
	e := noderpc.Encoder(append(dst, bodyFormat))
	e.AppendStr(r.topic)
	e.AppendStr(string(r.Incarnation))
	e.AppendBytes(r.Key)
	e.AppendI32(r.partition)
	e.AppendI64(r.AcceptedAt)
	e.AppendU64(r.Source.Origin)
	e.AppendU64(r.Source.Seq)
	e.AppendBool(r.tried)
	e.AppendBytes(r.Payload)
	return e
}

// memory is what holding the record costs, in bytes.
func (r *record) memory() int64 {
	return int64(r.Content.Size()) + recordOverhead
}

// release drops the message's bytes, so that a record of a batch whose siblings
// are still held does not keep its payload alive.
func (r *record) release() { r.Content = model.Content{} }

// fields is a record body taken apart; every slice aliases the body.
type fields struct {
	topic, incarnation, key, payload []byte
	partition                        int32
	acceptedAt                       int64
	source                           model.Source
	tried                            uint8
}

// CheckFormat returns a *model.FormatError for a record body of another version, else nil. The caller
// has verified the body's checksum. No release writes version 0.
func CheckFormat(body []byte) error {
	if len(body) == 0 || body[0] == 0 || body[0] == bodyFormat {
		return nil
	}
	return &model.FormatError{Kind: "WAL record version", Found: int(body[0]), Reads: bodyFormat}
}

// decodeFields parses a record body strictly: every byte is accounted for, and
// every failure is a *model.FormatError or model.ErrCorrupt.
func decodeFields(body []byte) (fields, error) {
	if err := CheckFormat(body); err != nil {
		return fields{}, err
	}
	d := noderpc.NewDecoder(body)
	format := d.U8()
	f := fields{topic: d.Bytes(), incarnation: d.Bytes(), key: d.Bytes(), partition: d.I32(), acceptedAt: d.I64()}
	f.source, f.tried, f.payload = model.Source{Origin: d.U64(), Seq: d.U64()}, d.U8(), d.Bytes()
	_, err := model.ParseIncarnation(string(f.incarnation))
	switch {
	case d.Done() != nil:
		err = d.Done()
	case format != bodyFormat:
		err = fmt.Errorf("format %d, want %d", format, bodyFormat)
	case f.tried > 1:
		err = fmt.Errorf("tried %d, want 0 or 1", f.tried)
	case f.partition < 0:
		err = fmt.Errorf("partition %d", f.partition)
	case len(f.topic) == 0 || len(f.topic) > model.TopicNameStoredMax:
		err = fmt.Errorf("topic name of %d bytes, want 1 to %d", len(f.topic), model.TopicNameStoredMax)
	}
	if err != nil {
		return fields{}, fmt.Errorf("%w: ingress record: %w", model.ErrCorrupt, err)
	}
	return f, nil
}

// record copies the fields into a record of its own. topic and incarnation are
// passed in so that the caller can share strings it already has.
func (f *fields) record(topic string, id model.Incarnation) *record {
	buf := make([]byte, 0, len(f.key)+len(f.payload))
	buf = append(append(buf, f.key...), f.payload...)
	r := &record{topic: topic, partition: f.partition, tried: f.tried != 0}
	r.AcceptedAt, r.Incarnation, r.Source = f.acceptedAt, id, f.source
	if k := len(f.key); k > 0 {
		r.Key = buf[:k:k]
	}
	r.Payload = buf[len(f.key):]
	return r
}
