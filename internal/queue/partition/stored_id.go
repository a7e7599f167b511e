package partition

import "github.com/narad-mq/narad/internal/base/model"

// StoredID returns the model.TagID of a committed record, or the zero id if it has none.
func (p *Partition) StoredID(offset int64) (model.MessageID, error) {
	r, err := p.log.Read(offset)
	return r.Attrs.ID(), err
}
