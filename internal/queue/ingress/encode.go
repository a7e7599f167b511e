package ingress

import "github.com/narad-mq/narad/internal/base/model"

// EncodeRecord returns the WAL body of a message accepted for a partition. It is the inverse of
// ParseRecord.
func EncodeRecord(topic string, partition int32, r model.Record) []byte {
	rec := record{Record: r, topic: topic, partition: partition}
	return rec.AppendTo(make([]byte, 0, rec.Size()))
}
