package deadletter

import (
	"crypto/sha256"
	"encoding/binary"
	"hash/crc32"
	"math/rand/v2"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/queue/lease"
)

// A ticket is stored with a dying message; 0 means none yet. From the lowest bit, it has the target partition, a
// hash of the target's incarnation, and random bits, of which the highest is set.
const (
	partitionBits = 20
	targetBits    = 20
	randomShift   = partitionBits + targetBits
)

func targetHash(target *model.TopicView) uint64 {
	return uint64(crc32.ChecksumIEEE([]byte(target.ID))) % (1 << targetBits)
}

// newTicket chooses the letter's partition as a produce does if the message has a key, and else by its source.
func newTicket(m *model.Message, target *model.TopicView) uint64 {
	partition := m.Partition % target.Partitions
	if len(m.Key) > 0 {
		partition = model.KeyPartition(m.Key, target.Partitions)
	}
	return 1<<63 | rand.Uint64()<<randomShift | targetHash(target)<<partitionBits | uint64(partition)
}

// partitionOf returns the partition of a ticket. ok is false if there is no ticket, or if it is for another topic,
// because the setting changed or the target was deleted and created again.
func partitionOf(ticket uint64, target *model.TopicView) (partition int, ok bool) {
	partition = int(ticket % (1 << partitionBits))
	return partition, ticket != 0 && ticket>>partitionBits%(1<<targetBits) == targetHash(target) && partition < target.Partitions
}

// dedupID returns the dedup id of the letter for one death. Every release must derive the same id.
func dedupID(source model.Incarnation, partition int, e *lease.Entry) model.DedupID {
	b := binary.BigEndian.AppendUint32([]byte("dead letter "+source), uint32(partition))
	b = binary.BigEndian.AppendUint64(b, uint64(e.DiedAt))
	sum := sha256.Sum256(binary.BigEndian.AppendUint64(b, e.Ticket))
	return model.SequenceDedupID(binary.BigEndian.Uint64(sum[:]), uint64(e.Offset))
}
