package queue

import (
	"context"
	"slices"
	"strconv"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/queue/broker"
	"github.com/narad-mq/narad/internal/service/request"
)

// Errors for a batch of settlements that is out of bounds. A front end may return them early.
var (
	ErrNoHandle       = &model.Refusal{Status: 400, Code: "receipt_handle_required", Text: "receipt_handle required"}
	ErrTooManyHandles = &model.Refusal{Status: 400, Code: "too_many_receipt_handles", Text: "too many receipt_handles: more than " + strconv.Itoa(model.ScanMessagesMax)}
)

// Settler is an admitted ack, nack or extend. A front end passes the zero Handle for one that does not
// parse; that settlement is counted and fails with model.ErrBadHandle.
type Settler struct {
	s     *Service
	topic string
	// ReasonDropped is set once a nack was applied without its reason, which a leader of an older release
	// cannot keep. The front end tells the caller.
	ReasonDropped bool
}

// AdmitSettle checks the caller's grant.
func (s *Service) AdmitSettle(by request.Caller, topic string) (Settler, error) {
	if err := by.MayConsume(topic); err != nil {
		return Settler{}, err
	}
	return Settler{s: s, topic: topic}, nil
}

func malformed(s model.Settlement) bool { return s.Handle == model.Handle{} }

// One applies a settlement at its partition's leader.
func (st *Settler) One(ctx context.Context, s model.Settlement) error {
	if malformed(s) {
		st.s.opts.Router.CountRejected(broker.RejectBadHandle)
		return model.ErrBadHandle
	}
	s, err := st.prepare(ctx, s)
	if err != nil {
		return err
	}
	if err = st.s.opts.Router.Settle(ctx, st.topic, s); st.dropReason(&s, err) {
		return st.s.opts.Router.Settle(ctx, st.topic, s)
	}
	return err
}

// Many applies a batch; errs[i] is what One would have returned for list[i]. err is for the whole batch.
func (st *Settler) Many(ctx context.Context, list []model.Settlement) (errs []error, err error) {
	switch {
	case len(list) == 0:
		return nil, ErrNoHandle
	case len(list) > model.ScanMessagesMax:
		return nil, ErrTooManyHandles
	}
	valid := slices.DeleteFunc(slices.Clone(list), malformed)
	for i := range valid {
		if valid[i], err = st.prepare(ctx, valid[i]); err != nil {
			return nil, err
		}
	}
	if errs, err = st.s.opts.Router.SettleMany(ctx, st.topic, valid); err != nil {
		return nil, err
	}
	st.repeatWithoutReasons(ctx, valid, errs)
	for i, s := range list {
		if malformed(s) {
			errs = slices.Insert(errs, i, st.One(ctx, s))
		}
	}
	return errs, nil
}
