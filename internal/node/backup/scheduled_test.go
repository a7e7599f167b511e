package backup

import (
	"bytes"
	"testing"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/peer"
	"github.com/narad-mq/narad/internal/queue/schedule"
)

// extentSink keeps the extent of each topic's last partition.
type extentSink struct {
	discard
	of map[string]peer.Extent
}

func (s extentSink) partition(t *model.Topic, _ int, x peer.Extent) error {
	s.of[t.Name] = x
	return nil
}

// takeExtents takes a backup and returns the extents in its archive.
func (s *stage) takeExtents(t *testing.T) (map[string]peer.Extent, error) {
	var archive bytes.Buffer
	if _, err := s.Take(t.Context(), &archive, nil); err != nil {
		return nil, err
	}
	to := extentSink{of: map[string]peer.Extent{}}
	r := reader{to: to, progress: func(done, of, _ int64) {
		if done > of {
			t.Errorf("progress is %d of %d", done, of)
		}
	}}
	return to.of, r.read(t.Context(), &archive)
}

// A message that was in a WAL when the backup began can be the first that its partition schedules.
func TestQ10ABackupHasTheScheduleThatBeganMeanwhile(t *testing.T) {
	s := newStage()
	s.at = map[string]func(*stage) error{"wal n1": func(s *stage) error { s.scheduled, s.end = map[string]int64{"a": 1}, 2; return nil }}
	got, err := s.takeExtents(t)
	if start, ok := scheduleStart(got["a"]); err != nil || !ok || start > 1 {
		t.Errorf("the schedule starts at %d, %v; %v", start, ok, err)
	}
	if _, ok := scheduleStart(got["b"]); ok {
		t.Errorf("b has %s", schedule.StartFile)
	}
}
