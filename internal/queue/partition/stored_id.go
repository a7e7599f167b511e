package partition

import "github.com/narad-mq/narad/internal/base/model"

// StoredID returns the model.TagID of a committed record, or the zero id if it has none, and the offset that its
// producer was told.
func (p *Partition) StoredID(offset int64) (id model.MessageID, first int64, err error) {
	r, err := p.log.Read(offset)
	if first = r.Attrs.Mark().First; first < 0 {
		first = offset
	}
	return r.Attrs.ID(), first, err
}
