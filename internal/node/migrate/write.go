package migrate

import (
	"context"
	"encoding/binary"
	"fmt"
	"io"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/node/backup"
	"github.com/narad-mq/narad/internal/queue/ingress"
	"github.com/narad-mq/narad/internal/storage/commitlog"
)

// write is the second pass.
func (m *migration) write(ctx context.Context, w io.Writer) error {
	cluster := model.NewID() // format 1 has no cluster id
	out, err := backup.NewBuilder(w, cluster, m.Now, m.Without)
	if err != nil {
		return err
	}
	if err := m.writeWALs(ctx, out, binary.BigEndian.Uint64(cluster[:])); err != nil {
		return err
	}
	var offsets int64
	for _, p := range m.logs {
		offsets += p.extent.End - p.extent.Oldest
	}
	if err := out.Manifest(m.meta.Users, offsets); err != nil {
		return err
	}
	zstd, err := commitlog.NewCodec("zstd", "")
	if err != nil {
		return err
	}
	m.done = 0
	for _, t := range m.meta.Topics {
		if err := out.Topic(t); err != nil {
			return err
		}
		for index := range t.Partitions {
			p := m.logs[model.PartitionKey{Topic: t.Name, Partition: index}]
			if p == nil {
				p = &partition{topic: &t.Topic, index: index}
			}
			if err := m.writePartition(ctx, out, p, zstd); err != nil {
				return err
			}
		}
	}
	return out.Close()
}

// writeWALs gives each record a deduplication id, so that the restored cluster stores it once even
// if it crashes meanwhile.
func (m *migration) writeWALs(ctx context.Context, out *backup.Builder, origin uint64) error {
	var seq uint64
	for _, d := range m.dirs {
		if _, err := m.readWAL(ctx, d, func(r *walRecord) error {
			switch {
			case r.seq < d.checkpoint:
			case r.Incarnation == "":
				m.report.DeletedTopics++
			case m.repeats.committed(r):
				m.report.AlreadyCommitted++
			default:
				seq++
				r.DedupID = model.SequenceDedupID(origin, seq)
				return out.Accepted(ingress.EncodeRecord(r.topic, r.partition, r.Record))
			}
			return nil
		}); err != nil {
			return err
		}
	}
	return nil
}

// writePartition compresses the records if the old log was compressed.
func (m *migration) writePartition(ctx context.Context, out *backup.Builder, p *partition, zstd commitlog.Codec) error {
	if err := out.Partition(p.extent); err != nil {
		return err
	}
	var codec commitlog.Codec
	if p.compressed {
		codec = zstd
	}
	chunker := commitlog.NewChunker(p.topic.ID, p.index, p.extent.Oldest, codec)
	next, records := p.extent.Oldest, int64(0)
	flush := func() error {
		c := chunker.Chunk()
		if len(c.Frames) == 0 {
			return nil
		}
		next = c.Next
		return out.Chunk(c)
	}
	_, _, err := m.readLog(ctx, "writing", p, func(offset int64, r *commitlog.Record) error {
		if records++; chunker.Add(offset, r) {
			return flush()
		}
		return nil
	})
	if err != nil {
		return err
	}
	if records != p.records {
		return fmt.Errorf("%s had %d readable messages and now has %d: make sure that nothing writes to it, check the disk, and migrate again", p.dir, p.records, records)
	}
	if err := flush(); err != nil || next == p.extent.End {
		return err
	}
	return out.Chunk(commitlog.Chunk{Next: p.extent.End}) // the last records are lost
}
