package dedup

import (
	"encoding/hex"
	"math/rand/v2"
	"os"
	"path"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/narad-mq/narad/internal/base/memory"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/storage/disk"
	"github.com/narad-mq/narad/internal/testing/disktest"
	"github.com/narad-mq/narad/internal/testing/testutil"
)

const (
	keyWindow  = 10 * time.Minute
	scratchDir = "/data/keys"
	smallPool  = 64 << 10 // its tables hold about 500 keys, and its filters about 12,000
)

// spilling returns a budget with a pool of that size and a disk of its own.
func spilling(size int64) (*Budget, *disktest.Sim) {
	sim := disktest.NewSim(1)
	return NewBudget(memory.NewPool("dedup", size), Scratch{FS: sim, Dir: scratchDir, Failed: func(error) {}}), sim
}

func scratchFiles(sim *disktest.Sim) []disk.Info {
	files, _ := sim.List(scratchDir)
	return files
}

func keyRange(from, to int) (recs []model.Record) {
	for i := from; i < to; i++ {
		recs = append(recs, keyed(strconv.Itoa(i), "m")...)
	}
	return recs
}

func idsOf(recs []model.Record) (ids []model.DedupID) {
	for _, r := range recs {
		ids = append(ids, r.DedupID)
	}
	return ids
}

// commitKeys commits the keys from up to to, in batches of 100.
func (r *rig) commitKeys(from, to int) {
	r.t.Helper()
	for ; from < to; from += 100 {
		_, err := r.Commit(r.t.Context(), keyRange(from, min(from+100, to)))
		wantErr(r.t, err, nil)
	}
}

// wantKeys checks the keys below end: those from known on are at the offsets of their numbers, the others unknown.
func (r *rig) wantKeys(known, end int) {
	r.t.Helper()
	offsets, err := r.Find(r.t.Context(), idsOf(keyRange(0, end)), 0)
	wantErr(r.t, err, nil)
	for i, got := range offsets {
		want := int64(i)
		if i < known {
			want = model.NotStored
		}
		if got != want {
			r.t.Fatalf("key %d is at %d, want %d", i, got, want)
		}
	}
}

// Far more keys than the memory holds, also as filters: none is rejected or forgotten, in any partition.
func TestQ20KeysPastTheBudgetGoToDisk(t *testing.T) {
	const keys = 15_000
	b, sim := spilling(smallPool)
	rigs := []*rig{newRig(t, b), newRig(t, b)}
	for _, r := range rigs {
		r.commitKeys(0, keys)
	}
	for _, r := range rigs {
		r.wantKeys(0, keys)
		r.reopen()
		r.wantKeys(0, keys)
		_, err := r.Commit(t.Context(), keyed("7", "m"))
		wantErr(t, err, model.ErrDuplicate)
		other := keyed("7", "another message")[0].DedupID
		if got, err := r.Find(t.Context(), []model.DedupID{other, other.AnyMessage()}, 0); !slices.Equal(got, []int64{model.KeyConflict, 7}) {
			t.Errorf("another message under the key: %v, %v", got, err)
		}
		r.commitKeys(keys, keys+1)
	}
	if used := b.pool.Used(); used > smallPool || !rigs[0].KeysOnDisk() {
		t.Errorf("%d bytes of %d are in use; keys on disk: %v", used, smallPool, rigs[0].KeysOnDisk())
	}
	rigs[0].clk.Advance(keyWindow + time.Millisecond)
	rigs[0].FreeExpired()
	rigs[1].Close()
	if used := b.pool.Used(); used != 0 || rigs[0].KeysOnDisk() {
		t.Errorf("%d bytes are in use after expiry and close", used)
	}
	testutil.Eventually(t, time.Minute, func() bool { return len(scratchFiles(sim)) == 0 }, "the scratch files to be removed")
}

func TestQ20TableSizeIsBounded(t *testing.T) {
	b, sim := spilling(1 << 40)
	m := NewKeyMap(b)
	for i := range spillKeysMax {
		if i == spillKeysMax-1 && (m.MakeRoom() != nil || len(scratchFiles(sim)) != 0) {
			t.Fatal("a table below the bound was written")
		}
		m.Put(model.DedupID{Origin: uint64(i)}, int64(i), 1)
	}
	if err := m.MakeRoom(); err != nil || len(scratchFiles(sim)) != 1 || b.pool.Used() > 3*spillKeysMax {
		t.Errorf("%v, %d files, %d bytes", err, len(scratchFiles(sim)), b.pool.Used())
	}
}

func TestQ20WindowFollowsTheSetting(t *testing.T) {
	b, _ := spilling(smallPool)
	r := newRig(t, b)
	r.commitKeys(0, 1050)
	r.clk.Advance(time.Minute)
	r.commitKeys(1050, 2000)
	r.window = time.Minute
	r.wantKeys(0, 2000)
	r.clk.Advance(time.Millisecond)
	r.wantKeys(1050, 2000) // the duplicates above extended nothing
	r.window = time.Hour
	r.wantKeys(0, 2000)

	r.window = time.Second // no commit sees this window
	r.FreeExpired()
	r.window = time.Hour
	r.wantKeys(0, 2000)
}

func TestQ20UnusableScratchFilesGiveNoWrongAnswer(t *testing.T) {
	for name, damage := range map[string]func(sim *disktest.Sim, file string){
		"removed": func(sim *disktest.Sim, file string) { _ = sim.Remove(file) },
		"emptied": func(sim *disktest.Sim, file string) { f, _ := sim.Open(file, os.O_RDWR|os.O_TRUNC); f.Close() },
		"zeroed": func(sim *disktest.Sim, file string) {
			f, _ := sim.Open(file, os.O_RDWR)
			_, _ = f.WriteAt(make([]byte, 512), 512)
			f.Close()
		},
	} {
		t.Run(name, func(t *testing.T) {
			b, sim := spilling(smallPool)
			r := newRig(t, b)
			r.commitKeys(0, 2000)
			damage(sim, path.Join(scratchDir, scratchFiles(sim)[0].Name))
			r.wantKeys(0, 2000)
		})
	}
}

// While the index cannot be written, a batch of new keys is rejected whole, and known keys are still found.
func TestQ20FailedWriteStoresNothing(t *testing.T) {
	b, sim := spilling(smallPool)
	r := newRig(t, b)
	sim.Fail(disktest.Rule{Op: disktest.OpWrite, Path: "*.keys"})
	_, err := r.Commit(t.Context(), keyRange(0, 1000))
	wantErr(t, err, nil)
	_, err = r.Commit(t.Context(), keyRange(1000, 1100))
	wantErr(t, err, model.ErrUnavailable)
	if end, files := r.log.End(), scratchFiles(sim); end != 1000 || len(files) != 0 {
		t.Errorf("%d records and %d files", end, len(files))
	}
	r.wantKeys(0, 1000)
	sim.ClearRules()
	r.commitKeys(1000, 1100)
	r.wantKeys(0, 1100)
}

func TestQ20FilesOfAnEarlierProcessAreRemoved(t *testing.T) {
	b, sim := spilling(smallPool)
	newRig(t, b).commitKeys(0, 2000)
	before := len(scratchFiles(sim))
	if b.scratch.Clear(); before == 0 || len(scratchFiles(sim)) != 0 {
		t.Errorf("%d files before, %d after", before, len(scratchFiles(sim)))
	}
}

func TestClearedKeysStayCleared(t *testing.T) {
	b, _ := spilling(smallPool)
	r := newRig(t, b)
	r.commitKeys(0, 1000)
	wantErr(t, r.ClearKeys(t.Context(), func(m KeysMark) error { r.cleared = m; return nil }), nil)
	r.commitKeys(1000, 1010)
	r.wantKeys(1000, 1010)
	r.reopen()
	r.wantKeys(1000, 1010)
}

// The map agrees with a Go map, wherever it spills and however small its filters get. A later entry of a key
// replaces the earlier one.
func TestKeyMapAgainstAMap(t *testing.T) {
	ids := idsOf(keyRange(0, 700))
	rapid.Check(t, func(t *rapid.T) {
		b, _ := spilling(rapid.SampledFrom([]int64{1, 4 << 10, smallPool}).Draw(t, "pool"))
		m, want, now, before := NewKeyMap(b), map[int]int64{}, int64(0), int64(0)
		defer m.Close()
		for range rapid.IntRange(1, 8).Draw(t, "rounds") {
			from := rapid.IntRange(0, len(ids)).Draw(t, "from")
			for i := range rapid.IntRange(1, len(ids)).Draw(t, "count") {
				now++
				m.Put(ids[(from+i)%len(ids)], now, now)
				want[(from+i)%len(ids)] = now
			}
			before = max(before, now-rapid.Int64Range(-1, 2000).Draw(t, "window"))
			m.Expire(before)
			err := m.MakeRoom()
			got, findErr := m.Find(ids)
			if err != nil || findErr != nil {
				t.Fatal(err, findErr)
			}
			for i := range ids {
				w, ok := want[i]
				if !ok || w < before {
					w = model.NotStored
				}
				if got[i] != w {
					t.Fatalf("key %d is at %d, want %d", i, got[i], w)
				}
			}
		}
	})
}

// Partitions write each other's tables to disk.
func TestQ20PartitionsSpillConcurrently(t *testing.T) {
	b, _ := spilling(smallPool)
	var all sync.WaitGroup
	var rigs []*rig
	for range 4 {
		r := newRig(t, b)
		rigs = append(rigs, r)
		all.Go(func() {
			for from := 0; from < 3000; from += 100 {
				if _, err := r.Commit(t.Context(), keyRange(from, from+100)); err != nil {
					t.Error(err)
				}
				r.FreeExpired()
			}
		})
	}
	all.Wait()
	for _, r := range rigs {
		r.wantKeys(0, 3000)
	}
}

func TestFilterSparesMostReads(t *testing.T) {
	const keys = 100_000
	random, f, passed := rand.New(rand.NewPCG(1, 2)), newKeyFilter(keys), 0
	for range keys {
		f.add(random.Uint64())
	}
	for range keys {
		hash := random.Uint64()
		if bits := filterBits(hash); f.mayHave(hash, &bits) {
			passed++
		}
	}
	if passed > keys/500 {
		t.Errorf("%d of %d unknown keys pass", passed, keys)
	}
}

const goldenBucket = "8000000000000001" + "0000000200000003" + "0000000000000004" + "0000000000000005" + "bb770d6c"

func TestBucketGolden(t *testing.T) {
	id := model.DedupID{Origin: 1<<63 | 1, Seq: 2<<32 | 3}
	b, _ := hex.DecodeString(goldenBucket)
	if e, found, err := findInBucket(b, 7, id); !found || e != (keyEntry{id, 4, 5}) {
		t.Errorf("%v, %v, %v; the checksum is %08x", e, found, err, disk.CRC32C(7, (&keyEntry{id, 4, 5}).appendTo(nil)))
	}
	_, _, err := findInBucket(b, 8, id)
	wantErr(t, err, model.ErrCorrupt)
}

func FuzzFindInBucket(f *testing.F) {
	b, _ := hex.DecodeString(goldenBucket)
	f.Add(b)
	f.Add([]byte{})
	f.Fuzz(func(_ *testing.T, b []byte) { _, _, _ = findInBucket(b, 7, model.DedupID{}) })
}
