package commit

import (
	"context"
	"errors"
	"slices"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/peer"
)

// searchesMax limits the searches for one request. A further search is needed only when another attempt
// stores some of the records between a search and the commit that follows it.
const searchesMax = 2

// Leader commits a batch that fits into one request (see Size) at its partition's leader. If it returns nil,
// the receipt covers every record, and those that it gives an offset are durable and visible. The caller may
// then reuse the slice of records, but not their content.
//
// model.ErrIncarnation rejects a batch for another incarnation of the topic, and model.ErrNotEnoughReplicas
// one for a partition with too few in-sync replicas.
type Leader func(ctx context.Context, b model.Batch) (model.Receipt, error)

// Local returns the Leader that commits to this node's broker.
func Local(broker peer.Committer) Leader {
	return func(ctx context.Context, b model.Batch) (model.Receipt, error) { return commitOnce(ctx, broker, b) }
}

// Remote returns the Leader that commits to the node at addr, in one request. A node whose release lacks that
// request gets the searches and commits one by one.
func Remote(peers *peer.Client, addr string) Leader {
	return func(ctx context.Context, b model.Batch) (model.Receipt, error) {
		if isRetry(b) || hasKeys(b) {
			if receipt, err := peers.CommitOnce(ctx, addr, b); !errors.Is(err, peer.ErrUnsupported) {
				return receipt, err
			}
		}
		return commitOnce(ctx, node{peers, addr}, b)
	}
}

// storedIDs is a local broker. A record that was appended again, as a scheduled one is, stores the id and the
// offset that its producer was told. A duplicate is told the same.
type storedIDs interface {
	StoredID(topic string, partition int, offset int64) (id model.MessageID, first int64)
}

// node is the broker of another node.
type node struct {
	peers *peer.Client
	addr  string
}

func (n node) Commit(ctx context.Context, topic string, partition int, recs []model.Record) (int64, error) {
	return n.peers.Commit(ctx, n.addr, topic, partition, recs)
}

func (n node) Find(ctx context.Context, topic string, partition int, ids []model.DedupID, since int64) ([]int64, error) {
	return n.peers.Find(ctx, n.addr, topic, partition, ids, since)
}

func hasKeys(b model.Batch) bool { return b.Records[0].DedupID.HasKey() }

// isRetry reports whether the log has to be searched before the commit. A partition checks idempotency keys
// and streams by itself.
func isRetry(b model.Batch) bool {
	return b.Since != 0 && !hasKeys(b) && !b.Records[0].DedupID.InStream()
}

// commitOnce commits the records that the partition does not have.
func commitOnce(ctx context.Context, to peer.Committer, b model.Batch) (model.Receipt, error) {
	if !isRetry(b) {
		first, err := to.Commit(ctx, b.Topic, b.Partition, b.Records)
		if !hasKeys(b) || !errors.Is(err, model.ErrDuplicate) {
			return model.Receipt{Count: len(b.Records), First: first}, err
		}
	}
	r := model.Receipt{Count: len(b.Records), Results: slices.Repeat([]model.Result{{Outcome: model.Skipped}}, len(b.Records))}
	err := model.ErrDuplicate
	// The search is repeated here because a caller that sees a failure may reroute to a second partition.
	for n := 0; n < searchesMax && errors.Is(err, model.ErrDuplicate); n++ {
		if err = search(ctx, to, b, r.Results); err == nil && r.Conflict() < 0 {
			err = commitSkipped(ctx, to, b, r.Results)
		}
	}
	return r, err
}

// search looks for the records that are still Skipped, and marks the duplicates and conflicts.
func search(ctx context.Context, to peer.Committer, b model.Batch, results []model.Result) error {
	ids := make([]model.DedupID, 0, len(results))
	for i := range results {
		if results[i].Outcome == model.Skipped {
			ids = append(ids, b.Records[i].DedupID)
		}
	}
	offsets, err := to.Find(ctx, b.Topic, b.Partition, ids, b.Since)
	if err != nil {
		return err
	}
	for i := range results {
		if results[i].Outcome != model.Skipped {
			continue
		}
		if offsets[0] >= 0 {
			results[i] = model.Result{Outcome: model.Duplicate, Offset: offsets[0]}
			if ids, ok := to.(storedIDs); ok && hasKeys(b) {
				results[i].FirstID, results[i].Offset = ids.StoredID(b.Topic, b.Partition, offsets[0])
			}
		} else if offsets[0] == model.KeyConflict {
			results[i].Outcome = model.Conflict
		} else if offsets[0] == model.KeyCancelled {
			results[i] = model.Result{Outcome: model.Conflict, Offset: model.KeyCancelled}
		}
		offsets = offsets[1:]
	}
	return nil
}

// commitSkipped commits the records that are still Skipped. A dedup id that occurs twice is stored once: a
// killed process may leave both a record and its copy in the WAL.
func commitSkipped(ctx context.Context, to peer.Committer, b model.Batch, results []model.Result) error {
	recs := make([]model.Record, 0, len(results))
	at := make([]int64, len(results)) // each record's index in recs
	seen := map[model.DedupID]int64{}
	for i, r := range b.Records {
		if results[i].Outcome != model.Skipped {
			continue
		}
		if _, again := seen[r.DedupID]; !again || r.DedupID == (model.DedupID{}) {
			seen[r.DedupID], recs = int64(len(recs)), append(recs, r)
		}
		at[i] = seen[r.DedupID]
	}
	if len(recs) == 0 {
		return nil
	}
	first, err := to.Commit(ctx, b.Topic, b.Partition, recs)
	for i := range results {
		if err == nil && results[i].Outcome == model.Skipped {
			results[i] = model.Result{Outcome: model.Stored, Offset: first + at[i]}
		}
	}
	return err
}
