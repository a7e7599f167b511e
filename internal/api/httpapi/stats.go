package httpapi

import (
	"cmp"
	"math"

	"github.com/narad-mq/narad/internal/service/admin"
)

// The handlers of statistics.

func (a *API) getStats(c *call, be *Backends) error {
	names := [...]string{"search", "filter", "sort", "order", "limit", "offset"}
	var p [len(names)]param
	err := onceEach(c.query, names[:], p[:])
	limit, badLimit := intParam("limit", p[4], admin.StatsLimitDefault, 0, admin.StatsLimitMax)
	offset, badOffset := intParam("offset", p[5], 0, 0, math.MaxInt32)
	if err := cmp.Or(err, badLimit, badOffset); err != nil {
		return err
	}
	q := admin.StatsQuery{Search: p[0].value, Filter: p[1].value, Sort: p[2].value, Order: p[3].value, Limit: limit, Offset: offset}
	return c.ok(be.Admin.ListStats(c.req.Context(), c.by(), q))
}

func (a *API) getTopicStats(c *call, be *Backends) error {
	return c.ok(be.Admin.TopicStats(c.req.Context(), c.by(), c.topic))
}
