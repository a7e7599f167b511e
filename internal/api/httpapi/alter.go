package httpapi

import (
	"fmt"
	"log/slog"
	"slices"
	"strings"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/service/request"
	"github.com/narad-mq/narad/internal/service/topics"
)

// alterTopic serves PATCH /v1/topics/{topic}. The first step that fails ends it;
// earlier ones stay applied, and the audit lines say which.
func (a *API) alterTopic(c *call, be *Backends) error {
	req := topics.AlterRequest{Caller: c.caller.Identity()}
	if err := a.readJSON(c, errBodyTooLarge, &req); err != nil {
		return err
	}
	if err := req.Check(); err != nil {
		return err
	}
	groups := req.Groups()
	err := mayManage(c, be)
	if err == nil && c.mustForward(be) {
		return a.forwardAlter(c, be, groups)
	}
	ctx, cancel := a.changeContext(c.req)
	defer cancel()
	var view *model.TopicView
	done := 0
	for _, step := range req.Steps() {
		if err == nil {
			view, err = be.Topics.Alter(ctx, c.topic, step)
		}
		if err == nil {
			done += len(step.Groups())
		}
	}
	if err != nil {
		r := request.Translate(c.route.op, err)
		a.auditGroups(c, groups[:done], r.Status, nil)
		a.auditGroups(c, groups[done:], r.Status, err)
		if done > 0 {
			partly := *r
			partly.Cause = fmt.Errorf("%w: %w", errPartly, err)
			return &partly
		}
		return r
	}
	a.auditGroups(c, groups, 200, nil)
	return a.sendJSON(c, 200, view.Shown())
}

// auditGroups writes the lines of groups that share an outcome: one for the settings
// among them, one for the schema.
func (a *API) auditGroups(c *call, groups []string, status int, err error) {
	fields := slices.DeleteFunc(slices.Clone(groups), func(name string) bool { return name == topics.SchemaGroup })
	if len(fields) > 0 {
		a.audit(c, "topic.alter", c.topic, status, err, slog.String("fields", strings.Join(fields, ",")))
	}
	if len(fields) < len(groups) {
		a.audit(c, "topic.schema", c.topic, status, err)
	}
}
