package httpapi

import (
	"encoding/json"
	"fmt"
	"log/slog"
	"strings"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/service/topics"
)

type alterBody struct {
	RetentionMS   *int64          `json:"retention_ms"`
	VisibilityMS  *int64          `json:"visibility_timeout_ms"`
	MaxInFlight   *int            `json:"max_in_flight_per_partition"`
	MaxAckedAhead *int            `json:"max_acked_ahead_per_partition"`
	Replicas      *int            `json:"replicas"`
	MinInSync     *int            `json:"min_in_sync"`
	Partitions    *int            `json:"partitions"`
	Schema        json.RawMessage `json:"schema"`
	SchemaBase    *int            `json:"schema_base_version"`
}

// alterGroup is a part of an alter that commits by itself.
type alterGroup struct {
	fields string // in the audit line topic.alter; "" = the schema, which has its own
	req    topics.AlterRequest
}

// groups splits an alter into the parts that commit one after the other, in the order of
// TA-15.
func (b *alterBody) groups() []alterGroup {
	var out []alterGroup
	if b.RetentionMS != nil {
		out = append(out, alterGroup{"retention", topics.AlterRequest{RetentionMS: b.RetentionMS}})
	}
	if b.VisibilityMS != nil {
		out = append(out, alterGroup{"visibility", topics.AlterRequest{VisibilityMS: b.VisibilityMS}})
	}
	if b.MaxInFlight != nil || b.MaxAckedAhead != nil {
		out = append(out, alterGroup{"caps", topics.AlterRequest{MaxInFlight: b.MaxInFlight, MaxAckedAhead: b.MaxAckedAhead}})
	}
	if b.Replicas != nil || b.MinInSync != nil {
		out = append(out, alterGroup{"replicas", topics.AlterRequest{Replicas: b.Replicas, MinInSync: b.MinInSync}})
	}
	if b.Partitions != nil && *b.Partitions != 0 {
		out = append(out, alterGroup{"partitions", topics.AlterRequest{Partitions: b.Partitions}})
	}
	if b.Schema != nil {
		out = append(out, alterGroup{"", topics.AlterRequest{Schema: b.Schema, SchemaBase: b.SchemaBase}})
	}
	return out
}

// alterTopic serves PATCH /v1/topics/{topic}. The first group that fails answers;
// earlier ones stay applied, and the audit lines say which.
func (a *API) alterTopic(c *call, be *Backends) error {
	var b alterBody
	if err := a.readJSON(c, errBodyTooLarge, &b); err != nil {
		return err
	}
	if err := b.checkSchemaFields(); err != nil {
		return err
	}
	groups := b.groups()
	if len(groups) == 0 {
		return invalid("no field to change")
	}
	err := mayManage(c, be)
	if err == nil && c.mustForward(be) {
		return a.forwardAlter(c, be, groups)
	}
	ctx, cancel := a.changeContext(c.req)
	defer cancel()
	var view *model.TopicView
	done := 0
	for err == nil && done < len(groups) {
		g := &groups[done]
		g.req.Caller = c.caller.Identity()
		if view, err = be.Topics.Alter(ctx, c.topic, g.req); err == nil {
			done++
		}
	}
	if err != nil {
		r := translate(c.route.op, err)
		a.auditGroups(c, groups[:done], r.status, nil)
		a.auditGroups(c, groups[done:], r.status, err)
		if done > 0 {
			partly := *r
			partly.cause = fmt.Errorf("%w: %w", errPartly, err)
			return &partly
		}
		return r
	}
	a.auditGroups(c, groups, 200, nil)
	return a.sendJSON(c, 200, shown(view))
}

// auditGroups writes the lines of groups that share an outcome: one for the settings
// among them, one for the schema.
func (a *API) auditGroups(c *call, groups []alterGroup, status int, err error) {
	var fields []string
	schema := false
	for i := range groups {
		if groups[i].fields == "" {
			schema = true
		} else {
			fields = append(fields, groups[i].fields)
		}
	}
	if len(fields) > 0 {
		a.audit(c, "topic.alter", c.topic, status, err, slog.String("fields", strings.Join(fields, ",")))
	}
	if schema {
		a.audit(c, "topic.schema", c.topic, status, err)
	}
}
