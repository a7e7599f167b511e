package httpapi

import (
	"log/slog"

	"github.com/narad-mq/narad/internal/service/request"
)

// audit writes the audit line of one change. For a change that another node sent here that node writes the line.
func (a *API) audit(c *call, event, target string, status int, err error, extra ...slog.Attr) {
	if !c.onBehalf {
		request.AuditStatus(a.log, c.by(), event, target, status, err, extra...)
	}
}

// audited writes the audit line of a change that is decided, and returns what refuses
// it; status is that of success.
func (a *API) audited(c *call, event, target string, status int, err error, extra ...slog.Attr) error {
	if err == nil {
		a.audit(c, event, target, status, nil, extra...)
		return nil
	}
	r := request.Translate(c.route.op, err)
	a.audit(c, event, target, r.Status, err, extra...)
	return r
}
