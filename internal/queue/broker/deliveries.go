package broker

import (
	"slices"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/storage/deliveries"
)

// holdsBack reports whether the closed partition in dir has messages that wait for a
// retry or are dying. Its position alone would count them as ready.
func (b *Broker) holdsBack(dir string, id model.Incarnation, pos model.Position) bool {
	st, _ := deliveries.Load(b.opts.FS, dir, id, pos) // an unreadable file is reported when the partition opens
	now := b.opts.Clock.Now().UnixMilli()
	return slices.ContainsFunc(st.Entries, func(e deliveries.Entry) bool { return e.NotBefore > now || e.Cause != model.Alive })
}
