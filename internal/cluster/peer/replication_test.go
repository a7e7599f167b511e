package peer

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/klauspost/compress/s2"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/noderpc"
	"github.com/narad-mq/narad/internal/storage/commitlog"
	"github.com/narad-mq/narad/internal/storage/deliveries"
)

func copyMessages() []message {
	steps := []AppendRequest{{
		Topic: "t", Incarnation: life1, Partition: 2, Epoch: 3, Seq: 11, Volume: model.ID{4},
		At: commitlog.LogEnd{Salt: 5, End: 6}, Cut: true, To: commitlog.LogEnd{Salt: 7, End: 1},
		Chunk: commitlog.Chunk{Header: [36]byte{0xab}, Frames: []byte("ff"), Next: 8}, Committed: 9, Oldest: 10, Recovered: 2,
		Files: []Sidecar{{Name: "a.offset", Data: []byte("x")}},
	}}
	answers := []AppendResponse{
		{Status: AppendDone, LogEnd: commitlog.LogEnd{Salt: 1, End: 2}, Segments: []commitlog.SegmentID{}},
		{Status: AppendEndMismatch, Segments: []commitlog.SegmentID{{Base: 3, Salt: 4, End: 5}}},
	}
	read := ReplicaRead{Epoch: 3, Recovered: 2, Volume: model.ID{4}, LogRange: LogRange{Topic: "t", Incarnation: life1, Partition: 1, From: 5, Until: 6}}
	return []message{
		{
			name:   "read copy",
			encode: func(e *noderpc.Encoder) error { *e = append(*e, read.encode()...); return nil },
			decode: func(d *noderpc.Decoder) (any, error) { return decodeCopyRead(d) },
			want:   read,
			golden: "0000000000000003" + "0000000000000002" + "04000000000000000000000000000000" +
				str("t") + str(string(life1)) + "00000001" + "0000000000000005" + "0000000000000006",
		},
		{
			name:   "copy",
			encode: func(e *noderpc.Encoder) error { encodeCopySteps(e, steps); return nil },
			decode: func(d *noderpc.Decoder) (any, error) { return decodeCopySteps(d) },
			want:   steps,
			golden: "00000001" + str("t") + str(string(life1)) + "00000002" + "0000000000000003" + "04000000000000000000000000000000" +
				"0000000000000005" + "0000000000000006" + "01" + "0000000000000007" + "0000000000000001" +
				"ab" + strings.Repeat("00", 35) + "0000000000000008" + "00" + str("ff") + "0000000000000009" + "000000000000000a" +
				"0000000000000002" + "00000001" + str("a.offset") + str("x") + "000000000000000b",
		},
		{
			name:   "copied",
			encode: func(e *noderpc.Encoder) error { *e = append(*e, encodeCopyAnswers(answers)...); return nil },
			decode: func(d *noderpc.Decoder) (any, error) { return decodeCopyAnswers(d, 2) },
			want:   answers,
			golden: "00000002" + "01" + "0000000000000001" + "0000000000000002" + "00000000" +
				"02" + "0000000000000000" + "0000000000000000" + "00000001" + "0000000000000003" + "0000000000000004" + "0000000000000005",
		},
	}
}

// The marks follow the responses, where a release that does not know them stops reading.
func TestQ1ResponsesCarryTheMarkOfTheDeliveryState(t *testing.T) {
	answers := []AppendResponse{{Status: AppendUnable}, {Status: AppendDone}}
	older := encodeCopyAnswers(answers)
	mark := deliveries.Mark{Generation: 1, Size: 2, Staged: true}
	answers[1].Deliveries = &mark
	b := encodeCopyAnswers(answers)
	if want := string(older) + "\x00\x01" + "\x00\x00\x00\x00\x00\x00\x00\x01" + "\x00\x00\x00\x00\x00\x00\x00\x02" + "\x01"; string(b) != want {
		t.Errorf("got %x, want %x", b, want)
	}
	got, err := decodeCopyAnswers(noderpc.NewDecoder(b), 2)
	if err != nil || got[0].Deliveries != nil || got[1].Deliveries == nil || *got[1].Deliveries != mark {
		t.Errorf("%+v, %v", got, err)
	}
	if _, err := decodeCopyAnswers(noderpc.NewDecoder(b[:len(b)-1]), 2); err == nil {
		t.Error("a truncated mark was accepted")
	}
}

// Steps and files are counted before anything is made for them, and answers belong to steps.
func TestCopyMessagesAreBounded(t *testing.T) {
	one := AppendRequest{Topic: "t"}
	for name, steps := range map[string][]AppendRequest{
		"too many steps": make([]AppendRequest, AppendRequestsMax+1),
		"too many files": {{Topic: "t", Files: make([]Sidecar, copyFilesMax+1)}},
		"no topic":       {{}},
		"a negative one": {{Topic: "t", Partition: -1}},
		"no life":        {{Topic: "t", Incarnation: "x"}},
	} {
		var e noderpc.Encoder
		encodeCopySteps(&e, steps)
		if _, err := decodeCopySteps(noderpc.NewDecoder(e)); !errors.Is(err, model.ErrInvalid) {
			t.Errorf("%s: %v", name, err)
		}
	}
	var e noderpc.Encoder
	encodeCopySteps(&e, []AppendRequest{one})
	if _, err := decodeCopySteps(noderpc.NewDecoder(append(e, 0))); !errors.Is(err, noderpc.ErrTrailing) {
		t.Errorf("bytes behind the last step: %v", err)
	}
	if _, err := decodeCopyAnswers(noderpc.NewDecoder(encodeCopyAnswers([]AppendResponse{{}})), 2); !errors.Is(err, model.ErrInvalid) {
		t.Errorf("one answer to two steps: %v", err)
	}
}

// Frames come out as they went in, compressed on the way or not, and what a peer claims of their size is
// looked at first.
func TestFramesArePacked(t *testing.T) {
	buf := []byte("of the step before")
	for name, frames := range map[string][]byte{
		"few": []byte("ff"), "alike": bytes.Repeat([]byte("frame "), 10_000), "noise": noise(100_000),
	} {
		s := AppendRequest{Chunk: commitlog.Chunk{Frames: frames}}
		buf = s.compress(buf)
		if s.Packed != (name == "alike") {
			t.Errorf("%s: packed %v", name, s.Packed)
		}
		if err := s.decompress(); err != nil || !bytes.Equal(s.Chunk.Frames, frames) {
			t.Errorf("%s: %d bytes, %v", name, len(s.Chunk.Frames), err)
		}
	}
	for _, frames := range [][]byte{nil, {5, 0xff}, binary.AppendUvarint(nil, AppendBytesMax+1), s2.Encode(nil, make([]byte, AppendBytesMax+1))} {
		if err := (&AppendRequest{Packed: true, Chunk: commitlog.Chunk{Frames: frames}}).decompress(); !errors.Is(err, model.ErrInvalid) {
			t.Errorf("%.20x: %v", frames, err)
		}
	}
}

func FuzzUnpack(f *testing.F) {
	f.Add(s2.Encode(nil, bytes.Repeat([]byte("frame "), 1000)))
	f.Fuzz(func(t *testing.T, frames []byte) {
		s := AppendRequest{Packed: true, Chunk: commitlog.Chunk{Frames: frames}}
		if err := s.decompress(); err == nil && len(s.Chunk.Frames) > AppendBytesMax {
			t.Errorf("%d bytes", len(s.Chunk.Frames))
		}
	})
}

func noise(n int) []byte {
	r, b := rand.New(rand.NewPCG(1, 2)), make([]byte, n)
	for i := range b {
		b[i] = byte(r.Uint32())
	}
	return b
}

// echoCopier answers with numbers of the request.
type echoCopier struct{}

func (echoCopier) Replicate(_ context.Context, steps []AppendRequest) []AppendResponse {
	return []AppendResponse{{LogEnd: commitlog.LogEnd{Salt: steps[0].Seq}}}
}

func (echoCopier) ReadReplica(_ context.Context, r ReplicaRead) (commitlog.Chunk, error) {
	return commitlog.Chunk{Frames: []byte("ff"), Next: r.Until}, nil
}

func TestCopiesOverTheWire(t *testing.T) {
	n := newNode(t)
	Server{RPC: n}.ServeCopies(echoCopier{})
	for level, seq := range map[model.ReleaseLevel]uint64{model.LevelNewest: 7, model.Level32: 0} {
		if a, err := newCaller(t, level).Replicate(t.Context(), n.Addr(), []AppendRequest{{Topic: "t", Seq: 7}}); err != nil || a[0].LogEnd.Salt != seq {
			t.Errorf("a step of level %d: %+v, %v", level, a, err)
		}
	}
	c, err := newCaller(t, model.LevelNewest).ReadReplica(t.Context(), n.Addr(), ReplicaRead{LogRange: LogRange{Topic: "t", Until: 9}})
	if err != nil || c.Next != 9 || string(c.Frames) != "ff" {
		t.Errorf("a read: %+v, %v", c, err)
	}
}
