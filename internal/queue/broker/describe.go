package broker

import (
	"errors"
	"fmt"
	"io/fs"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/storage/commitlog"
	"github.com/narad-mq/narad/internal/storage/datadir"
)

// Describe returns the state of a partition that this node leads. It normally
// leaves a closed log closed; see gauges. A partition is reported as empty if it
// has no files or its directory belongs to another incarnation.
func (b *Broker) Describe(v *model.TopicView, p int) (model.PartitionStats, error) {
	out := model.PartitionStats{Index: p, OwnerNode: v.OwnerOf(p), Status: "ok"}
	if p < 0 || p >= v.Partitions {
		return out, errPartitionRange
	}
	if err := b.owns(v, p); err != nil {
		return out, err
	}
	st, err := b.gauges(v, p)
	if err != nil {
		return out, fmt.Errorf("describe %s/%d: %w", v.Name, p, err)
	}
	out.Segments, out.SizeBytes = st.Segments, st.SizeBytes
	out.OldestOffset, out.NextOffset, out.HighWatermark = st.OldestOffset, st.HighWatermark, st.HighWatermark
	out.FirstUnsettled, out.Messages = max(st.FirstUnsettled, st.OldestOffset), b.depth(v, p, &st)
	if !st.OldestSegmentAt.IsZero() {
		out.OldestSegmentAt = st.OldestSegmentAt.Unix()
	}
	if t := b.entry(v.Name); t != nil && t.id == v.ID {
		if pt := t.open(p); pt != nil && pt.Leader() != nil {
			out.BehindBytes, out.Stuck = pt.Leader().Behind(), pt.Leader().Stuck()
		}
	}
	return out, nil
}

// FirstUnsettled returns only that field of Describe, and so reads no records.
func (b *Broker) FirstUnsettled(v *model.TopicView, p int) (int64, error) {
	if err := b.owns(v, p); err != nil {
		return 0, err
	}
	st, err := b.gauges(v, p)
	return max(st.FirstUnsettled, st.OldestOffset), err
}

// logStats returns the statistics of a log, after waiting for any open or close in
// progress. clean is false for a closed log whose files do not confirm its high
// watermark.
func (b *Broker) logStats(v *model.TopicView, p int) (st commitlog.Stats, clean bool, err error) {
	t := b.entry(v.Name)
	if t == nil || t.id != v.ID || t.slot(p) == nil {
		return b.describeClosed(v.Name, v.ID, p)
	}
	if pt := t.open(p); pt != nil {
		return pt.Log().Stats(), true, nil
	}
	defer t.lock(t.slot(p))()
	if pt := t.open(p); pt != nil {
		return pt.Log().Stats(), true, nil
	}
	return b.describeClosed(v.Name, v.ID, p)
}

// describeClosed reads a closed partition's files. clean means that a graceful
// close recorded the high watermark. A directory that is missing or belongs to
// another incarnation counts as empty and clean.
func (b *Broker) describeClosed(name string, id model.Incarnation, p int) (st commitlog.Stats, clean bool, err error) {
	ours, err := b.holdsFiles(name, id)
	if err != nil || !ours {
		return st, err == nil, err
	}
	return b.describeFiles(name, p)
}

// holdsFiles reports whether this node's directory of the topic, if there is one, belongs to
// that incarnation.
func (b *Broker) holdsFiles(name string, id model.Incarnation) (bool, error) {
	dir, err := datadir.TopicDir(b.opts.DataDir, name)
	if err != nil {
		return false, err
	}
	marker, err := datadir.ReadMarker(b.opts.FS, dir)
	return err == nil && !marker.Differs(id), err
}

// describeFiles is describeClosed for a directory that holdsFiles has already
// checked.
func (b *Broker) describeFiles(name string, p int) (st commitlog.Stats, clean bool, err error) {
	dir, err := datadir.PartitionDir(b.opts.DataDir, name, p)
	if err != nil {
		return st, false, err
	}
	st, clean, err = commitlog.Describe(b.opts.FS, dir)
	if errors.Is(err, fs.ErrNotExist) {
		return commitlog.Stats{}, true, nil
	}
	return st, clean, err
}
