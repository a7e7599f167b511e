package admin

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"slices"
	"strings"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/noderpc"
	"github.com/narad-mq/narad/internal/cluster/peer"
	"github.com/narad-mq/narad/internal/service/request"
	"github.com/narad-mq/narad/internal/service/topics"
)

// AlterTopic changes a topic (TA-1 to TA-18). If a step fails, the earlier ones stay applied, and the
// audit lines say which. The service fills in the request's Caller.
func (s *Service) AlterTopic(ctx context.Context, by request.Caller, name string, req topics.AlterRequest) (topic model.Topic, err error) {
	if err := req.Check(); err != nil {
		return topic, err
	}
	defer s.Leader.WaitUntilShown(ctx)
	denied := cmp.Or(s.mayManage(by, name), s.checkFormat(req.TopicSettings))
	if err = denied; err == nil {
		topic, err = alterTopic().run(ctx, s, by, peer.Change{Topic: name, Force: req.AllowCycle}, req)
	}
	groups := req.Groups()
	if err == nil {
		s.auditAlter(by, name, groups, 200, nil)
		return topic, nil
	}
	// The groups from failed on are not applied. A node that forwarded the request knows that only
	// of the last one, unless nothing was delivered (AUD-3).
	failed, earlier := 0, error(nil)
	if step, ok := errors.AsType[*stepError](err); ok {
		failed = step.applied
	} else if denied == nil && !errors.Is(err, model.ErrUnavailable) {
		failed, earlier = len(groups)-1, model.ErrOutcomeUnknown
	}
	status := request.Translate("", err).Status
	s.auditAlter(by, name, groups[:failed], status, earlier)
	s.auditAlter(by, name, groups[failed:], status, err)
	return topic, err
}

// auditAlter writes the lines of groups that share an outcome: one for the settings among them, and
// one for the schema.
func (s *Service) auditAlter(by request.Caller, topic string, groups []string, status int, err error) {
	fields := slices.DeleteFunc(slices.Clone(groups), func(name string) bool { return name == topics.SchemaGroup })
	if len(fields) > 0 {
		request.AuditStatus(s.Logger, by, "topic.alter", topic, status, err, slog.String("fields", strings.Join(fields, ",")))
	}
	if len(fields) < len(groups) {
		request.AuditStatus(s.Logger, by, "topic.schema", topic, status, err)
	}
}

func alterTopic() change[topics.AlterRequest, model.Topic] {
	return change[topics.AlterRequest, model.Topic]{op: noderpc.OpAlterTopic, name: "alter topic", status: 200,
		apply: func(s *Service, ctx context.Context, ch peer.Change, req topics.AlterRequest) (topic model.Topic, err error) {
			req.Caller, req.AllowCycle = ch.Caller, ch.Force
			applied := 0
			for _, step := range req.Steps() {
				if topic, err = shown(s.Topics.Alter(ctx, ch.Topic, step)); err != nil {
					return topic, &stepError{err, applied}
				}
				applied += len(step.Groups())
			}
			return topic, req.Check() // fails only for a forwarded request without steps
		},
	}
}

// stepError is the error of an alter on this node, with the number of groups applied before it.
type stepError struct {
	error
	applied int
}

func (e *stepError) Unwrap() error { return e.error }

// partlyApplied reports whether a part of a failed change is applied, so that it must not be retried.
func partlyApplied(err error) bool {
	step, ok := errors.AsType[*stepError](err)
	return ok && step.applied > 0
}
