package commitlog

import (
	"bytes"
	"encoding/binary"
	"errors"
	"os"
	"path"
	"slices"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/storage/disk"
)

// checkedTailBytes is how much of the end of a log CheckFormat decodes. Whatever a newer release
// wrote before a rollback is at the end.
const checkedTailBytes = 2 * framePayloadMax

// segmentFormatError returns a *model.FormatError if b, the start of the segment at offset base,
// has another version. It returns nil for this version and for damage.
func segmentFormatError(b []byte, base int64) error {
	if isFormat1Frame(b, base) {
		return model.Format1Error("")
	}
	found := disk.LaterVersion(b, segmentMagic+string(segmentVersion), func(known []byte) bool {
		_, version := parseSegmentHeader(known)
		return version != 0
	})
	if _, version := parseSegmentHeader(b); version != 0 && version != segmentVersion {
		found = int(version - '0')
	} else if found == 0 {
		return nil
	}
	return &model.FormatError{Kind: "segment version", Found: found, Reads: segmentVersion - '0'}
}

// isFormat1Frame recognises a segment of data format 1. It has no header, and begins with a frame:
// magic, codec (1 byte), record count (4) and the segment's base offset (8). The checksum is not
// needed, so that a damaged first frame does not make the whole file look like a torn tail.
func isFormat1Frame(b []byte, base int64) bool {
	return len(b) >= 15 && b[0] == frameMagic0 && b[1] == frameMagic1 && b[2] <= codecZstd &&
		binary.BigEndian.Uint32(b[3:]) > 0 && binary.BigEndian.Uint64(b[7:]) == uint64(base)
}

// formatError returns a *model.FormatError for a frame with an unknown codec, else nil.
func (h frameHeader) formatError() error {
	if h.codec <= codecZstd {
		return nil
	}
	return &model.FormatError{Kind: "frame codec", Found: int(h.codec), Reads: codecZstd}
}

// formatError returns a *model.FormatError for a record with an unknown envelope or attribute, else nil.
func (s *Stored) formatError() error {
	if !s.unknown {
		return nil
	}
	if _, err := model.ParseAttributes(s.Attrs); err != nil {
		return err
	}
	return &model.FormatError{Kind: "record version", Found: int(s.version), Reads: envelopeAttributed}
}

// inSegment names the segment of offset in a format error. It returns nil for other errors.
func (l *Log) inSegment(err error, offset int64) error {
	if !errors.Is(err, model.ErrFormatVersion) {
		return nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if s := l.view.find(offset); s != nil {
		return model.InFile(err, l.segmentPath(s.base))
	}
	return model.InFile(err, l.opt.Dir)
}

// CheckFormat returns a *model.FormatError if a frame or a record of the chunk has another version.
// It ignores damage.
func (c Chunk) CheckFormat(codec Codec) error {
	segment, _ := parseSegmentHeader(c.Header[:])
	return checkFrameFormats(c.Frames, segment.identity(), codec)
}

// CheckChunk is Chunk.CheckFormat for a chunk of this log. The error names the segment.
func (l *Log) CheckChunk(c Chunk) error { return l.inSegment(c.CheckFormat(l.opt.Codec), c.First()) }

// checkFrameFormats decodes the intact frames in b, which may begin in the middle of a frame.
func checkFrameFormats(b []byte, id identity, codec Codec) error {
	var payload []byte
	var recs []Stored
	for {
		at := bytes.Index(b, []byte{frameMagic0, frameMagic1})
		if at < 0 {
			return nil
		}
		b = b[at:]
		h, ok := parseFrameHeader(b, id)
		if !ok || h.size() > int64(len(b)) {
			b = b[1:]
			continue
		}
		stored := b[frameHeaderSize:h.size()]
		if b = b[h.size():]; disk.CRC32C(0, stored) != h.sum {
			continue
		}
		if err := h.formatError(); err != nil {
			return err
		}
		if h.codec != codecNone {
			payload, _ = codec.decode(slices.Grow(payload[:0], int(h.uncompressed)), h, stored) // empty if damaged
			stored = payload
		}
		recs, _ = decodePayload(recs[:0], h, stored) // readers report damage
		for i := range recs {
			if err := recs[i].formatError(); err != nil {
				return err
			}
		}
	}
}

// CheckFormat returns a *model.FormatError if the closed log in dir has another version: in its high
// watermark file, a segment header, or its newest records. It writes nothing, and ignores damage
// and files that it cannot read.
func CheckFormat(fsys disk.FS, dir string, codec Codec) error {
	if _, err := readHWM(fsys, dir); errors.Is(err, model.ErrFormatVersion) {
		return err
	}
	if err := CheckSegments(fsys, dir); err != nil {
		return err
	}
	segs, _ := listSegments(fsys, dir)
	for _, s := range slices.Backward(segs) {
		if s.size == 0 {
			continue
		}
		name := path.Join(dir, segmentName(s.base))
		h, version := parseSegmentHeader(readPart(fsys, name, 0, segmentHeaderSize))
		if version == 0 {
			return nil
		}
		from := max(0, s.size-checkedTailBytes)
		return model.InFile(checkFrameFormats(readPart(fsys, name, from, s.size-from), h.identity(), codec), name)
	}
	return nil
}

// CheckTopicFormat returns a *model.FormatError if a segment in any partition directory of a topic
// has another version. It reads only segment headers.
func CheckTopicFormat(fsys disk.FS, topicDir string) error {
	infos, _ := fsys.List(topicDir) // the caller's own access reports a failing disk
	for _, i := range infos {
		if !i.IsDir {
			continue
		}
		if err := CheckSegments(fsys, path.Join(topicDir, i.Name)); err != nil {
			return err
		}
	}
	return nil
}

// CheckSegments is CheckTopicFormat for one partition directory.
func CheckSegments(fsys disk.FS, dir string) error {
	segs, _ := listSegments(fsys, dir)
	for _, s := range segs {
		name := path.Join(dir, segmentName(s.base))
		if err := segmentFormatError(readPart(fsys, name, 0, segmentHeaderSize), s.base); err != nil {
			return model.InFile(err, name)
		}
	}
	return nil
}

// readPart returns as many of the n bytes at pos as can be read.
func readPart(fsys disk.FS, name string, pos, n int64) []byte {
	f, err := fsys.Open(name, os.O_RDONLY)
	if err != nil {
		return nil
	}
	defer f.Close()
	b := make([]byte, n)
	got, _ := f.ReadAt(b, pos)
	return b[:got]
}
