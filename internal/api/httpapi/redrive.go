package httpapi

import (
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/service/admin"
	"github.com/narad-mq/narad/internal/service/request"
)

// startRedrive serves POST /v1/topics/{topic}/redrive, whose body is optional.
func (a *API) startRedrive(c *call, be *Backends) error {
	task, err := be.Admin.StartRedrive(c.req.Context(), c.by(), c.topic, optionalInput[admin.RedriveRequest](a, c, errBodyTooLarge))
	return c.sendJSON(202, task, err)
}

func (a *API) getRedrive(c *call, be *Backends) error {
	return c.ok(be.Admin.RedriveHistory(c.by(), c.topic))
}

func (a *API) cancelRedrive(c *call, be *Backends) error {
	names := [...]string{"id"}
	var p [len(names)]param
	if err := onceEach(c.query, names[:], p[:]); err != nil {
		return err
	}
	var id model.ID
	if id.UnmarshalText([]byte(p[0].value)) != nil || p[0].set && id.IsZero() {
		return request.Invalid("id must be the id of a redrive: 32 hexadecimal digits")
	}
	_, err := be.Admin.CancelRedrive(c.req.Context(), c.by(), c.topic, id)
	return c.done(err)
}
