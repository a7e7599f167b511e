package noderpc

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"

	"github.com/narad-mq/narad/internal/base/model"
)

// Errors of the codec.
var (
	// ErrTruncated means that a field extends past the end of the data.
	ErrTruncated = errors.New("truncated data")
	// ErrTrailing means that bytes follow the last known field, so the sender runs a newer release.
	// The request gets a 400 with this text, before its fields are validated (NET-3).
	ErrTrailing = errors.New("trailing data")
	// ErrPartition means that a partition number does not fit its field.
	ErrPartition = errors.New("partition number out of range")
)

// Encoder holds the encoded fields of an operation, big-endian and in order. The zero value is
// ready to use. To reuse a buffer, convert it: Encoder(buf[:0]).
type Encoder []byte

// AppendU8 appends one byte.
func (e *Encoder) AppendU8(v uint8) { *e = append(*e, v) }

// AppendBool appends 1 for true and 0 for false.
func (e *Encoder) AppendBool(v bool) {
	if v {
		e.AppendU8(1)
		return
	}
	e.AppendU8(0)
}

// AppendU16 appends two bytes.
func (e *Encoder) AppendU16(v uint16) { *e = binary.BigEndian.AppendUint16(*e, v) }

// AppendU32 appends four bytes; it is also the count before a list's items.
func (e *Encoder) AppendU32(v uint32) { *e = binary.BigEndian.AppendUint32(*e, v) }

// AppendU64 appends eight bytes.
func (e *Encoder) AppendU64(v uint64) { *e = binary.BigEndian.AppendUint64(*e, v) }

// AppendI32 appends four bytes.
func (e *Encoder) AppendI32(v int32) { e.AppendU32(uint32(v)) }

// AppendI64 appends eight bytes.
func (e *Encoder) AppendI64(v int64) { e.AppendU64(uint64(v)) }

// AppendID appends the 16 bytes of an id.
func (e *Encoder) AppendID(id model.ID) { *e = append(*e, id[:]...) }

// AppendPartition appends an i32 partition number, where -1 means any. If p is out of range, it
// appends nothing and returns ErrPartition.
func (e *Encoder) AppendPartition(p int) error {
	if p < -1 || p > math.MaxInt32 {
		return fmt.Errorf("%w: %d", ErrPartition, p)
	}
	e.AppendI32(int32(p))
	return nil
}

// AppendStr appends a four-byte length and the string. A message that is too large for a frame is
// rejected when it is sent.
func (e *Encoder) AppendStr(s string) {
	e.AppendU32(uint32(len(s)))
	*e = append(*e, s...)
}

// AppendBytes appends a length of four bytes and b.
func (e *Encoder) AppendBytes(b []byte) {
	e.AppendU32(uint32(len(b)))
	*e = append(*e, b...)
}

// AppendOptBytes appends 0 for nil, or 1 and b, so that empty and nil remain distinct.
func (e *Encoder) AppendOptBytes(b []byte) {
	e.AppendBool(b != nil)
	if b != nil {
		e.AppendBytes(b)
	}
}

// Decoder reads what an Encoder wrote. Errors are sticky: after the first one, every read returns a
// zero value, so a caller can read a whole message and check Err or Done once. A Decoder checks
// every length and count against the remaining bytes before it allocates.
type Decoder struct {
	left []byte
	err  error
}

// NewDecoder reads b, which it does not copy.
func NewDecoder(b []byte) *Decoder { return &Decoder{left: b} }

func (d *Decoder) take(n int) []byte {
	if d.err != nil {
		return nil
	}
	if n > len(d.left) {
		d.err = fmt.Errorf("%w: a field of %d bytes, %d left", ErrTruncated, n, len(d.left))
		return nil
	}
	b := d.left[:n:n]
	d.left = d.left[n:]
	return b
}

// Raw reads n bytes, or returns nil if fewer remain. The result aliases the input.
func (d *Decoder) Raw(n int) []byte { return d.take(n) }

// U8 reads one byte.
func (d *Decoder) U8() uint8 {
	b := d.take(1)
	if b == nil {
		return 0
	}
	return b[0]
}

// Bool reads one byte; everything but 0 is true.
func (d *Decoder) Bool() bool { return d.U8() != 0 }

// U16 reads two bytes.
func (d *Decoder) U16() uint16 {
	b := d.take(2)
	if b == nil {
		return 0
	}
	return binary.BigEndian.Uint16(b)
}

// U32 reads four bytes. For the count of a list use Count.
func (d *Decoder) U32() uint32 {
	b := d.take(4)
	if b == nil {
		return 0
	}
	return binary.BigEndian.Uint32(b)
}

// U64 reads eight bytes.
func (d *Decoder) U64() uint64 {
	b := d.take(8)
	if b == nil {
		return 0
	}
	return binary.BigEndian.Uint64(b)
}

// ID reads the 16 bytes of an id.
func (d *Decoder) ID() (id model.ID) {
	copy(id[:], d.take(len(id)))
	return id
}

// I32 reads four bytes.
func (d *Decoder) I32() int32 { return int32(d.U32()) }

// I64 reads eight bytes.
func (d *Decoder) I64() int64 { return int64(d.U64()) }

// Count reads the length of a list whose items take at least min bytes each (one, if min is lower).
// It fails if the remaining bytes cannot hold that many items, so the caller can safely allocate
// for the result.
func (d *Decoder) Count(min int) int {
	n := uint64(d.U32())
	if d.err == nil && n*uint64(max(min, 1)) > uint64(len(d.left)) {
		d.err = fmt.Errorf("%w: a list of %d items of at least %d bytes, %d left", ErrTruncated, n, max(min, 1), len(d.left))
	}
	if d.err != nil {
		return 0
	}
	return int(n)
}

// Bytes reads a length and that many bytes. The result aliases the input; copy it to keep it
// longer.
func (d *Decoder) Bytes() []byte { return d.take(d.Count(1)) }

// Str reads a length and a string of that many bytes.
func (d *Decoder) Str() string { return string(d.Bytes()) }

// OptBytes reads what AppendOptBytes wrote. It returns nil for an absent value and a non-nil slice
// for an empty one. The result aliases the input.
func (d *Decoder) OptBytes() []byte {
	if !d.Bool() {
		return nil
	}
	return d.Bytes()
}

// More reports whether optional trailing fields follow.
func (d *Decoder) More() bool { return d.err == nil && len(d.left) > 0 }

// Err returns the first error, if any. Use it for responses, where trailing bytes are ignored.
func (d *Decoder) Err() error { return d.err }

// Done returns the first error, or ErrTrailing if bytes remain. Call it after the last field of a
// request.
func (d *Decoder) Done() error {
	if d.err == nil && len(d.left) > 0 {
		return fmt.Errorf("%w: %d bytes after the last field", ErrTrailing, len(d.left))
	}
	return d.err
}
