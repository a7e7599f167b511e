package migrate

import (
	"bytes"
	"cmp"
	"context"
	"path"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/peer"
	"github.com/narad-mq/narad/internal/queue/fanout"
	"github.com/narad-mq/narad/internal/storage/commitlog"
	"github.com/narad-mq/narad/internal/storage/position"
)

// partition is one partition log.
type partition struct {
	topic    *model.Topic
	index    int
	home     *directory
	dir      string
	segments []segment

	// The first pass sets the rest.
	hwm        int64       // high watermark stored by a clean stop; -1 after a crash
	extent     peer.Extent // its offsets, acks and cursors
	records    int64       // that can be read
	compressed bool
}

// readLog calls visit with every committed record that can be read. It returns the offset after the
// last frame, and the number of bytes that follow that frame in the newest segment.
func (m *migration) readLog(ctx context.Context, pass string, p *partition, visit func(int64, *commitlog.Record) error) (end int64, tail int, err error) {
	for _, s := range p.segments {
		b, err := m.readSegment(ctx, s)
		if err != nil {
			return 0, 0, err
		}
		end = s.base
		if tail, err = walkFrames(b, s, func(f frame, stored []byte) error {
			if s.newest() && p.hwm > 0 && f.base >= p.hwm {
				return nil // its commit failed, so its records are still in a WAL
			}
			end, p.compressed = f.base+f.count, p.compressed || f.compressed
			return m.eachRecord(f, stored, visit)
		}); err != nil {
			return 0, 0, err
		}
		m.done += s.size
		m.Progress(pass, m.done, m.logBytes)
	}
	return end, tail, nil
}

func (m *migration) checkPartition(ctx context.Context, p *partition) (err error) {
	if p.hwm, err = m.readNumber(path.Join(p.dir, "hwm"), "NHW1", "the log is read to its last intact frame"); err != nil {
		return err
	}
	acks, err := m.readAcks(p)
	if err = cmp.Or(err, m.checkNotTruncated(p)); err != nil {
		return err
	}
	end, tail, err := m.readLog(ctx, "checking", p, func(_ int64, r *commitlog.Record) error {
		p.records++
		m.repeats.stored(p.topic.ID, r)
		return nil
	})
	if err != nil {
		return err
	}
	// Offsets below the high watermark or an ack were committed, even if the log has lost them. They
	// are not used again, or an old ack would hide a new message.
	x := &p.extent
	x.End = max(end, p.hwm, acks.Committed+1)
	if n := len(acks.Ahead); n > 0 {
		x.End = max(x.End, acks.Ahead[n-1].End)
	}
	if len(p.segments) > 0 {
		x.Oldest = p.segments[0].base
	}
	if lost := x.End - x.Oldest - p.records; lost > 0 {
		m.damage(lost, "%s: %d of %d messages", p.dir, lost, x.End-x.Oldest)
	}
	if tail > 0 && x.End == end {
		m.warn("%s: the last %d bytes are left out: they are no whole frame, as after a crash during a write", p.dir, tail)
	}
	x.Files = []peer.Sidecar{{Name: position.FileName, Data: position.Encode(acks, p.topic.ID)}}
	return m.readCursors(p)
}

// checkNotTruncated finds a log that commit bb7354d has opened, which is possible while fsm.db is
// moved away. That release truncates the newest segment, and may then write its own format to it.
func (m *migration) checkNotTruncated(p *partition) error {
	if len(p.segments) == 0 {
		return nil
	}
	newest := p.segments[len(p.segments)-1]
	b, err := readSmall(newest.path)
	emptied := newest.size == 0 && newest.base == 0 && exists(path.Join(p.home.path, "identity"))
	if emptied || bytes.HasPrefix(b, []byte("NSG")) {
		m.damage(0, "%s: a later release has truncated it, and an unknown number of messages is missing", newest.path)
	}
	return err
}

// readCursors adds the cursor files of the topic's children, which format 2 reads unchanged.
func (m *migration) readCursors(p *partition) error {
	for _, child := range p.topic.Children {
		name := "fanout-" + child + ".offset"
		b, err := readSmall(path.Join(p.dir, name))
		switch {
		case err != nil:
			return err
		case fanout.Positions{}.Add(name, b):
			p.extent.Files = append(p.extent.Files, peer.Sidecar{Name: name, Data: b})
		case len(b) > 0:
			m.warn("%s is damaged: the child gets this partition's messages again, from where it was attached", path.Join(p.dir, name))
		}
	}
	return nil
}
