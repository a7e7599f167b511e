package migrate

import (
	"crypto/sha256"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/storage/commitlog"
)

// candidatesMax bounds the WAL records that are looked for in the logs; all others are kept. Each
// WAL gets an equal share for its oldest records, which are the ones that were dispatched first.
const candidatesMax = 1 << 18

// duplicates finds WAL records past the checkpoint that are already committed. Format 1 stored no
// record id, so only content can tell, and only if it is unique: it appears once in all WALs and
// once in the topic, and was committed after it was accepted. Any other record is kept, because a
// duplicate is allowed and a loss is not.
type duplicates map[model.Incarnation]map[contentHash]*sightings

type contentHash [16]byte

type sightings struct {
	acceptedAt, committedAt int64
	inWALs, inLogs          int64
}

func hashContent(key, payload []byte) contentHash {
	k, p := sha256.Sum256(key), sha256.Sum256(payload)
	sum := sha256.Sum256(append(k[:], p[:]...))
	return contentHash(sum[:])
}

func (d duplicates) find(topic model.Incarnation, key, payload []byte) *sightings {
	if d[topic] == nil {
		return nil
	}
	return d[topic][hashContent(key, payload)]
}

// watch makes a record a candidate. All calls come before those of accepted and stored.
func (d duplicates) watch(r *walRecord) {
	if d[r.Incarnation] == nil {
		d[r.Incarnation] = map[contentHash]*sightings{}
	}
	d[r.Incarnation][hashContent(r.Key, r.Payload)] = &sightings{acceptedAt: r.AcceptedAt}
}

func (d duplicates) accepted(r *walRecord) error {
	if s := d.find(r.Incarnation, r.Key, r.Payload); s != nil {
		s.inWALs++
	}
	return nil
}

func (d duplicates) stored(topic model.Incarnation, r *commitlog.Record) {
	if s := d.find(topic, r.Key, r.Payload); s != nil {
		s.inLogs, s.committedAt = s.inLogs+1, r.CommittedAt
	}
}

func (d duplicates) committed(r *walRecord) bool {
	s := d.find(r.Incarnation, r.Key, r.Payload)
	return s != nil && s.inWALs == 1 && s.inLogs == 1 && s.committedAt >= s.acceptedAt
}
