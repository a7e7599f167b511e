package queue

import (
	"context"
	"errors"
	"strings"
	"unicode/utf8"

	"github.com/narad-mq/narad/internal/base/model"
)

// allowTerms checks the lease terms of a consume, and that every node knows them.
func (s *Service) allowTerms(ctx context.Context, req *model.ConsumeRequest) error {
	if err := req.Check(); err != nil {
		return err
	}
	if _, err := s.topic(req.Topic); err != nil {
		return err
	}
	return s.requireFormat3(ctx)
}

// requireFormat3 returns nil once the cluster may use delays, dead letters, chosen leases and cancellation.
func (s *Service) requireFormat3(ctx context.Context) error {
	if s.opts.RequireFormat == nil {
		return nil
	}
	return s.opts.RequireFormat(ctx, model.DataFormat3)
}

// prepare checks what a settlement asks for beyond its op, and returns it as the leader gets it (Q-2,
// A reason alone needs no new data format, so that reporting an error never ends a rollback.
func (st *Settler) prepare(ctx context.Context, s model.Settlement) (model.Settlement, error) {
	if s.Plain() {
		return s, nil
	}
	s.Reason = shortReason(s.Reason)
	if err := s.Check(); err != nil {
		return s, err
	}
	view, err := st.s.topic(st.topic)
	switch {
	case err != nil:
		return s, err
	case s.Dead && view.DeadLetterTopic == "" && view.MaxDeliveries == 0:
		return s, model.ErrNoDeadLetterTopic
	case s.Op == model.Nack && s.After == 0 && len(view.RetryBackoffMS) == 0:
		s.Timed = false // it asks for what a plain nack does
	}
	if s.Timed || s.Dead || s.NeedsPosition() {
		err = st.s.requireFormat3(ctx)
	}
	return s, err
}

// shortReason returns valid UTF-8 of at most model.ReasonBytesMax. A longer reason is cut, because it is
// usually an error's text, and rejecting it would lose the nack.
func shortReason(reason string) string {
	reason = strings.ToValidUTF8(reason, "\ufffd")
	if len(reason) <= model.ReasonBytesMax {
		return reason
	}
	end := model.ReasonBytesMax
	for !utf8.RuneStart(reason[end]) {
		end--
	}
	return reason[:end]
}

// dropReason removes the reason from s if that alone made an older leader reject s with err.
func (st *Settler) dropReason(s *model.Settlement, err error) bool {
	without := *s
	if without.Reason = ""; s.Reason == "" || !without.Plain() || !errors.Is(err, model.ErrHeldBack) {
		return false
	}
	*s, st.ReasonDropped = without, true
	return true
}

// repeatWithoutReasons sends the settlements of list again for which dropReason holds, and updates errs.
func (st *Settler) repeatWithoutReasons(ctx context.Context, list []model.Settlement, errs []error) {
	var again []model.Settlement
	var indexes []int
	for i := range list {
		if st.dropReason(&list[i], errs[i]) {
			again, indexes = append(again, list[i]), append(indexes, i)
		}
	}
	if len(again) == 0 {
		return
	}
	results, err := st.s.opts.Router.SettleMany(ctx, st.topic, again)
	for k, i := range indexes {
		if errs[i] = err; err == nil {
			errs[i] = results[k]
		}
	}
}
