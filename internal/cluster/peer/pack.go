package peer

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/klauspost/compress/s2"

	"github.com/narad-mq/narad/internal/base/model"
)

// Frames travel compressed where that spares a fourth of them at least: sending a byte costs both nodes more
// than S2 does.
const packMin = 4 << 10 // bytes; fewer are a matter of packets

// pack compresses the frames of a step, if that is worth it. They are then appended to buf, which it returns.
func (s *CopyStep) pack(buf []byte) []byte {
	if len(s.Chunk.Frames) < packMin {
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

// unpack undoes it, and gives the step frames of its own: the request's memory is used again.
func (s *CopyStep) unpack() error {
	if !s.Packed {
		s.Chunk.Frames = bytes.Clone(s.Chunk.Frames)
		return nil
	}
	if n, err := s2.DecodedLen(s.Chunk.Frames); err != nil || n > CopyBytesMax {
		return fmt.Errorf("%w: compressed frames of %d bytes, at most %d: %w", model.ErrInvalid, n, CopyBytesMax, err)
	}
	frames, err := s2.Decode(nil, s.Chunk.Frames)
	if err != nil {
		return fmt.Errorf("%w: compressed frames: %w", model.ErrInvalid, err)
	}
	s.Chunk.Frames, s.Packed = frames, false
	return nil
}
