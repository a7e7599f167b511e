package catalog

import (
	"errors"
	"runtime"
	"testing"

	"github.com/narad-mq/narad/internal/base/model"
)

// 10,000 topics of 3 partitions: under 20 MiB of heap. How long they take to load is BenchmarkLoadTenThousand's.
func TestTenThousandTopics(t *testing.T) {
	const topics = 10_000
	dir := t.TempDir()
	m := newMachine(t, dir)
	fill(t, m, topics)
	must(t, m.Close())
	var before, after runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&before)
	m = newMachine(t, dir)
	runtime.GC()
	runtime.ReadMemStats(&after)
	heap := int64(after.HeapAlloc) - int64(before.HeapAlloc)
	t.Logf("%d KiB of heap", heap>>10)
	if heap > 20<<20 {
		t.Errorf("%d bytes of heap", heap)
	}
	if v, ok := m.Topic("topic-09999"); !ok || v.OwnerOf(2) != node {
		t.Errorf("%+v", v)
	}
	runtime.KeepAlive(m)
}

// The first member to name a cluster founds it, and nobody names it anew; members of
// another one are refused, except those of before a recovery.
func TestTheFirstRegistrationFoundsTheCluster(t *testing.T) {
	m := newMachine(t, t.TempDir())
	a, b, c := model.ID{1}, model.ID{2}, model.ID{3}
	is := func(want model.ID) {
		t.Helper()
		if got := *m.cluster.Load(); got != want {
			t.Errorf("cluster %q, want %q", got, want)
		}
		if meta, err := metaOf(m); err != nil || meta.cluster != want {
			t.Errorf("stored cluster %q, %v; want %q", meta.cluster, err, want)
		}
	}
	m.ok(RegisterMember{ID: "newcomer"})
	is(model.ID{})
	m.ok(RegisterMember{ID: "leader", Cluster: a}, RegisterMember{ID: "newcomer"}, RegisterMember{ID: "other", Cluster: a})
	is(a)
	if err := m.do(RegisterMember{ID: "stranger", Cluster: b}); !errors.Is(err, model.ErrOtherCluster) {
		t.Errorf("a member of another cluster: %v", err)
	}
	is(a)
	m.ok(RecoverCluster{Recovery: Recovery{Cluster: c, Former: a, Index: 5}}, RegisterMember{ID: "other", Cluster: a}, RegisterMember{ID: "leader", Cluster: c})
	is(c)
	if err := m.do(RegisterMember{ID: "stranger", Cluster: b}); !errors.Is(err, model.ErrOtherCluster) {
		t.Errorf("a member of another cluster after a recovery: %v", err)
	}
	if err := m.do(RecoverCluster{}); !errors.Is(err, model.ErrInvalid) {
		t.Errorf("a recovery without id: %v", err)
	}
}
