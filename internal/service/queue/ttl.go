package queue

import (
	"fmt"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/service/request"
)

// WithTTL returns a copy of a with the time to live that a producer asks for. 0 means none.
func WithTTL(a model.Attributes, ms int64) (model.Attributes, error) {
	if ms < 0 || ms > model.TTLMaxMS {
		return nil, request.Invalid(fmt.Sprintf("a ttl of %d ms, want 1 ms to 365 days, or 0 for none", ms))
	}
	return a.WithTTL(ms), nil
}
