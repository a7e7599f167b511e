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
	"github.com/narad-mq/narad/internal/storage/deliveries"
)

// Limits of one replication request.
const (
	AppendRequestsMax = 256     // partitions
	AppendBytesMax    = 8 << 20 // of frames and files, unless a single step has more
	copyFilesMax      = 256     // sidecar files per step: the consumer position and a cursor for each child
	copySegsMax       = 64      // segments listed in one result
	copyBudget        = 2 * time.Second
)

// AppendRequest is a replication request from a partition's leader to one follower. It is conditional:
// unless the follower's log ends at At, nothing changes. Writing sidecar files does not move the
// log end, and a follower can reach the same position twice, so Seq orders the steps. A late or
// duplicated step is therefore harmless.
//
// A position with End -1 is "nowhere": no log ends there.
type AppendRequest struct {
	Topic       string
	Incarnation model.Incarnation
	Partition   int
	Epoch       uint64   // of the replica set under which the sender leads
	Seq         uint64   // grows from step to step within an epoch; 0 from an older release
	Recovered   uint64   // epoch of that set's last recovery; a replica from before it starts over
	Volume      model.ID // the data directory that the step is meant for

	At    commitlog.LogEnd
	Cut   bool             // truncate after To, or if To is nowhere, drop uncommitted records; if At is nowhere, only report whether there are any
	To    commitlog.LogEnd // the target of Cut; without Cut and if At is nowhere, report whether anything after To is committed
	Chunk commitlog.Chunk  // the frames to append, if any

	Packed bool // the frames are compressed (in transit only)

	Committed int64 // the leader's high watermark
	Oldest    int64 // the leader's oldest offset
	Files     []Sidecar
}

// Sidecar is a sidecar file of the log: a consumer position, a fan-out cursor, the delivery state or a
// part of it, or state left by a leadership transfer.
type Sidecar struct {
	Name string
	Data []byte
}

// AppendStatus is the outcome of a step.
type AppendStatus uint8

// The statuses.
const (
	AppendDone          AppendStatus = iota + 1
	AppendEndMismatch                // the follower's log does not end at At; Segments lists what it has
	AppendStaleEpoch                 // the follower knows a newer epoch
	AppendUnable                     // the follower's disk failed, it has a different data directory, or it does not know the topic yet
	AppendStopping                   // the follower's node is about to stop
	AppendIsolated                   // the follower's node does not hear from the Raft leader, so it cannot become partition leader
	AppendFollowerAhead              // the follower has committed records after To
)

// AppendResponse is the result of one step.
type AppendResponse struct {
	Status   AppendStatus
	LogEnd   commitlog.LogEnd // the follower's current log end
	Segments []commitlog.SegmentID
	// Deliveries says what the follower has of the partition's delivery state. It is nil in the response of
	// an older release, which cannot take parts of that state, and if the request failed.
	Deliveries *deliveries.Mark
}

// Replicator serves the requests that partition leaders on other nodes send to this node's replicas.
// Replicate returns one result per step and may retain the frames.
type Replicator interface {
	Replicate(ctx context.Context, steps []AppendRequest) []AppendResponse
	ReadReplica(ctx context.Context, r ReplicaRead) (commitlog.Chunk, error)
}

func encodeCopySteps(e *noderpc.Encoder, steps []AppendRequest) []shape {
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

func (s *AppendRequest) encode(e *noderpc.Encoder) {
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

func appendFiles(e *noderpc.Encoder, files []Sidecar) {
	e.AppendU32(uint32(len(files)))
	for _, f := range files {
		e.AppendStr(f.Name)
		e.AppendBytes(f.Data)
	}
}

func readFiles(d *noderpc.Decoder) (files []Sidecar, err error) {
	n := d.Count(4 + 4)
	for range n {
		if f := (Sidecar{Name: d.Str(), Data: d.Bytes()}); len(files) < copyFilesMax {
			files = append(files, f)
		}
	}
	if n > copyFilesMax {
		return nil, fmt.Errorf("%w: %d sidecar files, at most %d", model.ErrInvalid, n, copyFilesMax)
	}
	return files, nil
}

// copyStepMin is the minimum encoded size of a step.
const copyStepMin = 4 + 4 + 4 + 8 + 16 + 16 + 1 + 16 + len(commitlog.Chunk{}.Header) + 8 + 1 + 4 + 8 + 8 + 8 + 4

func decodeCopySteps(d *noderpc.Decoder) ([]AppendRequest, error) {
	n := d.Count(copyStepMin)
	if n > AppendRequestsMax {
		return nil, fmt.Errorf("%w: %d replication requests, at most %d", model.ErrInvalid, n, AppendRequestsMax)
	}
	steps := make([]AppendRequest, n)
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

func (s *AppendRequest) decode(d *noderpc.Decoder) error {
	s.Topic = d.Str()
	life, err := parseIncarnation(d.Str())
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

func appendPlace(e *noderpc.Encoder, p commitlog.LogEnd) {
	e.AppendU64(p.Salt)
	e.AppendI64(p.End)
}

func readPlace(d *noderpc.Decoder) commitlog.LogEnd {
	return commitlog.LogEnd{Salt: d.U64(), End: d.I64()}
}

func encodeCopyAnswers(answers []AppendResponse) noderpc.Encoder {
	var e noderpc.Encoder
	e.AppendU32(uint32(len(answers)))
	for i := range answers {
		a := &answers[i]
		a.Segments = a.Segments[:min(len(a.Segments), copySegsMax)]
		e.AppendU8(uint8(a.Status))
		appendPlace(&e, a.LogEnd)
		e.AppendU32(uint32(len(a.Segments)))
		for _, s := range a.Segments {
			e.AppendI64(s.Base)
			e.AppendU64(s.Salt)
			e.AppendI64(s.End)
		}
	}
	if !slices.ContainsFunc(answers, func(a AppendResponse) bool { return a.Deliveries != nil }) {
		return e
	}
	for _, a := range answers { // an older release ignores this part
		if e.AppendBool(a.Deliveries != nil); a.Deliveries != nil {
			e.AppendU64(a.Deliveries.Generation)
			e.AppendI64(a.Deliveries.Size)
			e.AppendBool(a.Deliveries.Staged)
		}
	}
	return e
}

func decodeCopyAnswers(d *noderpc.Decoder, want int) ([]AppendResponse, error) {
	n := d.Count(1 + 16 + 4)
	if d.Err() == nil && n != want {
		return nil, fmt.Errorf("%w: %d responses to %d replication requests", model.ErrInvalid, n, want)
	}
	answers := make([]AppendResponse, n)
	for i := range answers {
		a := &answers[i]
		a.Status, a.LogEnd = AppendStatus(d.U8()), readPlace(d)
		a.Segments = make([]commitlog.SegmentID, d.Count(8+8+8))
		for j := range a.Segments {
			a.Segments[j] = commitlog.SegmentID{Base: d.I64(), Salt: d.U64(), End: d.I64()}
		}
	}
	if d.More() {
		for i := range answers {
			if d.Bool() {
				answers[i].Deliveries = &deliveries.Mark{Generation: d.U64(), Size: d.I64(), Staged: d.Bool()}
			}
		}
	}
	return answers, d.Err()
}

// Replicate sends steps to the replicas on a node. After an error, any of them may have been applied.
func (c *Client) Replicate(ctx context.Context, addr string, steps []AppendRequest) ([]AppendResponse, error) {
	e, frames := c.encoder(), c.encoder()
	defer c.recycle(e)
	defer c.recycle(frames)
	packed := slices.Clone(steps)
	for i := range packed {
		*frames = packed[i].compress(*frames)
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
		return nil, fmt.Errorf("%s at %s: response: %w", noderpc.OpCopy, addr, err)
	}
	return answers, nil
}

// ServeCopies serves ops 38 and 55.
func (s Server) ServeCopies(c Replicator) {
	handle(s, noderpc.OpCopy, always(noderpc.GateCopy), decodeCopySteps, func(ctx context.Context, steps []AppendRequest) (any, error) {
		for i := range steps {
			if err := steps[i].decompress(); err != nil {
				return nil, err
			}
		}
		return encodeCopyAnswers(c.Replicate(ctx, steps)), nil
	})
	handle(s, noderpc.OpReadCopy, nil, decodeCopyRead, func(ctx context.Context, r ReplicaRead) (any, error) {
		chunk, err := c.ReadReplica(ctx, r)
		return Frames{Chunk: chunk}.Encode(), err
	})
}

// ChangeReplicas asks the Raft leader to change replica sets. An error response is the result of
// metastore.Store.Propose; after any other error the outcome is unknown.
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

// ServeReplicaChanges serves op 39. propose returns ErrNotLeader if this node is not the Raft
// leader.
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
