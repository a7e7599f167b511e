package httpapi

import (
	"fmt"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/service/queue"
	"github.com/narad-mq/narad/internal/service/request"
)

// withQueryTTL adds the time to live that the query of a single produce asks for.
func withQueryTTL(a model.Attributes, query string) (model.Attributes, error) {
	var q [1]param
	if err := onceEach(query, []string{"ttl"}, q[:]); err != nil || !q[0].set {
		return a, err
	}
	d, err := model.ParseDuration(q[0].value)
	if err != nil || d != 0 && d.Milliseconds() == 0 {
		return nil, request.Invalid(fmt.Sprintf("ttl %.40q: want a duration with a unit, of 1ms or more, such as 90s, 10m or 7d", q[0].value))
	}
	return queue.WithTTL(a, d.Milliseconds())
}
