package metastore

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"sync"
	"testing"
	"time"
)

// createConcurrently has n topics created by workers at once.
func createConcurrently(t testing.TB, s *Store, prefix string, n, workers int) {
	t.Helper()
	names := make(chan string)
	var wg sync.WaitGroup
	for range workers {
		wg.Go(func() {
			for name := range names {
				if err := s.Propose(context.Background(), create(name)); err != nil {
					t.Errorf("create %s: %v", name, err)
				}
			}
		})
	}
	for i := range n {
		names <- fmt.Sprintf("%s-%06d", prefix, i)
	}
	close(names)
	wg.Wait()
}

// Creates that come at once share their syncs: what bounds them is not one sync each.
// How many share one depends on the machine; BenchmarkCreatesBesideTheDisk tells. On one
// processor Raft's loop may run in step with its callers, one entry at a time, whenever a
// sync is over before the scheduler looks: the test gives itself two.
func TestConcurrentCreatesShareSyncs(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(max(2, runtime.GOMAXPROCS(0))))
	s := openStore(t, t.TempDir())
	const creates = 1000
	before := transactions(t, s.self.Dir)
	createConcurrently(t, s, "topic", creates, 64)
	if took := transactions(t, s.self.Dir) - before; took >= creates {
		t.Errorf("%d creates took %d transactions of fsm.db: none shared one", creates, took)
	}
}

// Creates per second beside the syncs per second of the same disk: the aim is 2,000 a
// second, or what the disk's syncs allow.
func BenchmarkCreatesBesideTheDisk(b *testing.B) {
	dir := b.TempDir()
	file, err := os.Create(filepath.Join(dir, "probe"))
	must(b, err)
	page := make([]byte, 4096)
	const probes = 200
	start := time.Now()
	for range probes {
		if _, err := file.Write(page); err != nil {
			b.Fatal(err)
		}
		must(b, file.Sync())
	}
	syncs := probes / time.Since(start).Seconds()
	must(b, file.Close())
	s := openStore(b, filepath.Join(dir, "metastore"))
	before := transactions(b, s.self.Dir)
	b.ReportAllocs()
	b.ResetTimer()
	createConcurrently(b, s, fmt.Sprintf("n%d", b.N), b.N, 128)
	b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "creates/s")
	b.ReportMetric(float64(b.N)/float64(max(1, transactions(b, s.self.Dir)-before)), "creates/transaction")
	b.ReportMetric(syncs, "syncs/s")
}
