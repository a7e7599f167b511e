package backup

import (
	"slices"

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
