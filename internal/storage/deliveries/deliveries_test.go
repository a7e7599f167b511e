package deliveries

import (
	"bytes"
	"encoding/hex"
	"errors"
	"math/rand/v2"
	"path"
	"reflect"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/klauspost/compress/s2"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/storage/disk"
	"github.com/narad-mq/narad/internal/testing/disktest"
)

const (
	inc = model.Incarnation("00112233aabbccdd")
	dir = "/p"
)

var none = model.NoPosition()

var sample = []Entry{
	{Offset: 3, Count: 1, FirstAt: 1_767_225_600_000},
	{
		Offset: 7, Count: 5, FirstAt: 1_767_225_600_100, NotBefore: 1_767_225_700_000, Nacks: 4, Marks: model.DiesLate,
		Cause: model.DiedRejected, DiedAt: 1_767_225_650_000, Ticket: 1<<63 + 9, Reason: "smtp: 550 größe",
	},
}

const golden = "4e445331240e1b34400000000000000000112233aabbccdd000000413ef03d060280a0d5edee66000000000000000808c801c0bae1edee66080204a0addbedee668980808080808080800111736d74703a20353530206772c3b6c39f65"

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func newSim(t testing.TB) *disktest.Sim {
	sim := disktest.NewSim(1)
	must(t, disk.MkdirDurable(sim, dir))
	return sim
}

// many returns n entries with reasons that do not compress.
func many(n, count, reasonBytes int) (entries []Entry) {
	rng := rand.New(rand.NewPCG(1, uint64(count)))
	reason := make([]byte, reasonBytes)
	for i := range n {
		for j := range reason {
			reason[j] = byte('!' + rng.IntN(90))
		}
		entries = append(entries, Entry{Offset: int64(i), Count: count, FirstAt: 1_767_225_600_000 + int64(i), Reason: string(reason)})
	}
	return entries
}

func TestGoldenJournal(t *testing.T) {
	for field, value := range reflect.ValueOf(sample[1]).Fields() {
		if value.IsZero() {
			t.Errorf("the sample lacks %s: a new field must be stored too", field.Name)
		}
	}
	stored, _ := hex.DecodeString(golden)
	written, _ := header{1 << 62, inc}.snapshot(sample, snapshotMax)
	for _, b := range [][]byte{stored, written} {
		if st := Parse(b, inc, none); !slices.Equal(st.Entries, sample) || st.Damaged != 0 {
			t.Errorf("got %+v; written: %x", st, written)
		}
	}
	part := Part{Generation: 5, At: 258, Last: true, Data: []byte("ab")}
	if got := hex.EncodeToString(part.Encode()); got != "00000000000000050000000000000102016162" {
		t.Errorf("part: %s", got)
	}
}

func TestLastEntryCountsUnlessSettled(t *testing.T) {
	h := header{1, inc}
	b, _ := h.snapshot(many(6, 1, 0), snapshotMax)
	b, _ = h.appendBlocks(b, []Entry{{Offset: 2, Count: 2}, {Offset: 5}}, reasonMax, fileMax)
	b, _ = header{2, inc}.appendBlocks(b, []Entry{{Offset: 2, Count: 9}}, reasonMax, fileMax)
	pos := model.Position{Committed: 0, Ahead: []model.Run{{Start: 3, End: 5}}}
	if got, want := Parse(b, inc, pos).Entries, []Entry{many(2, 1, 0)[1], {Offset: 2, Count: 2}}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
	if got := Parse(b, "ffffffffffffffff", pos).Entries; len(got) > 0 {
		t.Errorf("another incarnation has %v", got)
	}
}

func TestQ1_DamageCostsOnlyItsBlock(t *testing.T) {
	var b []byte
	entries := many(3, 1, 5)
	for i := range entries {
		b, _ = header{1, inc}.appendBlocks(b, entries[i:i+1], reasonMax, fileMax)
	}
	for bit := range 8 * len(b) {
		damaged := bytes.Clone(b)
		damaged[bit/8] ^= 1 << (bit % 8)
		st := Parse(damaged, inc, none)
		if len(st.Entries) != 2 || st.Damaged == 0 || CheckFile(FileName, damaged) != nil ||
			!slices.Contains(entries, st.Entries[0]) || !slices.Contains(entries, st.Entries[1]) {
			t.Fatalf("bit %d: %+v, %v", bit, st, CheckFile(FileName, damaged))
		}
	}
	for size := range len(b) {
		if got := Parse(b[:size], inc, none).Entries; len(got) > 2 || !slices.Equal(got, entries[:len(got)]) {
			t.Fatalf("torn at %d: %v", size, got)
		}
	}
}

func TestLaterVersionAndReadErrorsAreNotDamage(t *testing.T) {
	sim := newSim(t)
	must(t, disk.WriteFileAtomic(sim, path.Join(dir, FileName), []byte("NDS2 of a later release")))
	_, err := Load(sim, dir, inc, none)
	if !errors.Is(err, model.ErrFormatVersion) || !errors.Is(CheckFormat(sim, dir), model.ErrFormatVersion) || !strings.Contains(err.Error(), FileName) {
		t.Errorf("a later version: %v", err)
	}
	sim.Fail(disktest.Rule{Op: disktest.OpRead})
	if _, err := Load(sim, dir, inc, none); err == nil || CheckFormat(sim, dir) != nil {
		t.Errorf("an unreadable file: %v", err)
	}
}

func TestEncodeShortensReasonsBeforeItDropsEntries(t *testing.T) {
	entries := many(2000, 3, 256)
	entries[0].Reason = "x" + strings.Repeat("ü", 127)
	full, _ := Encode(entries, inc, snapshotMax)
	for limit, want := range map[int]struct{ entries, reason int }{len(full) + 100: {2000, 256}, len(full) - 100: {2000, 128}, 30_000: {2000, 0}, 10: {}} {
		b, whole := Encode(entries, inc, limit)
		got := Parse(b, inc, none).Entries
		if len(b) > limit || whole != (want.reason == 256) || len(got) != want.entries ||
			len(got) > 0 && (len(got[1].Reason) != want.reason || got[1].Count != 3 || !utf8.ValidString(got[0].Reason)) {
			t.Errorf("limit %d: %d bytes, %d entries, whole: %t", limit, len(b), len(got), whole)
		}
	}
}

func TestJournalStaysWithinTwiceItsSnapshot(t *testing.T) {
	w := Writer{FS: newSim(t), Dir: dir, Incarnation: inc}
	snapshots := 0
	for count := 1; count <= 100; count++ {
		if entries := many(100, count, 200); !w.Append(entries) {
			_, err := w.Replace(entries)
			must(t, err)
			snapshots++
		}
		if w.size > 2*w.base+slack {
			t.Fatalf("%d bytes after a snapshot of %d", w.size, w.base)
		}
	}
	if snapshots < 2 || snapshots > 10 {
		t.Errorf("%d snapshots", snapshots)
	}
}

// copyTo sends a follower what it lacks, and returns the bytes sent.
func copyTo(t *testing.T, leader disk.FS, r *Replica) (sent int, err error) {
	for range 20 {
		part, _, err := NextPart(leader, dir, r.Mark())
		if must(t, err); part == nil {
			return sent, nil
		}
		part, err = DecodePart(part.Encode())
		must(t, err)
		sent += len(part.Data)
		if err := r.Store(part); err != nil {
			return sent, err
		}
	}
	t.Fatal("the follower does not catch up")
	return 0, nil
}

func TestQ1_FollowerSurvivesACrashOrFailureInAnyCall(t *testing.T) {
	// The leader's disk after each step: a snapshot, an append, and a snapshot of several parts.
	steps := [][]Entry{many(10, 1, 100), many(10, 2, 100), many(300, 3, reasonMax)}
	var leaders []*disktest.Sim
	w := Writer{FS: newSim(t), Dir: dir, Incarnation: inc}
	for _, entries := range steps {
		if !w.Append(entries) {
			_, err := w.Replace(entries)
			must(t, err)
		}
		b, err := Read(w.FS, dir)
		leaders = append(leaders, newSim(t))
		must(t, errors.Join(err, disk.WriteFileAtomic(leaders[len(leaders)-1], path.Join(dir, FileName), b)))
	}
	for n, hit := 1, true; hit; n++ {
		for _, crash := range []bool{true, false} {
			sim := newSim(t)
			if crash {
				sim.CrashAt(n)
			} else {
				sim.Fail(disktest.Rule{N: n})
			}
			r, confirmed := &Replica{FS: sim, Dir: dir}, 0
			for i, leader := range leaders {
				_, err := copyTo(t, leader, r)
				if err != nil && !crash {
					_, err = copyTo(t, leader, r)
				}
				if err != nil {
					break
				}
				confirmed = i + 1
			}
			hit = sim.Crashed() || sim.Fired() > 0
			after := sim.Crash(int64(n))
			st, err := Load(after, dir, inc, none)
			must(t, err)
			same := func(step []Entry) bool { return slices.Equal(st.Entries, step) }
			if confirmed > 0 && !slices.ContainsFunc(steps[confirmed-1:], same) || !crash && confirmed < len(steps) {
				t.Fatalf("call %d, crash %t: %d steps confirmed, %d entries", n, crash, confirmed, len(st.Entries))
			}
			at := min(confirmed, len(steps)-1)
			_, err = copyTo(t, leaders[at], &Replica{FS: after, Dir: dir})
			must(t, err)
			if st, _ = Load(after, dir, inc, none); !same(steps[at]) {
				t.Fatalf("call %d, crash %t: %d entries after catching up", n, crash, len(st.Entries))
			}
		}
	}
}

func TestMalformedPartsAreRejectedOrIgnored(t *testing.T) {
	for name, b := range map[string][]byte{
		"short": make([]byte, partHeader-1), "long": (&Part{Data: make([]byte, PartMax+1)}).Encode(),
		"negative": (&Part{At: -1}).Encode(), "far": (&Part{At: fileMax + 1}).Encode(),
	} {
		if _, err := DecodePart(b); !errors.Is(err, model.ErrInvalid) {
			t.Errorf("%s: %v", name, err)
		}
	}
	r := Replica{FS: newSim(t), Dir: dir}
	if err := r.Store(&Part{Generation: 1, At: 5, Last: true, Data: []byte("x")}); err != nil || r.Mark() != (Mark{}) {
		t.Errorf("a part after a gap: %v, mark %v", err, r.Mark())
	}
}

func FuzzParse(f *testing.F) {
	b, _ := hex.DecodeString(golden)
	plain, _ := s2.Decode(nil, b[headerSize:])
	f.Add(b)
	f.Add(plain)
	f.Fuzz(func(t *testing.T, b []byte) {
		_ = CheckFile(FileName, b)
		h := header{1, inc}
		for _, file := range [][]byte{b, h.appendBlock(nil, b), h.appendBlock(nil, s2.Encode(nil, b))} {
			entries := Parse(file, inc, none).Entries
			if again, _ := Encode(entries, inc, snapshotMax); !slices.Equal(Parse(again, inc, none).Entries, entries) {
				t.Errorf("%v changes when it is stored again", entries)
			}
		}
	})
}

func FuzzDecodePart(f *testing.F) {
	f.Add((&Part{Generation: 1, At: 2, Data: []byte("x")}).Encode())
	f.Fuzz(func(t *testing.T, b []byte) {
		if p, err := DecodePart(b); err == nil && !bytes.Equal(p.Encode(), b) {
			t.Errorf("%x changes when it is encoded again", b)
		}
	})
}
