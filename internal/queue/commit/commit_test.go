package commit

import (
	"context"
	"errors"
	"log/slog"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/noderpc"
	"github.com/narad-mq/narad/internal/cluster/peer"
)

var errLost = errors.New("the connection was lost")

// log is a partition in memory, and the Placement that leads to it. Like a real one, it rejects a batch with a
// known idempotency key, and stores a numbered record as often as it is sent.
type log struct {
	mu       sync.Mutex
	recs     []model.Record
	commits  []int   // records in each
	searches []int64 // since of each
	dead     bool

	before, after func(commit int) error // may fail the n-th commit, counted from 1
}

func (l *log) Leader(string, int) (Leader, string, bool, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return Local(l), "n1", !l.dead, nil
}

func (l *log) offset(s model.DedupID) int64 {
	at := slices.IndexFunc(l.recs, func(r model.Record) bool { return r.DedupID == s || s.HasKey() && r.DedupID.Name() == s.Name() })
	if at >= 0 && l.recs[at].DedupID != s {
		return model.KeyConflict
	}
	return int64(at)
}

func (l *log) Commit(_ context.Context, _ string, _ int, recs []model.Record) (first int64, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.commits = append(l.commits, len(recs)); l.before != nil {
		if err := l.before(len(l.commits)); err != nil {
			return 0, err
		}
	}
	if slices.ContainsFunc(recs, func(r model.Record) bool { return r.DedupID.HasKey() && l.offset(r.DedupID) != model.NotStored }) {
		return 0, model.ErrDuplicate
	}
	first, l.recs = int64(len(l.recs)), append(l.recs, recs...)
	if l.after != nil {
		err = l.after(len(l.commits))
	}
	return first, err
}

func (l *log) Find(_ context.Context, _ string, _ int, sources []model.DedupID, since int64) (offsets []int64, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.searches = append(l.searches, since)
	for _, s := range sources {
		offsets = append(offsets, l.offset(s))
	}
	return offsets, nil
}

func numbered(seqs ...uint64) (recs []model.Record) {
	for _, seq := range seqs {
		recs = append(recs, model.Record{DedupID: model.SequenceDedupID(7, seq)})
	}
	return recs
}

// keyed returns one record for each pair of letters: an idempotency key and a payload.
func keyed(pairs ...string) (recs []model.Record) {
	for _, p := range pairs {
		recs = append(recs, model.Record{DedupID: model.KeyDedupID(p[:1], &model.Content{Payload: []byte(p[1:])})})
	}
	return recs
}

func sized(n, bytes int) []model.Record {
	recs, payload := make([]model.Record, n), make([]byte, bytes)
	for i := range recs {
		recs[i].Payload, recs[i].DedupID = payload, model.SequenceDedupID(7, uint64(i))
	}
	return recs
}

func batch(since int64, recs []model.Record) model.Batch {
	return model.Batch{PartitionKey: model.PartitionKey{Topic: "t"}, Records: recs, Since: since}
}

func results(r model.Receipt) (all []model.Result) {
	for i := range r.Count {
		all = append(all, r.At(i))
	}
	return all
}

func stored(offset int64) model.Result { return model.Result{Outcome: model.Stored, Offset: offset} }
func duplicate(offset int64) model.Result {
	return model.Result{Outcome: model.Duplicate, Offset: offset}
}

func failAt(commit int, err error) func(int) error {
	return func(n int) error {
		if n == commit {
			return err
		}
		return nil
	}
}

// counting counts the requests that a node gets, by operation.
type counting struct {
	*noderpc.Server
	got [256]atomic.Int64
}

func (c *counting) Handle(op noderpc.Op, h noderpc.Handler, gate func([]byte) noderpc.Gate) {
	c.Server.Handle(op, func(ctx context.Context, body []byte) noderpc.Response {
		c.got[op].Add(1)
		return h(ctx, body)
	}, gate)
}

// remote serves l on loopback, with or without CommitOnce.
func remote(t *testing.T, l *log, commitOnce bool) (Leader, *counting) {
	secret, logger := []byte("secret of the tests"), slog.New(slog.DiscardHandler)
	server, err := noderpc.Listen(noderpc.ServerOptions{Addr: "127.0.0.1:0", Secret: secret, Secured: true, Clock: clock.Real(), Logger: logger})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = server.Close() })
	rpc, err := noderpc.NewClient(noderpc.ClientOptions{Name: "main", Secret: secret, Secured: true, Clock: clock.Real(), Logger: logger})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = rpc.Close() })
	mux := &counting{Server: server}
	peer.Server{RPC: mux}.ServeCommits(l)
	if commitOnce {
		peer.Server{RPC: mux}.ServeCommitOnce(Local(l))
	}
	server.Ready()
	return Remote(peer.NewClient(peer.Options{RPC: rpc, Self: "n0", Clock: clock.Real(), Logger: logger}), server.Addr()), mux
}

// The results are the same from this node, another node, and a node of a release without CommitOnce.
func TestDSP9ResultForEachRecord(t *testing.T) {
	conflict, skipped := model.Result{Outcome: model.Conflict}, model.Result{Outcome: model.Skipped}
	stream := []model.Record{{DedupID: model.StreamDedupID(1, 0, 0)}}
	for _, where := range []string{"local", "remote", "older release"} {
		t.Run(where, func(t *testing.T) {
			l := &log{}
			leader, node := Local(l), &counting{}
			if where != "local" {
				leader, node = remote(t, l, where == "remote")
			}
			for _, step := range []struct {
				name     string
				batch    model.Batch
				want     []model.Result
				searches []int64
			}{
				{"first attempt", batch(0, numbered(1, 2)), []model.Result{stored(0), stored(1)}, nil},
				{"retry", batch(5, numbered(3, 2, 4, 3)), []model.Result{stored(2), duplicate(1), stored(3), stored(2)}, []int64{5}},
				{"only duplicates", batch(6, numbered(1)), []model.Result{duplicate(0)}, []int64{6}},
				{"new keys", batch(7, keyed("a1", "b1")), []model.Result{stored(4), stored(5)}, nil},
				{"known key", batch(0, keyed("c1", "b1")), []model.Result{stored(6), duplicate(5)}, []int64{0}},
				{"reused key", batch(0, keyed("d1", "a2", "b1")), []model.Result{skipped, conflict, duplicate(5)}, []int64{0}},
				{"stream", batch(8, stream), []model.Result{stored(7)}, nil},
			} {
				receipt, err := leader(t.Context(), step.batch)
				l.mu.Lock()
				if got := results(receipt); err != nil || !slices.Equal(got, step.want) || !slices.Equal(l.searches, step.searches) {
					t.Errorf("%s: %v, %v, searched since %v; want %v, %v", step.name, got, err, l.searches, step.want, step.searches)
				}
				l.searches = nil
				l.mu.Unlock()
			}
			want := map[string][2]int64{"remote": {5, 0}, "older release": {0, 4}}[where]
			if got := [2]int64{node.got[noderpc.OpCommitOnce].Load(), node.got[noderpc.OpFind].Load()}; got != want {
				t.Errorf("served %v of CommitOnce and Find, want %v", got, want)
			}
		})
	}
}

func TestRecordsWithoutAnIDAreNotDuplicatesOfEachOther(t *testing.T) {
	receipt, err := Local(&log{})(t.Context(), batch(1, make([]model.Record, 2)))
	if got := results(receipt); err != nil || !slices.Equal(got, []model.Result{stored(0), stored(1)}) {
		t.Errorf("%v, %v", got, err)
	}
}

// An abandoned attempt is stored between a search and the commit that follows it.
func TestDSP9SearchIsRepeatedWithinItsBound(t *testing.T) {
	for late, want := range map[int]error{searchesMax - 1: nil, searchesMax: model.ErrDuplicate} {
		l := &log{}
		l.before = func(n int) error {
			if n > late {
				return nil
			}
			l.recs = append(l.recs, numbered(uint64(n))...)
			return model.ErrDuplicate
		}
		_, err := Local(l)(t.Context(), batch(1, numbered(1, 2, 3)))
		if !errors.Is(err, want) || len(l.searches) != searchesMax || err == nil && !reflect.DeepEqual(l.recs, numbered(1, 2, 3)) {
			t.Errorf("%d late attempts: %v after %d searches; stored %v", late, err, len(l.searches), l.recs)
		}
	}
}

// A request is bounded in bytes and records; a larger record goes alone.
func TestRequestsAreBounded(t *testing.T) {
	const most = peer.CommitRecordsMax
	for _, c := range []struct {
		n, size int
		want    []int
	}{
		{1, 10, []int{1}}, {4096, 1000, []int{4096}}, {20, 1 << 20, []int{7, 7, 6}}, {3, peer.CommitBytesMax + 1, []int{1, 1, 1}},
		{most, 1, []int{most}}, {most + 1, 1, []int{most, 1}},
	} {
		l := &log{}
		receipt, err := Client{Placement: l}.Try(t.Context(), batch(0, sized(c.n, c.size)))
		if err != nil || !slices.Equal(l.commits, c.want) || receipt.Count != c.n || receipt.At(c.n-1) != stored(int64(c.n-1)) {
			t.Errorf("%d records of %d bytes: commits of %v, want %v; %d results, %v", c.n, c.size, l.commits, c.want, receipt.Count, err)
		}
	}
}

func TestReceiptOfAFailedAttemptCoversWhatWasCommitted(t *testing.T) {
	receipt, err := Client{Placement: &log{before: failAt(2, errLost)}}.Try(t.Context(), batch(0, sized(20, 1<<20)))
	if receipt.Count != 7 || Classify(err) != MaybeStored {
		t.Errorf("%d results, %v", receipt.Count, err)
	}
}

func TestNoRequestFollowsAConflict(t *testing.T) {
	l, recs := &log{recs: keyed("a1")}, keyed("a2", "b1")
	recs[0].Payload = make([]byte, peer.CommitBytesMax)
	if receipt, err := (Client{Placement: l}).Try(t.Context(), batch(0, recs)); err != nil || receipt.Conflict() != 0 || len(l.recs) != 1 {
		t.Errorf("%+v, %v; %d stored", receipt, err, len(l.recs))
	}
}

// The leader is dead at first, which calls for no search. Then the response to the second request is lost.
func TestDSP9CommitRetriesAndStoresOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := &log{dead: true, after: failAt(2, errLost)}
		revived := time.Now().Add(time.Second).UnixMilli()
		time.AfterFunc(time.Second, func() { l.mu.Lock(); l.dead = false; l.mu.Unlock() })
		receipt, err := Client{Placement: l, Clock: clock.Real()}.Commit(t.Context(), batch(0, sized(20, 1<<20)))
		if err != nil || receipt.Count != 20 || !slices.Equal(l.commits, []int{7, 7, 6}) || len(l.searches) != 2 || l.searches[0] < revived {
			t.Fatalf("%d results, %v; commits of %v; searched since %v", receipt.Count, err, l.commits, l.searches)
		}
		for i, r := range results(receipt) {
			if r.Offset != int64(i) || (r.Outcome == model.Duplicate) != (i/7 == 1) {
				t.Errorf("record %d: %+v", i, r)
			}
		}
	})
}

func TestCommitGivesUp(t *testing.T) {
	const timeout = time.Minute
	spawn := func(f func()) bool { go f(); return true }
	for name, c := range map[string]struct {
		log   *log
		spawn func(func()) bool
		err   error
		kind  Failure
		after time.Duration
	}{
		"deleted topic": {&log{before: failAt(1, model.ErrIncarnation)}, spawn, model.ErrIncarnation, Permanent, 0},
		"stopped node":  {&log{}, func(func()) bool { return false }, model.ErrShuttingDown, Permanent, 0},
		"dead leader":   {&log{dead: true}, nil, model.ErrOwnerDown, NotStored, timeout},
		"hung disk":     {&log{}, func(func()) bool { return true }, context.DeadlineExceeded, MaybeStored, timeout},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), timeout)
			defer cancel()
			began := time.Now()
			_, err := Client{Placement: c.log, Clock: clock.Real(), Go: c.spawn}.Commit(ctx, batch(0, numbered(1)))
			if !errors.Is(err, c.err) || Classify(err) != c.kind || time.Since(began) != c.after {
				t.Errorf("%s: %v (kind %d) after %v", name, err, Classify(err), time.Since(began))
			}
		})
	}
}
