package metastore

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
)

// Concurrent creates through Raft: log write, apply, views. The aim is 2,000 a second,
// or what the disk's fsync allows.
func BenchmarkConcurrentCreates(b *testing.B) {
	s := openStore(b, b.TempDir())
	var n atomic.Int64
	b.SetParallelism(32)
	b.ReportAllocs()
	b.ResetTimer()
	b.RunParallel(func(pb *testing.PB) {
		for pb.Next() {
			if err := s.Propose(context.Background(), linked(fmt.Sprintf("topic-%07d", n.Add(1)), idA, nil, nil)); err != nil {
				b.Error(err)
			}
		}
	})
	b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "creates/s")
}
