package memory

import (
	"slices"
	"testing"
)

func TestLRUEvictsTheLeastRecentlyUsedIdleEntries(t *testing.T) {
	pool := NewPool("test", 1000)
	lru := NewLRU(pool, 100)
	var evicted []string
	entry := func(name string, idle bool) *Entry {
		return lru.NewEntry(func() bool {
			if idle {
				evicted = append(evicted, name)
			}
			return idle
		})
	}
	check := func(used int64, names ...string) {
		t.Helper()
		if lru.Used() != used || pool.Used() != used || !slices.Equal(evicted, names) {
			t.Fatalf("%d bytes, %d in the pool, evicted %v; want %d and %v", lru.Used(), pool.Used(), evicted, used, names)
		}
	}
	busy, a, b, c := entry("busy", false), entry("a", true), entry("b", true), entry("c", true)
	busy.Set(20)
	a.Set(40)
	b.Set(40)
	a.Set(40)
	check(100)
	c.Set(1)
	check(61, "b")
	c.Set(500) // an entry never evicts itself
	check(520, "b", "a")
	c.Close()
	c.Set(10)
	busy.Set(0)
	check(0, "b", "a")
}
