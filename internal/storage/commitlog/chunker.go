package commitlog

import "github.com/narad-mq/narad/internal/base/model"

// Chunker encodes records that already have offsets and commit times as the chunks of one partition,
// for a log to Take in order. It starts a new segment where a log would.
type Chunker struct {
	codec   Codec
	header  segmentHeader
	written int64 // bytes in the current segment
	next    int64
	raw     []byte // records of the open frame
	count   int32
	frames  []byte
}

// NewChunker returns a Chunker for a partition whose first offset is oldest.
func NewChunker(inc model.Incarnation, partition int, oldest int64, codec Codec) *Chunker {
	c := &Chunker{codec: codec, header: segmentHeader{incarnation: inc, partition: partition}, next: oldest}
	c.startSegment()
	return c
}

func (c *Chunker) startSegment() {
	l := Log{opt: Options{Incarnation: c.header.incarnation, Partition: c.header.partition}}
	c.header, c.written = l.newHeader(c.next), 0
}

// Add appends a record and reports whether it is time to call Chunk. Offsets must ascend; those
// that are skipped become a gap.
func (c *Chunker) Add(offset int64, r *Record) (full bool) {
	if offset != c.next || int64(len(c.raw))+recordLenSize+envelopeSize(r) > chunkerFrameBytes {
		c.closeFrame()
	}
	c.raw, c.count, c.next = appendRecord(c.raw, r), c.count+1, offset+1
	return len(c.frames) >= chunkerChunkBytes
}

// Sizes of what a Chunker builds. A reader decodes a whole frame to get one record, and a log
// syncs once per chunk.
const (
	chunkerFrameBytes = 128 << 10
	chunkerChunkBytes = 2 << 20
)

func (c *Chunker) closeFrame() {
	if c.count == 0 {
		return
	}
	start := len(c.frames)
	h := frameHeader{count: c.count, base: c.next - int64(c.count), uncompressed: int64(len(c.raw))}
	c.frames, h.codec = c.codec.encode(append(c.frames, make([]byte, frameHeaderSize)...), c.raw)
	h.compressed = int64(len(c.frames) - start - frameHeaderSize)
	putFrameHeader(c.frames[start:], c.header.identity(), h)
	c.raw, c.count = c.raw[:0], 0
}

// Chunk returns the records added since the last call. Its frames are valid until the next Add.
func (c *Chunker) Chunk() Chunk {
	c.closeFrame()
	chunk := Chunk{Header: c.header.encode(), Frames: c.frames, Next: c.next}
	c.written += int64(len(c.frames))
	c.frames = c.frames[:0]
	if c.written >= SegmentBytesDefault {
		c.startSegment()
	}
	return chunk
}
