package fanout

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/testing/disktest"
)

// What is told of the offsets behind a position agrees with a plain set of them, however the
// position moves and slabs end in the middle.
func TestCopiedIsASetOfOffsets(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var s copied
		want := map[int64]bool{}
		next := int64(0)
		for range rapid.IntRange(1, 8).Draw(t, "steps") {
			if n := rapid.Int64Range(0, 40).Draw(t, "advance"); rapid.Bool().Draw(t, "moves") {
				s, next = s.from(n), next+n
			}
			end := rapid.Int64Range(0, 60).Draw(t, "end of the slab")
			var left []int64
			for i := range end {
				if !want[next+i] && rapid.Bool().Draw(t, "fails") {
					left = append([]int64{i}, left...)
				}
			}
			s = s.except(left, end)
			for i := range end {
				if !slices.Contains(left, i) {
					want[next+i] = true
				}
			}
			last := int64(0)
			for i := range int64(200) {
				if s.has(i) != want[next+i] {
					t.Fatalf("offset %d behind %d: %v", i, next, s.has(i))
				}
				if s.has(i) {
					last = i + 1
				}
			}
			if s.end() != last || !s.valid() {
				t.Fatalf("end %d, want %d; %q", s.end(), last, s)
			}
		}
	})
}

// The longest slab there is fits into a cursor file; of more offsets the first are told.
func TestCopiedAtItsBound(t *testing.T) {
	s := copied("").except(nil, batchRecordsMax+100)
	if s.end() != batchRecordsMax {
		t.Fatalf("ends at %d", s.end())
	}
	want := record{someEpoch, 1 << 60, s}
	b := appendRecord(nil, want)
	if got, fixed, err := decodeRecord(b); err != nil || fixed || got != want {
		t.Fatalf("%d bytes: %v, %v", len(b), fixed, err)
	}
	if _, _, err := decodeRecord(appendRecord(nil, record{someEpoch, 1, s + "\x01"})); !isCorrupt(err) {
		t.Errorf("one byte more: %v", err)
	}
	r := newRig(t, func(r *rig) { r.opt.MaxBatchRecords = batchRecordsMax + 1 })
	if n := r.e.opts.MaxBatchRecords; n != batchRecordsMax {
		t.Errorf("slabs of %d records", n)
	}
}

// held has a slab of the parent committed to the child but for one partition, which takes
// nothing, and returns all keys of the parent and that partition.
func (r *rig) held(n int) (all []string, down model.PartitionKey) {
	r.t.Helper()
	r.topic("p", 1)
	r.topic("c", 3)
	r.attach("p", "c", 0)
	r.commit("p", 0, "first")
	r.has("c", "first")
	r.caughtUp("p", "c")
	down = model.PartitionKey{Topic: "c", Partition: 1}
	r.own.failing(down, errors.New("owner restarts"))
	all = numbered("k", n)
	r.commit("p", 0, all...)
	all = append(all, "first")
	others := 0
	for _, k := range all {
		if model.KeyPartition([]byte(k), 3) != 1 {
			others++
		}
	}
	r.pump(func() bool { return len(r.keys("c")) >= others }, "the others arrive")
	return all, down
}

// While a child partition takes nothing the parent's node is restarted in good order, more
// than once: what the other partitions took is not copied to them again, also when the child
// has grown or slabs are smaller by then.
func TestGracefulStopRepeatsNoPartOfASlab(t *testing.T) {
	for name, between := range map[string]func(*rig){
		"as it was":     func(*rig) {},
		"smaller slabs": func(r *rig) { r.opt.MaxBatchRecords = 7 },
		"more partitions": func(r *rig) {
			v, _ := r.rep.Topic("c")
			grown := *v
			grown.Partitions, grown.Owners = 7, slices.Repeat([]string{node}, 7)
			r.rep.change(map[string]*model.TopicView{"c": &grown})
		},
		"more records": func(r *rig) { r.commit("p", 0, "late1", "late2") },
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			all, down := r.held(3000)
			r.pass(2 * time.Second)
			r.reopen()
			between(r)
			if name == "more records" {
				all = append(all, "late1", "late2")
			}
			r.pass(2 * time.Second)
			r.reopen()
			r.own.failing(down, nil)
			r.caughtUp("p", "c")
			r.has("c", all...)
			r.commit("p", 0, "last")
			r.has("c", append(all, "last")...)
			r.caughtUp("p", "c")
			if b, err := readUpTo(r.fs, r.file("p", 0, "c")); err != nil || len(b) != recordSize || strings.Contains(string(b), "copied") {
				t.Errorf("the file does not return to its plain form: %d bytes, %v", len(b), err)
			}
		})
	}
}

// The power fails during such a stop and damages the end of the parent: what is committed in
// place of it is copied.
func TestNoCopiedOffsetHidesNewRecords(t *testing.T) {
	r := newRig(t)
	all, down := r.held(60)
	must(t, r.e.Close())
	crashed := r.fs.Crash(1) // before the broker notes where its logs end
	r.close()
	r.fs = crashed
	name := dataDir + "/topics/p/p00000/00000000000000000000.log"
	must(t, r.fs.Corrupt(name, func(b []byte) []byte { b[len(b)-1] ^= 1; return b }))
	r.own.failing(down, nil)
	r.open()
	fresh := numbered("new", 60)
	r.commit("p", 0, fresh...)
	r.caughtUp("p", "c")
	got := r.sorted("c")
	for _, k := range fresh {
		if _, ok := slices.BinarySearch(got, k); !ok {
			t.Fatalf("%s of %d new records is not in the child (%d of %d old ones)", k, len(fresh), len(got), len(all))
		}
	}
}

// A position that cannot be written is tried again at its pace, and nothing is copied twice
// meanwhile or after it.
func TestUnwritablePositionRepeatsNothing(t *testing.T) {
	r := newRig(t)
	r.topic("p", 1)
	r.topic("c", 1)
	r.attach("p", "c", 0)
	r.commit("p", 0, "first")
	r.has("c", "first")
	r.caughtUp("p", "c")
	r.fs.Fail(disktest.Rule{Op: disktest.OpWrite, Path: "fanout-c.offset*", Sticky: true, N: 1})
	all := numbered("k", 100)
	r.commit("p", 0, all...)
	all = append(all, "first")
	r.has("c", all...)
	slabs := r.slabs.Load()
	r.pass(time.Minute)
	r.has("c", all...)
	if n := r.slabs.Load() - slabs; n > 1 {
		t.Errorf("the parent was read %d times for a position that waits", n)
	}
	r.commit("p", 0, "next")
	r.fs.ClearRules()
	r.has("c", append(all, "next")...)
	r.caughtUp("p", "c")
	if p, _ := r.position("p", 0, "c"); p.next != int64(len(all)+1) {
		t.Errorf("position %+v", p)
	}
	r.reopen()
	r.pass(2 * time.Second)
	r.has("c", append(all, "next")...)
}

// A bucket that is more than one commit, of which a later one fails for long: what was
// committed of it is not committed again.
func TestPartOfABucketIsNotRepeated(t *testing.T) {
	r := newRig(t, func(r *rig) { r.opt.MaxBatchBytes = 16 << 20 })
	r.topic("p", 1)
	v := r.topic("c", 1)
	r.attach("p", "c", 0)
	recs := make([]model.Record, 12)
	for i := range recs {
		recs[i] = model.Record{Content: model.Content{Key: fmt.Append(nil, i), Payload: make([]byte, 1<<20-10)}}
	}
	r.own.after = 1
	r.own.failing(model.PartitionKey{Topic: "c"}, errors.New("owner restarts"))
	_, err := r.b.Commit(t.Context(), "p", 0, recs)
	must(t, err)
	high := func() int64 {
		h, err := r.b.HighWatermark("c", v.ID, 0)
		must(t, err)
		return h
	}
	r.pump(func() bool { return high() > 0 }, "the first commit")
	r.pass(3 * time.Second)
	r.own.failing(model.PartitionKey{Topic: "c"}, nil)
	r.pump(func() bool { return r.caught("p", "c") }, "the child catches up")
	if n := high(); n != int64(len(recs)) {
		t.Errorf("the child holds %d records, want %d", n, len(recs))
	}
}
