package admin

import "github.com/narad-mq/narad/internal/base/model"

// checkFormat rejects settings that some member's release does not know (FMT-21). The Raft leader checks that too,
// but a leader of an older release would only report an unknown field.
func (s *Service) checkFormat(settings model.TopicSettings) error {
	if s.FormatHeldBack == nil {
		return nil
	}
	var t model.Topic
	_ = t.Set(settings) // stores every value, also after an error; the leader reports bad ones
	return s.FormatHeldBack(t.Format())
}
