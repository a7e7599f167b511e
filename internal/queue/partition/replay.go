package partition

import (
	"math"
	"slices"

	"github.com/narad-mq/narad/internal/base/model"
)

// replayPage reads up to limit consecutive visible messages from an offset on, within
// model.PeekBytesMax unless the first alone is larger. It stops before a damaged record. Errors are
// about the first offset, as with Read.
func (p *Partition) replayPage(from int64, limit int) (page model.PeekPage, err error) {
	from = p.passHidden(from, math.MaxInt64)
	visible := p.log.HighWatermark() - from
	if from < 0 || visible <= 0 {
		return page, nil
	}
	records, err := p.log.ReadRun(nil, from, int(min(visible, int64(limit), model.PeekMessagesMax)), model.PeekBytesMax)
	records = slices.DeleteFunc(records, isHidden)
	page.Messages = make([]model.Peeked, len(records))
	for i := range records {
		m := p.message(&records[i])
		m.Content = m.Clone() // otherwise the page would keep whole frames alive
		page.Messages[i] = model.Peeked{Message: m, Size: len(m.Payload)}
	}
	return page, err
}
