package httpapi

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"strconv"
	"strings"

	"github.com/narad-mq/narad/internal/base/access"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/base/rawjson"
	"github.com/narad-mq/narad/internal/cluster/metastore"
	"github.com/narad-mq/narad/internal/cluster/peer"
	"github.com/narad-mq/narad/internal/service/request"
	"github.com/narad-mq/narad/internal/service/topics"
)

// Directory is the local replica's view of the topics.
type Directory interface {
	Topic(name string) (*model.TopicView, bool)
	// ListTopics returns at most limit topics after a name, bytewise ascending,
	// and whether there are further ones.
	ListTopics(after string, limit int) (page []*model.TopicView, more bool)
	// ConfirmGone asks the leader whether this life of a topic is over.
	ConfirmGone(ctx context.Context, name string, id model.Incarnation) (metastore.Confirmation, error)
}

// Topics changes topics: package topics, on the leader.
type Topics interface {
	// CheckCreate refuses what a request gets wrong by itself.
	CheckCreate(req topics.CreateRequest) error
	Create(ctx context.Context, req topics.CreateRequest) (*model.TopicView, error)
	Alter(ctx context.Context, name string, req topics.AlterRequest) (*model.TopicView, error)
	Delete(ctx context.Context, name string, caller access.Identity) error
}

// Pages of the topic list (TL-1).
const (
	pageDefault = 100
	pageMax     = 1000
)

type createBody struct {
	topics.CreateRequest
	Owner json.RawMessage `json:"owner"` // accepted and ignored
}

// createTopic serves POST /v1/topics (TC-1 to TC-21).
func (a *API) createTopic(c *call, be *Backends) error {
	var b createBody
	if err := a.readJSON(c, errBodyTooLarge, &b); err != nil {
		return err
	}
	if string(b.Schema) == "null" {
		return errSchemaNull
	}
	req := b.CreateRequest
	req.Caller = c.caller.Identity()
	if err := be.Topics.CheckCreate(req); err != nil {
		return err
	}
	if err := mayCreate(c, be, &req); err != nil {
		return a.audited(c, "topic.create", b.Name, 201, err)
	}
	if c.mustForward(be) {
		return a.forward(c, be, forwarded{change: peer.Change{JSON: c.body}, event: "topic.create", target: b.Name})
	}
	ctx, cancel := a.changeContext(c.req)
	defer cancel()
	view, err := be.Topics.Create(ctx, req)
	if err := a.audited(c, "topic.create", b.Name, 201, err); err != nil {
		return err
	}
	topic := view.Shown()
	if topic.Parent == "" {
		topic.Role = "" // absent in this one answer
	}
	return a.sendJSON(c, 201, topic)
}

// mayCreate checks the caller against this node's replica. A parent it lacks is the
// leader's to judge.
func mayCreate(c *call, be *Backends, req *topics.CreateRequest) error {
	if c.onBehalf {
		return nil // checked where the client arrived; the leader's own check follows
	}
	var parent *model.Topic
	if view, ok := be.Directory.Topic(req.Parent); ok {
		parent = &view.Topic
	}
	return c.caller.MayCreate(req.Name, parent)
}

// readable is the topic of the path if the caller may read it: 404 whoever asks, then
// 403 (AZ-1, TG-4, TG-5).
func readable(c *call, be *Backends) (*model.TopicView, error) {
	view, ok := be.Directory.Topic(c.topic)
	if !ok {
		return nil, model.ErrTopicNotFound
	}
	return view, c.caller.MayRead(&view.Topic)
}

// mayManage checks the caller against this node's replica. A topic it lacks is the
// leader's to judge (AZ-20).
func mayManage(c *call, be *Backends) error {
	if c.onBehalf {
		return nil // as mayCreate
	}
	view, ok := be.Directory.Topic(c.topic)
	if !ok {
		return nil
	}
	return c.caller.MayManage(&topics.Managed(be.Directory, view).Topic)
}

// listTopics serves GET /v1/topics. A page is filtered after it was cut (AZ-3), so a
// token never skips a topic and never tells of one.
func (a *API) listTopics(c *call, be *Backends) error {
	names := [...]string{"limit", "page_token", "messages"}
	var p [len(names)]param
	if err := queryParams(c.query, names[:], p[:]); err != nil {
		return err
	}
	limit, err := pageLimit(p[0])
	if err != nil {
		return err
	}
	depths, err := boolParam("messages", p[2])
	if err != nil {
		return err
	}
	type listed struct {
		model.Topic
		Messages *model.Depth `json:"messages,omitempty"`
		Partial  bool         `json:"partial,omitempty"`
	}
	page, more := be.Directory.ListTopics(p[1].value, limit)
	answer := struct {
		NextPageToken string   `json:"next_page_token"`
		Topics        []listed `json:"topics"`
	}{Topics: make([]listed, 0, len(page))}
	var views []*model.TopicView
	for _, view := range page {
		if c.caller.CanRead(&view.Topic) {
			views, answer.Topics = append(views, view), append(answer.Topics, listed{Topic: view.Shown()})
		}
	}
	if depths {
		all, err := be.Router.DescribeAll(c.req.Context(), views)
		if err != nil {
			return err
		}
		for i := range all {
			answer.Topics[i].Messages, answer.Topics[i].Partial = &all[i].Messages, all[i].Partial
		}
	}
	if more && len(page) > 0 {
		answer.NextPageToken = page[len(page)-1].Name
	}
	return a.sendJSON(c, 200, answer)
}

func pageLimit(p param) (int, error) {
	if !p.set {
		return pageDefault, nil
	}
	n, err := strconv.Atoi(p.value)
	if errors.Is(err, strconv.ErrRange) && !strings.HasPrefix(p.value, "-") {
		return pageMax, nil
	}
	if err != nil || n < 1 {
		return 0, request.Invalid("limit must be an integer of at least 1")
	}
	return min(n, pageMax), nil
}

// getTopic serves GET /v1/topics/{topic} (TG-1 to TG-8).
func (a *API) getTopic(c *call, be *Backends) error {
	names := [...]string{"partition"}
	var p [len(names)]param
	if err := queryParams(c.query, names[:], p[:]); err != nil {
		return err
	}
	partition, err := partitionParam(p[0])
	if err != nil {
		return err
	}
	view, err := readable(c, be)
	if err != nil {
		return err
	}
	d, err := be.Router.Describe(c.req.Context(), c.topic, partition)
	if err != nil {
		return err
	}
	var doc []byte
	version := 0
	if view.SchemaVersion > 0 {
		if doc, version, err = be.Schemas.LatestSchema(c.topic); err != nil {
			return err
		}
	}
	return a.sendJSON(c, 200, struct {
		model.Topic
		SchemaVersion  int                    `json:"schema_version"`
		Schema         json.RawMessage        `json:"schema,omitempty"`
		Messages       model.Depth            `json:"messages"`
		PartitionStats []model.PartitionStats `json:"partition_stats"`
		Partial        bool                   `json:"partial,omitempty"`
	}{Topic: d.View.Shown(), SchemaVersion: version, Schema: doc, Messages: d.Messages, PartitionStats: d.Stats, Partial: d.Partial})
}

// deleteTopic serves DELETE /v1/topics/{topic}.
func (a *API) deleteTopic(c *call, be *Backends) error {
	names := [...]string{"force"}
	force, err := queryFlag(c.query, names, false)
	if err != nil {
		return err
	}
	var extra []slog.Attr
	if view, ok := be.Directory.Topic(c.topic); ok {
		extra = append(extra, slog.String("incarnation", string(view.ID)))
	}
	err = mayManage(c, be)
	if err == nil && abandons(be, force, c.topic) {
		return a.abandon(c, be, "topic.delete", extra...)
	}
	if err == nil && c.mustForward(be) {
		return a.forward(c, be, forwarded{change: peer.Change{Topic: c.topic}, event: "topic.delete", target: c.topic})
	}
	if err == nil {
		ctx, cancel := a.changeContext(c.req)
		defer cancel()
		err = be.Topics.Delete(ctx, c.topic, c.caller.Identity())
	}
	if err := a.audited(c, "topic.delete", c.topic, 204, err, extra...); err != nil {
		return err
	}
	c.empty(204)
	return nil
}

// changeContext bounds a metadata change so that its answer, E-CP2 if it is still
// undecided, is sent before the connection's write timeout cuts it.
func (a *API) changeContext(r *http.Request) (context.Context, context.CancelFunc) {
	return context.WithTimeout(r.Context(), a.writeBudget)
}

// readJSON reads a strict JSON body: unknown fields, wrong types and a second
// value are refused (BODY-1), a body that is too long with over. The call keeps the
// bytes, which are what a leader elsewhere gets.
func (a *API) readJSON(c *call, over *refusal, into any) error {
	body, err := readBody(c.req, bodyMax, over, nil)
	if err != nil {
		return err
	}
	c.body = withoutBOM(body)
	if err := rawjson.DecodeStrict(c.body, "the body", into); err != nil {
		return request.InvalidJSON(err.Error())
	}
	return nil
}

// sendJSON answers with one line of JSON.
func (a *API) sendJSON(c *call, status int, v any) error {
	body, err := json.Marshal(v)
	if err != nil {
		return fmt.Errorf("encode answer: %w", err)
	}
	_ = c.send(status, typeJSON, append(body, '\n'))
	return nil
}

// withoutBOM drops the byte order mark of a JSON body that was saved on Windows.
func withoutBOM(body []byte) []byte { return bytes.TrimPrefix(body, []byte("\ufeff")) }
