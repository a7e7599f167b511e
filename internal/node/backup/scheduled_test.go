package backup

import (
	"bytes"
	"fmt"
	"strings"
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

// The message at offset 1 waits, and is carried forward to offset 3 so that retention can delete the others.
func TestQ11ABackupFollowsAMessageThatIsCarriedForward(t *testing.T) {
	for _, c := range []struct {
		topic, at string
		oldest    int64
		want      string
	}{
		{"a", "extent a", 1, "ends at 3"}, // it stays
		{"a", "extent a", 3, "ends at 4"},
		{"a", "frames a", 3, "scheduled messages of a/0"},
		{"b", "frames a", 1, "ends at 3"},
		{"b", "frames a", 3, "scheduled messages of b/0"}, // a child's end must not pass its parent's
	} {
		s := newStage()
		s.end, s.cursor, s.scheduled = 3, 4, map[string]int64{c.topic: 1}
		s.at = map[string]func(*stage) error{c.at: func(s *stage) error {
			if strings.Count(strings.Join(s.reads, ","), "extent a") > 1 { // the ends are read
				s.oldest, s.end, s.scheduled[c.topic] = c.oldest, 4, c.oldest
			}
			return nil
		}}
		extents, err := s.takeExtents(t)
		got := fmt.Sprint("ends at ", extents[c.topic].End)
		if err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, c.want) {
			t.Errorf("%+v: %s", c, got)
		}
	}
}
