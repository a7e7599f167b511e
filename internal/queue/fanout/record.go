package fanout

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"strconv"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/storage/disk"
)

// recordSize is the fixed size of a cursor file. It fits in one sector, so an overwrite in place leaves either the old
// record or the new one.
const recordSize = 256

// A record starts with a fixed prefix. The checksum covers everything after it.
const (
	crcPrefix  = `{"crc":"`
	crcDigits  = 8
	crcCovered = len(crcPrefix) + crcDigits + 1 // past the closing quote
)

// record is a cursor's durable position: the epoch of its attachment, the first parent offset that is not known to be
// in the child, and the later offsets that are.
type record struct {
	epoch  string
	next   int64
	copied copied
}

// appendRecord appends the 256 bytes of a record, or more when it is too long to pad; such
// a record is never overwritten in place.
func appendRecord(dst []byte, r record) []byte {
	begin := len(dst)
	dst = append(dst, crcPrefix+"00000000"+`","epoch":`...)
	dst = strconv.AppendQuote(dst, r.epoch)
	dst = append(dst, `,"next_offset":`...)
	dst = strconv.AppendInt(dst, r.next, 10)
	if r.copied != "" {
		dst = append(dst, `,"copied":"`...)
		dst = base64.StdEncoding.AppendEncode(dst, []byte(r.copied))
		dst = append(dst, '"')
	}
	dst = append(dst, '}')
	for len(dst)-begin < recordSize-1 {
		dst = append(dst, ' ')
	}
	dst = append(dst, '\n')
	sum := disk.CRC32C(0, dst[begin+crcCovered:])
	copy(dst[begin+len(crcPrefix):], fmt.Appendf(nil, "%08x", sum))
	return dst
}

// decodeRecord reads what appendRecord wrote, and the variable-length form of older
// releases, which has no checksum (fixed is false for it, and for a record too long to
// pad). A later version is a *model.FormatError; every other failure matches model.ErrCorrupt.
func decodeRecord(b []byte) (r record, fixed bool, err error) {
	if r, fixed, err = decodeKnownRecord(b); err != nil { // it accepts no unknown field, so no later version
		err = cmp.Or(recordFormatError(b), err)
	}
	return r, fixed, err
}

func decodeKnownRecord(b []byte) (r record, fixed bool, err error) {
	if len(b) > cursorFileMax {
		return record{}, false, corrupt("%d bytes, at most %d", len(b), cursorFileMax)
	}
	var f struct {
		CRC    *string `json:"crc"`
		Epoch  string  `json:"epoch"`
		Next   *int64  `json:"next_offset"`
		Copied []byte  `json:"copied"` // base64
	}
	dec := json.NewDecoder(bytes.NewReader(b))
	dec.DisallowUnknownFields() // so that a damaged "crc" key is not mistaken for the older form
	if err := dec.Decode(&f); err != nil {
		return record{}, false, fmt.Errorf("%w: %w", model.ErrCorrupt, err)
	}
	if rest := bytes.TrimSpace(b[dec.InputOffset():]); len(rest) > 0 {
		return record{}, false, corrupt("%d bytes behind the record", len(rest))
	}
	if f.CRC != nil {
		if !bytes.HasPrefix(b, []byte(crcPrefix)) || len(b) < crcCovered || len(*f.CRC) != crcDigits {
			return record{}, false, corrupt("the checksum is not where it belongs")
		}
		if want := fmt.Sprintf("%08x", disk.CRC32C(0, b[crcCovered:])); *f.CRC != want {
			return record{}, false, corrupt("checksum %s, computed %s", *f.CRC, want)
		}
	}
	switch {
	case f.Epoch == "":
		return record{}, false, corrupt("no epoch")
	case f.Next == nil:
		return record{}, false, corrupt("no next_offset")
	case *f.Next < 0 || *f.Next == math.MaxInt64:
		return record{}, false, corrupt("next_offset %d", *f.Next)
	case !copied(f.Copied).valid():
		return record{}, false, corrupt("copied: %d bytes", len(f.Copied))
	}
	return record{f.Epoch, *f.Next, copied(f.Copied)}, f.CRC != nil && len(b) == recordSize, nil
}

func corrupt(format string, args ...any) error {
	return fmt.Errorf("%w: %w", model.ErrCorrupt, fmt.Errorf(format, args...))
}

func isCorrupt(err error) bool { return errors.Is(err, model.ErrCorrupt) }
