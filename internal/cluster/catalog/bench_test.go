package catalog

import (
	"fmt"
	"sync"
	"testing"

	"github.com/hashicorp/raft"
)

// fill applies n creates in batches of Raft's size.
func fill(t testing.TB, m *machine, n int) {
	t.Helper()
	var logs []*raft.Log
	for i := range n {
		logs = append(logs, m.logOf(create(fmt.Sprintf("topic-%05d", i))))
		if len(logs) == 64 || i == n-1 {
			for _, o := range m.ApplyBatch(logs) {
				must(t, o.(Outcome).Err)
			}
			logs = logs[:0]
		}
	}
}

func BenchmarkTopicLookup(b *testing.B) {
	m := newMachine(b, b.TempDir())
	fill(b, m, 10_000)
	s := m.Catalog
	b.ReportAllocs()
	b.ResetTimer()
	b.RunParallel(func(pb *testing.PB) {
		for pb.Next() {
			if _, ok := s.Topic("topic-04711"); !ok {
				b.Error("missing")
			}
		}
	})
}

func BenchmarkTopicsVersion(b *testing.B) {
	m := newMachine(b, b.TempDir())
	s := m.Catalog
	b.ReportAllocs()
	for b.Loop() {
		s.TopicsVersion()
	}
}

func BenchmarkLoadTenThousand(b *testing.B) {
	m := newMachine(b, b.TempDir())
	fill(b, m, 10_000)
	b.ReportAllocs()
	for b.Loop() {
		m.views = newViews()
		must(b, m.load())
	}
}

// pausedSink is a snapshot file whose disk has stopped: it says once that the first
// bytes have come, and takes them when it is let go.
type pausedSink struct {
	sink
	begun chan struct{}
	free  chan struct{}
	once  sync.Once
}

func (s *pausedSink) Write(b []byte) (int, error) {
	s.once.Do(func() { close(s.begun) })
	<-s.free
	return len(b), nil
}

// A lookup takes no lock and no memory while a snapshot is written, and neither
// applying nor the reads of the database wait for it.
func TestReadsAndAppliesGoOnDuringASnapshot(t *testing.T) {
	m := newMachine(t, t.TempDir())
	fill(t, m, 500)
	s := m.Catalog
	snap, err := m.Snapshot()
	must(t, err)
	defer snap.Release()
	paused := &pausedSink{begun: make(chan struct{}), free: make(chan struct{})}
	done := make(chan error, 1)
	go func() { done <- snap.Persist(paused) }()
	<-paused.begun
	if n := testing.AllocsPerRun(1000, func() {
		if _, ok := s.Topic("topic-00471"); !ok {
			t.Error("missing")
		}
	}); n != 0 {
		t.Errorf("a lookup allocates %v times", n)
	}
	m.ok(linked("during", idA, schema(1), nil))
	if doc, version, err := s.LatestSchema("during"); err != nil || version != 1 || string(doc) != string(schema(1)) {
		t.Errorf("schema %q, version %d, %v", doc, version, err)
	}
	select {
	case err := <-done:
		t.Errorf("the snapshot ended before its disk went on: %v", err)
	default:
	}
	close(paused.free)
	must(t, <-done)
}

// The lookup of the produce path while one snapshot after the other is taken; what
// the snapshots allocate counts here too.
func BenchmarkTopicLookupDuringSnapshots(b *testing.B) {
	m := newMachine(b, b.TempDir())
	fill(b, m, 10_000)
	s := m.Catalog
	stop, done := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(done)
		for {
			select {
			case <-stop:
				return
			default:
			}
			snap, err := m.Snapshot()
			if err != nil {
				b.Error(err)
				return
			}
			free := make(chan struct{})
			close(free)
			if err := snap.Persist(&pausedSink{begun: make(chan struct{}), free: free}); err != nil {
				b.Error(err)
			}
			snap.Release()
		}
	}()
	b.ReportAllocs()
	b.ResetTimer()
	for b.Loop() {
		if _, ok := s.Topic("topic-04711"); !ok {
			b.Error("missing")
		}
	}
	b.StopTimer()
	close(stop)
	<-done
}
