package broker

import (
	"path"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/base/telemetry"
	"github.com/narad-mq/narad/internal/queue/dedup"
	"github.com/narad-mq/narad/internal/storage/datadir"
)

// scratchWarnEvery limits the log lines about the scratch files of idempotency keys.
const scratchWarnEvery = time.Minute

// newDedupBudget removes the scratch files of the previous process, and returns the budget of this one.
func newDedupBudget(o *Options) *dedup.Budget {
	warn := telemetry.NewLimiter(o.Clock, scratchWarnEvery)
	scratch := dedup.Scratch{FS: o.FS, Dir: path.Join(o.DataDir, datadir.Keys), Failed: func(err error) {
		warn.Warn(o.Logger, "", "cannot use a scratch file of the index of idempotency keys", "err", err)
	}}
	scratch.Clear()
	return dedup.NewBudget(o.Memory.Dedup, scratch)
}

// keyWindow returns the topic's dedup window, from the view of its last request.
func (t *topic) keyWindow() time.Duration {
	if v := t.view.Load(); v != nil {
		return v.DedupWindow()
	}
	return new(model.Topic).DedupWindow()
}
