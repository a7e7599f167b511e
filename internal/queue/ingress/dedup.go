package ingress

import (
	"crypto/rand"
	"encoding/binary"
	"sync/atomic"

	"github.com/narad-mq/narad/internal/base/model"
)

// dedupIDs gives each record that this process accepts a unique dedup id (model.DedupID).
type dedupIDs struct {
	origin uint64
	last   atomic.Uint64
}

func newDedupIDs() *dedupIDs {
	var b [8]byte
	rand.Read(b[:])
	return &dedupIDs{origin: model.SequenceDedupID(binary.BigEndian.Uint64(b[:]), 0).Origin}
}

func (n *dedupIDs) next() model.DedupID { return model.SequenceDedupID(n.origin, n.last.Add(1)) }

// mayBeStored reports whether this process or an earlier one may already have committed a record, or
// whether the WAL may contain it twice.
func (s *scheduler) mayBeStored(r *record) bool {
	return r.tried || r.DedupID.Origin != s.origin || r.AcceptedAt <= s.reappend.maybeCopiedAt
}
