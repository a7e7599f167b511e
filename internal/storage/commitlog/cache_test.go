package commitlog

import (
	"bytes"
	"testing"

	"github.com/narad-mq/narad/internal/base/memory"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/testing/disktest"
)

// Blocks and source indexes of many logs stay within one pool, and searches are right all the same.
func TestCachesOfAllLogsShareThePool(t *testing.T) {
	pool := memory.NewPool("cache", 128<<10)
	cache := NewPooledCache(pool, 0)
	source := func(i int) model.DedupID { return model.SequenceDedupID(uint64(i+1), 1) }
	const records = 1000
	var logs []*Log
	for range 30 {
		l := openTest(t, disktest.NewSim(1), func(o *Options) { o.Cache = cache })
		logs = append(logs, l)
		for first := 0; first < records; first += 100 {
			recs := make([]Record, 100)
			for i := range recs {
				recs[i] = Record{Content: model.Content{Payload: []byte("m")}, DedupID: source(first + i)}
			}
			if _, err := l.Commit(recs); err != nil {
				t.Fatal(err)
			}
		}
	}
	for range 2 {
		for i, l := range logs {
			if at, err := l.Find(t.Context(), []model.DedupID{source(records - 1)}, 0, 0); err != nil || at[0] != records-1 {
				t.Fatalf("log %d: found at %v: %v", i, at, err)
			}
			held := cache.Used()
			for _, l := range logs {
				held += int64(l.sources.bytes)
			}
			if held == 0 || held > pool.Size() || held != pool.Used() {
				t.Fatalf("%d bytes are cached; the pool counts %d of %d", held, pool.Used(), pool.Size())
			}
		}
	}
	for _, l := range logs {
		if err := l.Close(); err != nil {
			t.Fatal(err)
		}
	}
	if used := pool.Used(); used != 0 {
		t.Errorf("closed logs hold %d bytes", used)
	}
}

// A cached record would otherwise keep a whole request body in memory, and count for a few bytes.
func TestCacheDoesNotReferToTheCallersBuffer(t *testing.T) {
	l := openTest(t, disktest.NewSim(1), func(o *Options) { o.Cache = NewCache(0, 0) })
	defer l.Close()
	_, _ = l.Read(0) // a log that is read caches its commits
	body := []byte("keypayload")
	if _, err := l.Commit([]Record{{Content: model.Content{Key: body[:3], Payload: body[3:]}}}); err != nil || l.opt.Cache.Used() == 0 {
		t.Fatalf("the commit was not cached: %v", err)
	}
	clear(body)
	if s, err := l.Read(0); err != nil || !bytes.Equal(s.Key, []byte("key")) || !bytes.Equal(s.Payload, []byte("payload")) {
		t.Errorf("read %q, %q: %v", s.Key, s.Payload, err)
	}
}

// Used is the bytes of decoded records cached now.
func (c *Cache) Used() int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.used
}
