package peer

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/catalog"
	"github.com/narad-mq/narad/internal/cluster/noderpc"
	"github.com/narad-mq/narad/internal/storage/commitlog"
)

// Bounds of one request to copies.
const (
	CopyStepsMax = 256     // partitions
	CopyBytesMax = 8 << 20 // of frames and files, unless a single step has more
	copyFilesMax = 256     // small files of one step: a position, and a cursor for each child
	copySegsMax  = 64      // segments that an answer lists
	copyBudget   = 2 * time.Second
)

// CopyStep is what the leader of a partition asks of one copy. All of it depends on where the copy
// is: at At, or nothing changes. Files do not move it, and it may come to a place twice, so Seq keeps steps in order.
// Thus a step does no harm when it comes late, or twice.
type CopyStep struct {
	Topic       string
	Incarnation model.Incarnation
	Partition   int
	Epoch       uint64   // of the record that the leader leads by
	Seq         uint64   // grows from step to step within an epoch; 0 from an older release
	Recovered   uint64   // of that record: a copy from before it begins anew
	Volume      model.ID // the data directory that is meant

	At    commitlog.Place
	Cut   bool            // give up what is behind To, or if that is nowhere what is not committed; with an At that is nowhere, only tell whether there is any
	To    commitlog.Place // with Cut; else, with an At that is nowhere: tell whether anything behind it is committed
	Chunk commitlog.Chunk // append this; empty = nothing

	Packed bool // on the way: the frames are compressed

	Committed int64 // the leader's high watermark
	Oldest    int64 // the leader's oldest offset
	Files     []CopyFile
}

// CopyFile is a small file beside the log: a consumer position, a cursor, or what a hand-over leaves.
type CopyFile struct {
	Name string
	Data []byte
}

// CopyStatus is what became of a step.
type CopyStatus uint8

// The statuses.
const (
	CopyDone      CopyStatus = iota + 1
	CopyElsewhere            // the copy is not at At; Segments says what it has
	CopyDeposed              // it knows a newer epoch
	CopyUnable               // its disk failed, or it is not the volume meant, or it does not know the topic yet
	CopyLeaving              // its node is about to stop
	CopyAlone                // its node hears nothing from the Raft leader: it cannot take a partition over
	CopyAhead                // it has committed records behind To
)

// CopyAnswer is the answer to one step.
type CopyAnswer struct {
	Status   CopyStatus
	Place    commitlog.Place // where the copy is now
	Segments []commitlog.SegmentID
}

// Copier takes what leaders of other nodes send to the copies that this node holds. It answers
// one answer for each step, and may keep the frames.
type Copier interface {
	Copy(ctx context.Context, steps []CopyStep) []CopyAnswer
	ReadCopy(ctx context.Context, r CopyRead) (commitlog.Chunk, error)
}

func encodeCopySteps(e *noderpc.Encoder, steps []CopyStep) []shape {
	e.AppendU32(uint32(len(steps)))
	for i := range steps {
		steps[i].encode(e)
	}
	unordered := len(*e)
	for i := range steps {
		e.AppendU64(steps[i].Seq)
	}
	return []shape{{featureStepOrder, len(*e)}, {0, unordered}}
}

func (s *CopyStep) encode(e *noderpc.Encoder) {
	e.AppendStr(s.Topic)
	e.AppendStr(string(s.Incarnation))
	e.AppendI32(int32(s.Partition))
	e.AppendU64(s.Epoch)
	e.AppendID(s.Volume)
	appendPlace(e, s.At)
	e.AppendBool(s.Cut)
	appendPlace(e, s.To)
	*e = append(*e, s.Chunk.Header[:]...)
	e.AppendI64(s.Chunk.Next)
	e.AppendBool(s.Packed)
	e.AppendBytes(s.Chunk.Frames)
	e.AppendI64(s.Committed)
	e.AppendI64(s.Oldest)
	e.AppendU64(s.Recovered)
	appendFiles(e, s.Files)
}

func appendFiles(e *noderpc.Encoder, files []CopyFile) {
	e.AppendU32(uint32(len(files)))
	for _, f := range files {
		e.AppendStr(f.Name)
		e.AppendBytes(f.Data)
	}
}

func readFiles(d *noderpc.Decoder) (files []CopyFile, err error) {
	n := d.Count(4 + 4)
	for range n {
		if f := (CopyFile{Name: d.Str(), Data: d.Bytes()}); len(files) < copyFilesMax {
			files = append(files, f)
		}
	}
	if n > copyFilesMax {
		return nil, fmt.Errorf("%w: %d files beside a copy, at most %d", model.ErrInvalid, n, copyFilesMax)
	}
	return files, nil
}

// copyStepMin is what a step takes at least.
const copyStepMin = 4 + 4 + 4 + 8 + 16 + 16 + 1 + 16 + len(commitlog.Chunk{}.Header) + 8 + 1 + 4 + 8 + 8 + 8 + 4

func decodeCopySteps(d *noderpc.Decoder) ([]CopyStep, error) {
	n := d.Count(copyStepMin)
	if n > CopyStepsMax {
		return nil, fmt.Errorf("%w: %d steps of copies, at most %d", model.ErrInvalid, n, CopyStepsMax)
	}
	steps := make([]CopyStep, n)
	var bad error
	for i := range steps {
		if err := steps[i].decode(d); err != nil && bad == nil {
			bad = err
		}
	}
	if d.More() {
		for i := range steps {
			steps[i].Seq = d.U64()
		}
	}
	if err := d.Done(); err != nil {
		return nil, err
	}
	return steps, bad
}

func (s *CopyStep) decode(d *noderpc.Decoder) error {
	s.Topic = d.Str()
	life, err := parseLife(d.Str())
	s.Incarnation, s.Partition, s.Epoch, s.Volume = life, int(d.I32()), d.U64(), d.ID()
	s.At, s.Cut, s.To = readPlace(d), d.Bool(), readPlace(d)
	copy(s.Chunk.Header[:], d.Raw(len(s.Chunk.Header)))
	s.Chunk.Next, s.Packed, s.Chunk.Frames = d.I64(), d.Bool(), d.Bytes()
	s.Committed, s.Oldest, s.Recovered = d.I64(), d.I64(), d.U64()
	var tooMany error
	if s.Files, tooMany = readFiles(d); tooMany != nil {
		return tooMany
	}
	if err == nil && d.Err() == nil {
		err = topicName(s.Topic)
	}
	if err == nil && s.Partition < 0 {
		err = fmt.Errorf("%w: partition %d", model.ErrInvalid, s.Partition)
	}
	return err
}

func appendPlace(e *noderpc.Encoder, p commitlog.Place) {
	e.AppendU64(p.Salt)
	e.AppendI64(p.End)
}

func readPlace(d *noderpc.Decoder) commitlog.Place {
	return commitlog.Place{Salt: d.U64(), End: d.I64()}
}

func encodeCopyAnswers(answers []CopyAnswer) noderpc.Encoder {
	var e noderpc.Encoder
	e.AppendU32(uint32(len(answers)))
	for i := range answers {
		a := &answers[i]
		a.Segments = a.Segments[:min(len(a.Segments), copySegsMax)]
		e.AppendU8(uint8(a.Status))
		appendPlace(&e, a.Place)
		e.AppendU32(uint32(len(a.Segments)))
		for _, s := range a.Segments {
			e.AppendI64(s.Base)
			e.AppendU64(s.Salt)
			e.AppendI64(s.End)
		}
	}
	return e
}

func decodeCopyAnswers(d *noderpc.Decoder, want int) ([]CopyAnswer, error) {
	n := d.Count(1 + 16 + 4)
	if d.Err() == nil && n != want {
		return nil, fmt.Errorf("%w: %d answers to %d steps", model.ErrInvalid, n, want)
	}
	answers := make([]CopyAnswer, n)
	for i := range answers {
		a := &answers[i]
		a.Status, a.Place = CopyStatus(d.U8()), readPlace(d)
		a.Segments = make([]commitlog.SegmentID, d.Count(8+8+8))
		for j := range a.Segments {
			a.Segments[j] = commitlog.SegmentID{Base: d.I64(), Salt: d.U64(), End: d.I64()}
		}
	}
	return answers, d.Err()
}

// Copy sends steps to the copies that a node holds. An error leaves open which were made.
func (c *Client) Copy(ctx context.Context, addr string, steps []CopyStep) ([]CopyAnswer, error) {
	e, frames := c.encoder(), c.encoder()
	defer c.recycle(e)
	defer c.recycle(frames)
	packed := slices.Clone(steps)
	for i := range packed {
		*frames = packed[i].pack(*frames)
	}
	shapes := encodeCopySteps(e, packed)
	ctx, cancel := context.WithTimeout(ctx, copyBudget)
	defer cancel()
	res, err := accepted(c.sendCompatible(ctx, addr, noderpc.OpCopy, *e, shapes))
	if err != nil {
		return nil, err
	}
	answers, err := decodeCopyAnswers(noderpc.NewDecoder(res.Body), len(steps))
	if err != nil {
		return nil, fmt.Errorf("%s at %s: answer: %w", noderpc.OpCopy, addr, err)
	}
	return answers, nil
}

// ServeCopies serves ops 38 and 55.
func (s Server) ServeCopies(c Copier) {
	handle(s, noderpc.OpCopy, always(noderpc.GateCopy), decodeCopySteps, func(ctx context.Context, steps []CopyStep) (any, error) {
		for i := range steps {
			if err := steps[i].unpack(); err != nil {
				return nil, err
			}
		}
		return encodeCopyAnswers(c.Copy(ctx, steps)), nil
	})
	handle(s, noderpc.OpReadCopy, nil, decodeCopyRead, func(ctx context.Context, r CopyRead) (any, error) {
		chunk, err := c.ReadCopy(ctx, r)
		return Frames{Chunk: chunk}.Encode(), err
	})
}

// ChangeReplicas has the Raft leader change replica sets. What it answers is
// metastore.Store.Propose's; after any other error the outcome is unknown.
func (c *Client) ChangeReplicas(ctx context.Context, addr string, changes []catalog.ReplicaChange) error {
	b, err := json.Marshal(changes)
	if err != nil {
		return err
	}
	var e noderpc.Encoder
	e.AppendBytes(b)
	_, err = c.call(ctx, addr, noderpc.OpChangeReplicas, changeBudget, e)
	return err
}

// ServeReplicaChanges serves op 39; propose answers ErrNotLeader where this node does not lead.
func (s Server) ServeReplicaChanges(propose func(context.Context, catalog.Command) error) {
	decode := func(d *noderpc.Decoder) (c catalog.ChangeReplicas, err error) {
		b := d.Bytes()
		if err := d.Done(); err != nil {
			return c, err
		}
		if err := json.Unmarshal(b, &c.Changes); err != nil {
			return c, fmt.Errorf("%w: changes of replica sets: %w", model.ErrInvalid, err)
		}
		return c, nil
	}
	handle(s, noderpc.OpChangeReplicas, nil, decode, func(ctx context.Context, c catalog.ChangeReplicas) (any, error) {
		return nil, propose(ctx, c)
	})
}
