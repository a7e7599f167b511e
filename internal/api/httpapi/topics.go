package httpapi

import (
	"cmp"
	"strconv"

	"github.com/narad-mq/narad/internal/service/admin"
	"github.com/narad-mq/narad/internal/service/request"
	"github.com/narad-mq/narad/internal/service/topics"
)

// The handlers of topics and their children.

func (a *API) createTopic(c *call, be *Backends) error {
	var req admin.CreateTopicRequest
	if err := a.readJSON(c, errBodyTooLarge, &req); err != nil {
		return err
	}
	return c.created(be.Admin.CreateTopic(c.req.Context(), c.by(), req))
}

func (a *API) alterTopic(c *call, be *Backends) error {
	var req topics.AlterRequest
	if err := a.readJSON(c, errBodyTooLarge, &req); err != nil {
		return err
	}
	return c.ok(be.Admin.AlterTopic(c.req.Context(), c.by(), c.topic, req))
}

func (a *API) deleteTopic(c *call, be *Backends) error {
	var force bool
	if err := c.flag("force", false)(&force); err != nil {
		return err
	}
	return c.done(be.Admin.DeleteTopic(c.req.Context(), c.by(), c.topic, force))
}

func (a *API) listTopics(c *call, be *Backends) error {
	var page admin.Page
	var messages bool
	if err := cmp.Or(c.page(&page), c.flag("messages", false)(&messages)); err != nil {
		return err
	}
	return c.ok(be.Admin.ListTopics(c.req.Context(), c.by(), page, messages))
}

// page reads the query parameters of a page of topics.
func (c *call) page(into *admin.Page) error {
	names := [...]string{"limit", "page_token"}
	var p [len(names)]param
	err := queryParams(c.query, names[:], p[:])
	if into.Token = p[1].value; err != nil || !p[0].set {
		return err
	}
	// A number that is out of range comes back as the largest or the smallest int.
	if into.Limit, _ = strconv.Atoi(p[0].value); into.Limit < 1 {
		return request.Invalid("limit must be an integer of at least 1")
	}
	return nil
}

func (a *API) getTopic(c *call, be *Backends) error {
	names := [...]string{"partition"}
	var p [len(names)]param
	err := queryParams(c.query, names[:], p[:])
	partition, badPartition := partitionParam(p[0])
	if err := cmp.Or(err, badPartition); err != nil {
		return err
	}
	return c.ok(be.Admin.DescribeTopic(c.req.Context(), c.by(), c.topic, partition))
}

func (a *API) getSchema(c *call, be *Backends) error {
	return c.ok(be.Admin.SchemaHistory(c.by(), c.topic))
}

func (a *API) attachChild(c *call, be *Backends) error {
	var req admin.AttachRequest
	if err := a.readJSON(c, errAttachBody, &req); err != nil {
		return err
	}
	res, err := be.Admin.Attach(c.req.Context(), c.by(), c.topic, req)
	if _, remote := res.(topics.CreatedStub); remote {
		return c.created(res, err)
	}
	return c.ok(res, err)
}

func (a *API) listChildren(c *call, be *Backends) error {
	var partitions, confirmed bool
	if err := cmp.Or(c.flag("partitions", false)(&partitions), c.flag("confirmed", false)(&confirmed)); err != nil {
		return err
	}
	return c.ok(be.Admin.ListChildren(c.req.Context(), c.by(), c.topic, partitions, confirmed))
}

func (a *API) detachChild(c *call, be *Backends) error {
	var force bool
	if err := c.flag("force", false)(&force); err != nil {
		return err
	}
	return c.done(be.Admin.Detach(c.req.Context(), c.by(), c.topic, c.child, force))
}

// changeRemoteChild serves pause, resume and skip, whose body is optional.
func changeRemoteChild[T topics.RemoteChange](a *API, c *call, be *Backends) error {
	var req T
	if c.req.ContentLength != 0 {
		if err := a.readJSON(c, errBodyTooLarge, &req); err != nil {
			return err
		}
	}
	return c.ok(be.Admin.ChangeRemoteChild(c.req.Context(), c.by(), c.topic, c.child, req))
}
