package backup

import (
	"bufio"
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"hash"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/catalog"
	"github.com/narad-mq/narad/internal/storage/disk"
)

const (
	magic         = "NARADBK1"
	entryHeadSize = 1 + 4
	bufferBytes   = 64 << 10

	entryBytesMax    = 32 << 20  // of one body
	metadataBytesMax = 512 << 20 // of all JSON entries, which a reader keeps in memory
)

// The kinds of entries; see the package comment.
const (
	kindHead      = 'H'
	kindAccepted  = 'A'
	kindUser      = 'U'
	kindManifest  = 'M'
	kindTopic     = 'T'
	kindPartition = 'P'
	kindFrames    = 'F'
	kindDeleted   = 'D'
	kindEnd       = 'E'
	kindFailed    = 'X'
)

// Head is the first entry of an archive.
type Head struct {
	Cluster    model.ID          `json:"cluster"`
	Began      time.Time         `json:"began"`
	EntryTypes catalog.EntryType `json:"entry_types"`       // the newest of the cluster's data format
	Without    []string          `json:"without,omitempty"` // members whose WAL is left out
}

// manifest is the entry that precedes the topics.
type manifest struct {
	Offsets        int64    `json:"offsets"` // of all partitions
	RemoteChildren []string `json:"remote_children,omitempty"`
	Deleted        []string `json:"deleted,omitempty"` // topics deleted since the backup began
}

// writer writes entries.
type writer struct {
	to  *bufio.Writer // keeps returning its first error
	sum hash.Hash
}

func newWriter(to io.Writer) *writer {
	w := &writer{to: bufio.NewWriterSize(to, bufferBytes), sum: sha256.New()}
	w.write([]byte(magic))
	return w
}

func (w *writer) write(b []byte) {
	w.sum.Write(b)
	_, _ = w.to.Write(b)
}

func (w *writer) put(kind byte, body []byte) error {
	if len(body) > entryBytesMax {
		return fmt.Errorf("entry %q of %d bytes, at most %d", kind, len(body), entryBytesMax)
	}
	w.write(binary.BigEndian.AppendUint32([]byte{kind}, uint32(len(body))))
	w.write(body)
	_, err := w.to.Write(w.sum.Sum(nil))
	return err
}

func (w *writer) putJSON(kind byte, v any) error {
	b, err := json.Marshal(v)
	if err != nil {
		return err
	}
	return w.put(kind, b)
}

// scanner reads entries.
type scanner struct {
	from     *bufio.Reader
	sum      hash.Hash
	at       int64 // bytes read
	metadata int   // bytes kept in memory

	kind byte
	body []byte // valid until the next entry
}

func newScanner(from io.Reader) (*scanner, error) {
	s := &scanner{from: bufio.NewReaderSize(from, bufferBytes), sum: sha256.New()}
	var b [len(magic)]byte
	if err := s.fill(b[:]); err != nil {
		return nil, err
	}
	s.sum.Write([]byte(magic))
	// Every checksum covers the magic, so the first entry tells a damaged version from a later one.
	if found := disk.LaterVersion(b[:], magic, func([]byte) bool { return s.next(kindHead) == nil }); found != 0 {
		return nil, &model.FormatError{Kind: "backup version", Found: found, Reads: int(magic[len(magic)-1] - '0')}
	}
	if string(b[:]) != magic {
		return nil, s.corrupt(fmt.Errorf("it begins with %q, want %q", b, magic))
	}
	return s, nil
}

// corrupt reports a problem as ErrCorrupt with its position. It returns nil and format errors unchanged.
func (s *scanner) corrupt(problem error) error {
	if problem == nil {
		return nil
	}
	if other, ok := errors.AsType[*model.FormatError](problem); ok {
		return other
	}
	return fmt.Errorf("%w archive at byte %d: %w", model.ErrCorrupt, s.at, problem)
}

func (s *scanner) fill(b []byte) error {
	n, err := io.ReadFull(s.from, b)
	s.at += int64(n)
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return s.corrupt(errors.New("the archive is cut short"))
	}
	return err
}

// next reads an entry, which must be of one of the given kinds.
func (s *scanner) next(kinds ...byte) error {
	var head [entryHeadSize]byte
	if err := s.fill(head[:]); err != nil {
		return err
	}
	n := binary.BigEndian.Uint32(head[1:])
	if n > entryBytesMax {
		return s.corrupt(fmt.Errorf("entry of %d bytes, at most %d", n, entryBytesMax))
	}
	b := slices.Grow(s.body[:0], int(n)+sha256.Size)[:n+sha256.Size]
	if err := s.fill(b); err != nil {
		return err
	}
	s.kind, s.body = head[0], b[:n]
	s.sum.Write(head[:])
	s.sum.Write(s.body)
	switch {
	case !bytes.Equal(s.sum.Sum(nil), b[n:]):
		return s.corrupt(errors.New("checksum mismatch"))
	case s.kind == kindFailed:
		return fmt.Errorf("the backup failed: %.1000q", s.body)
	case !slices.Contains(kinds, s.kind):
		return s.corrupt(fmt.Errorf("entry of kind %q, want one of %q", s.kind, kinds))
	}
	return nil
}

// keep counts bytes of metadata that stay in memory.
func (s *scanner) keep(n int) error {
	if s.metadata += n; s.metadata > metadataBytesMax {
		return s.corrupt(fmt.Errorf("more than %d bytes of metadata", metadataBytesMax))
	}
	return nil
}

// decode reads the entry as JSON. An unknown field is an error, because a restore would lose it.
func (s *scanner) decode(v any) error {
	if err := s.keep(len(s.body)); err != nil {
		return err
	}
	d := json.NewDecoder(bytes.NewReader(s.body))
	d.DisallowUnknownFields()
	err := d.Decode(v)
	if err != nil && strings.HasPrefix(err.Error(), "json: unknown field") { // encoding/json has no error type for it
		return fmt.Errorf("%w: a newer release wrote the archive (%w): use that release or a later one", model.ErrFormatVersion, err)
	}
	return s.corrupt(err)
}

// end returns an error if any data follows.
func (s *scanner) end() error {
	_, err := s.from.ReadByte()
	switch {
	case err == nil:
		return s.corrupt(errors.New("data follows the end of the archive"))
	case errors.Is(err, io.EOF):
		return nil
	}
	return err
}
