package ingress

import (
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/storage/wal"
)

// stamp adds the attributes that depend on the time of the accept. A message may wait in the WAL for
// long, so its commit time will not do.
func stamp(a model.Attributes, view *model.TopicView, now int64) model.Attributes {
	if view.MaxAgeMS > 0 && a.SentAt() == 0 {
		a = a.WithSentAt(now)
	}
	return a.StartTTL(now)
}

// keepTraces adds the trace context that came unasked to the records that have none. Such a context never
// changes the outcome of a produce: it is left out while the cluster is in data format 2, and where the
// record has no room for it. attributed says that the produce has obtained format 3.
func (in *Ingress) keepTraces(records []record, ms []Message, attributed bool) {
	for i := range ms {
		r, trace := &records[i], ms[i].Trace
		if trace == nil || r.Attrs.Headers(model.TagTrace) != nil {
			continue
		}
		if !attributed && (in.format == nil || in.format() < model.DataFormat3) {
			return
		}
		without := r.Attrs
		if r.Attrs = without.With(model.TagTrace, trace); r.Size() > wal.BodyMax || r.CheckAttributes() != nil {
			r.Attrs = without
		}
	}
}

// reportKeyedIDs gives the producers of committed messages with idempotency keys their ids, which depend
// on the positions.
func reportKeyedIDs(records []record, ms []Message, places []Position) {
	for i := range ms {
		if r, at := &records[i], places[i]; ms[i].ID != nil && r.DedupID.HasKey() {
			*ms[i].ID = r.MessageID(r.DedupID, r.Incarnation, at.Partition, at.Offset)
		}
	}
}
