package peer

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/klauspost/compress/s2"

	"github.com/narad-mq/narad/internal/base/model"
)

// Frames are sent compressed if that saves at least a quarter of their size, because sending a byte
// costs both nodes more than S2 does.
const compressMin = 4 << 10 // bytes; below this, the cost is per packet

// compress compresses the frames of a step if that is worthwhile, appending the result to buf. It
// returns buf.
func (s *AppendRequest) compress(buf []byte) []byte {
	if len(s.Chunk.Frames) < compressMin {
		return buf
	}
	buf = slices.Grow(buf, s2.MaxEncodedLen(len(s.Chunk.Frames)))
	packed := s2.Encode(buf[len(buf):cap(buf)], s.Chunk.Frames)
	if len(packed) > len(s.Chunk.Frames)/4*3 {
		return buf
	}
	s.Chunk.Frames, s.Packed = packed, true
	return buf[:len(buf)+len(packed)]
}

// decompress reverses compress. It always copies the frames, because the request buffer is reused.
func (s *AppendRequest) decompress() error {
	if !s.Packed {
		s.Chunk.Frames = bytes.Clone(s.Chunk.Frames)
		return nil
	}
	if n, err := s2.DecodedLen(s.Chunk.Frames); err != nil || n > AppendBytesMax {
		return fmt.Errorf("%w: compressed frames of %d bytes, at most %d: %w", model.ErrInvalid, n, AppendBytesMax, err)
	}
	frames, err := s2.Decode(nil, s.Chunk.Frames)
	if err != nil {
		return fmt.Errorf("%w: compressed frames: %w", model.ErrInvalid, err)
	}
	s.Chunk.Frames, s.Packed = frames, false
	return nil
}
