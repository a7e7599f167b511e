package backup

import (
	"context"
	"math"
	"slices"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/peer"
	"github.com/narad-mq/narad/internal/queue/schedule"
)

// scheduleStart returns an offset below which an extent has no scheduled message that waits. ok is false if its
// partition has no schedule.
func scheduleStart(x peer.Extent) (offset int64, ok bool) {
	for _, f := range x.Files {
		if f.Name == schedule.StartFile {
			offset, _ = schedule.DecodeStart(f.Data) // 0 if it is damaged
			return max(offset, x.Oldest), true
		}
	}
	return 0, false
}

// filesAt returns the sidecar files for a partition whose extents at steps 1 and 4 were first and last. They are
// those of step 1, but a schedule that began later needs its start file, or its messages would never be released.
func filesAt(first, last peer.Extent) []peer.Sidecar {
	_, had := scheduleStart(first)
	if _, has := scheduleStart(last); had || !has {
		return first.Files
	}
	start := schedule.EncodeStart(first.End)
	return append(slices.Clip(first.Files), peer.Sidecar{Name: schedule.StartFile, Data: start[:]})
}

// followSchedule returns the offset from which the archive needs every record of x for its scheduled messages.
// Retention deletes such a record once the message has been released or carried forward to the end of the log. If
// that has happened since step 4, x is extended to the current end, unless it is a child's.
func (t *taker) followSchedule(ctx context.Context, v *model.TopicView, r peer.LogRange, x *peer.Extent) (needed int64, err error) {
	needed, ok := t.starts[r]
	if !ok || needed >= x.End {
		return math.MaxInt64, nil
	}
	if v.Parent != "" {
		return needed, nil
	}
	now, err := askLeader(ctx, t, r, peer.BackupSource.Extent)
	if err != nil {
		return 0, err
	}
	if start, ok := scheduleStart(now); ok && now.Oldest > needed {
		x.End, needed = max(x.End, now.End), start
	}
	return needed, t.sameLog(r, x.History, now.History)
}
