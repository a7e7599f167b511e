package peer

import (
	"encoding/binary"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/noderpc"
)

// Message ids follow everything that an older release reads of a response, as a count and the ids.

const messageIDBytes = len(model.MessageID{})

func appendMessageIDs(e *noderpc.Encoder, n int, id func(i int) *model.MessageID) {
	e.AppendU32(uint32(n))
	for i := range n {
		*e = append(*e, id(i)[:]...)
	}
}

// decodeMessageIDs reads the ids of n messages, if the response has them. Otherwise they stay unknown.
func decodeMessageIDs(d *noderpc.Decoder, n int, id func(i int) *model.MessageID) {
	if d.Err() != nil || !d.More() || d.Count(messageIDBytes) != n {
		return
	}
	for i := range n {
		to := id(i)
		binary.BigEndian.PutUint64(to[:], d.U64())
		binary.BigEndian.PutUint64(to[8:], d.U64())
	}
}

// appendAfterDeliveries appends the optional fields of a response with ds: the backlog count, which may
// be BacklogUnknown, and the ids.
func appendAfterDeliveries(body *[]byte, backlogged int, ds []model.Delivery) {
	e, identified := (*noderpc.Encoder)(body), !ds[0].ID.IsZero()
	if identified || backlogged != BacklogUnknown {
		e.AppendI32(int32(backlogged))
	}
	if identified {
		appendMessageIDs(e, len(ds), func(i int) *model.MessageID { return &ds[i].ID })
	}
}
