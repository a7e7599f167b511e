package peer

import (
	"context"
	"fmt"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/noderpc"
	"github.com/narad-mq/narad/internal/storage/commitlog"
)

// BackupBytesMax limits the records or frames in one backup response. The first one is always sent.
const BackupBytesMax = 2 << 20

// BackupCallMax is how long a backup waits for one response from a BackupSource.
const BackupCallMax = replayBudget

// BackupSource is what a backup reads from one node. The node keeps no state between calls.
type BackupSource interface {
	// Backlog reads the records that the node has accepted and not yet committed, starting at a WAL
	// sequence number. Zero starts at the checkpoint.
	Backlog(ctx context.Context, from uint64) (Backlog, error)
	// Extent describes a partition that the node leads.
	Extent(ctx context.Context, r LogRange) (Extent, error)
	// Frames reads the first part of a range. The range ends at the End of an earlier Extent.
	Frames(ctx context.Context, r LogRange) (Frames, error)
}

// Backlog is a page of a node's WAL.
type Backlog struct {
	Records [][]byte
	Next    uint64   // where the next page begins
	End     uint64   // the current end of the WAL
	Anew    bool     // the page starts at the checkpoint; earlier records may have been appended again, up to End
	Index   uint64   // the node's metadata index
	Volume  model.ID // the WAL's data directory; a different directory reuses sequence numbers
}

// LogRange names a partition of one topic incarnation. For Frames, it also gives the offset range
// [From, Until).
type LogRange struct {
	Topic       string
	Incarnation model.Incarnation
	Partition   int
	From, Until int64
}

// History identifies which log of a partition a response was read from. A log that replaced another
// one reuses its offsets. Archives do not store the History.
type History struct {
	Recovered uint64       // the epoch of the replica set's last recovery
	Volume    model.Volume // set only if the partition has no replica set
}

// Extent is the range of a partition's committed offsets, with its readers' positions from just
// before the range was read.
type Extent struct {
	Oldest, End int64
	Files       []Sidecar
	History     History
}

// Frames is a part of a partition's log.
type Frames struct {
	Chunk   commitlog.Chunk
	Expired bool // the chunk is empty, and retention has deleted everything before its Next
	History History
}

func (r LogRange) encode() (e noderpc.Encoder) {
	e.AppendStr(r.Topic)
	e.AppendStr(string(r.Incarnation))
	e.AppendI32(int32(r.Partition))
	e.AppendI64(r.From)
	e.AppendI64(r.Until)
	return e
}

func decodeLogRange(d *noderpc.Decoder) (LogRange, error) {
	r := LogRange{Topic: d.Str(), Incarnation: model.Incarnation(d.Str()), Partition: int(d.I32()), From: d.I64(), Until: d.I64()}
	if err := d.Done(); err != nil {
		return r, err
	}
	if r.Partition < 0 || r.From < 0 || r.Until < r.From {
		return r, fmt.Errorf("%w: offsets %d to %d of partition %d", model.ErrInvalid, r.From, r.Until, r.Partition)
	}
	return r, topicName(r.Topic)
}

func (b Backlog) encode() (e noderpc.Encoder) {
	e.AppendU64(b.Next)
	e.AppendU64(b.End)
	e.AppendBool(b.Anew)
	e.AppendU64(b.Index)
	e.AppendID(b.Volume)
	encodeRecords(&e, b.Records)
	return e
}

func decodeBacklog(d *noderpc.Decoder) (b Backlog, err error) {
	b.Next, b.End, b.Anew, b.Index, b.Volume = d.U64(), d.U64(), d.Bool(), d.U64(), d.ID()
	b.Records, err = decodeRecords(d)
	return b, err
}

func (h History) encode() (e noderpc.Encoder) {
	e.AppendU64(h.Recovered)
	e.AppendStr(h.Volume.Node)
	e.AppendID(h.Volume.Instance)
	return e
}

func readHistory(d *noderpc.Decoder) History {
	return History{Recovered: d.U64(), Volume: model.Volume{Node: d.Str(), Instance: d.ID()}}
}

func (x Extent) answer() noderpc.Encoder { return append(x.History.encode(), x.Encode()...) }

func decodeExtentAnswer(d *noderpc.Decoder) (Extent, error) {
	h := readHistory(d)
	x, err := DecodeExtent(d)
	x.History = h
	return x, err
}

func (f Frames) answer() noderpc.Encoder { return append(f.History.encode(), f.Encode()...) }

func decodeFramesAnswer(d *noderpc.Decoder) (Frames, error) {
	h := readHistory(d)
	f, err := DecodeFrames(d)
	f.History = h
	return f, err
}

// Encode returns the extent in the form that archives store. Nodes send it after the History.
func (x Extent) Encode() (e noderpc.Encoder) {
	e.AppendI64(x.Oldest)
	e.AppendI64(x.End)
	appendFiles(&e, x.Files)
	return e
}

// DecodeExtent is the inverse of Extent.Encode.
func DecodeExtent(d *noderpc.Decoder) (x Extent, err error) {
	x.Oldest, x.End = d.I64(), d.I64()
	if x.Files, err = readFiles(d); err != nil {
		return x, err
	}
	return x, d.Done()
}

// Encode returns the frames in the form that archives store and ReadReplica returns. Partition leaders
// send it after the History.
func (f Frames) Encode() (e noderpc.Encoder) {
	e.AppendBool(f.Expired)
	e.AppendI64(f.Chunk.Next)
	e = append(e, f.Chunk.Header[:]...)
	e.AppendBytes(f.Chunk.Frames)
	return e
}

// DecodeFrames is the inverse of Frames.Encode.
func DecodeFrames(d *noderpc.Decoder) (f Frames, err error) {
	f.Expired, f.Chunk.Next = d.Bool(), d.I64()
	copy(f.Chunk.Header[:], d.Raw(len(f.Chunk.Header)))
	f.Chunk.Frames = d.Bytes()
	return f, d.Done()
}

// BackupSource returns the BackupSource of the node at addr.
func (c *Client) BackupSource(addr string) BackupSource { return backupSource{c, addr} }

type backupSource struct {
	c    *Client
	addr string
}

func callSource[A any](ctx context.Context, s backupSource, op noderpc.Op, body []byte, decode func(*noderpc.Decoder) (A, error)) (a A, err error) {
	res, err := s.c.call(ctx, s.addr, op, BackupCallMax, body)
	if err != nil {
		return a, err
	}
	return decode(noderpc.NewDecoder(res.Body))
}

// Backlog implements BackupSource.
func (s backupSource) Backlog(ctx context.Context, from uint64) (Backlog, error) {
	var e noderpc.Encoder
	e.AppendU64(from)
	return callSource(ctx, s, noderpc.OpReadBacklog, e, decodeBacklog)
}

// Extent implements BackupSource.
func (s backupSource) Extent(ctx context.Context, r LogRange) (Extent, error) {
	return callSource(ctx, s, noderpc.OpReadExtent, r.encode(), decodeExtentAnswer)
}

// Frames implements BackupSource.
func (s backupSource) Frames(ctx context.Context, r LogRange) (Frames, error) {
	return callSource(ctx, s, noderpc.OpReadFrames, r.encode(), decodeFramesAnswer)
}

// ServeBackups serves ops 52 to 54.
func (s Server) ServeBackups(src BackupSource) {
	seq := func(d *noderpc.Decoder) (uint64, error) { return d.U64(), d.Done() }
	handle(s, noderpc.OpReadBacklog, nil, seq, func(ctx context.Context, from uint64) (any, error) {
		b, err := src.Backlog(ctx, from)
		return b.encode(), err
	})
	handle(s, noderpc.OpReadExtent, nil, decodeLogRange, func(ctx context.Context, r LogRange) (any, error) {
		if noderpc.Behind(ctx) {
			return nil, errBehind // this node may no longer lead the partition
		}
		x, err := src.Extent(ctx, r)
		return x.answer(), err
	})
	handle(s, noderpc.OpReadFrames, nil, decodeLogRange, func(ctx context.Context, r LogRange) (any, error) {
		f, err := src.Frames(ctx, r)
		return f.answer(), err
	})
}
