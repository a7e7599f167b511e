package backup

import (
	"io"
	"testing"
	"testing/synctest"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/peer"
)

// n1 is down when the backup first asks it, and is back on a blank volume at the next try.
func TestBAK3VolumeThatIsLostInTheFirstWaitFailsTheBackup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		first, blank := model.Volume{Node: "n1", Instance: model.ID{1}}, model.Volume{Node: "n1", Instance: model.ID{2}}
		s := newStage()
		s.history.Volume, s.volume, s.members[0].Instance = first, first.Instance, first.Instance
		s.at = map[string]func(*stage) error{"index n1": func(s *stage) error {
			s.at, s.end = nil, 0
			s.history.Volume, s.volume, s.members[0].Instance = blank, blank.Instance, blank.Instance
			return peer.ErrUnreached
		}}
		if _, err := s.Take(t.Context(), io.Discard, nil); err == nil {
			t.Error("the backup succeeds, with n1's WAL and logs empty")
		}
	})
}

// n2 is removed as lost, with what it accepted, while the extents are read.
func TestBAK2MemberThatIsGivenUpMeanwhileFailsTheBackup(t *testing.T) {
	s := newStage()
	s.members[1].Draining = false
	s.at = map[string]func(*stage) error{"extent a": func(s *stage) error { s.members = s.members[:1]; return nil }}
	if _, err := s.Take(t.Context(), io.Discard, nil); err == nil {
		t.Errorf("the backup succeeds without the WAL of n2: %v", s.reads)
	}
}
