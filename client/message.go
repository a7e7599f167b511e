package client

import (
	"encoding/json"
	"time"
)

// The server's limits on messages and requests.
const (
	MessageBytesMax  = 1 << 20  // payload of one message
	BatchMessagesMax = 1000     // messages of one batch produce
	BatchBytesMax    = 16 << 20 // body of one batch produce, as encoded
	HeadersMax       = 128      // headers of one message
	ReceiveMax       = 100      // messages of one Receive, handles of one batch ack
)

// AnyPartition lets the server choose the partition: by key, or round-robin without a key.
const AnyPartition = -1

// Pin restricts a request to one partition. The zero Pin does not restrict it.
type Pin struct{ next int } // the partition's number plus one

// Partition returns a Pin for partition p, or the zero Pin for [AnyPartition]. The server rejects a partition
// that the topic does not have.
func Partition(p int) Pin { return Pin{p + 1} }

func (p Pin) set() bool { return p.next != 0 }

func (p Pin) number() int { return p.next - 1 }

// Message is one message to produce.
type Message struct {
	Key     []byte // nil or empty = no key
	Payload []byte // 1 byte to MessageBytesMax, stored byte for byte
	Pin     Pin    // the partition to store it in; overrides Key

	// IdempotencyKey is an optional deduplication id of 1 to 256 bytes of text. A message that is produced
	// again with the same key within the topic's DedupWindow is stored only once.
	IdempotencyKey string

	// Delay keeps the message from consumers for that long after the server accepts it, and DeliverAt until
	// that time. Set at most one; each may be up to DelayMax. Without them the topic's DefaultDelay applies,
	// which a DeliverAt in the past overrides.
	Delay     time.Duration
	DeliverAt time.Time

	// Headers go with the message to its consumers. A name has 1 to 256 characters, keeps its case, and must
	// not begin with "narad-". A value is any bytes. Headers and payload share MessageBytesMax.
	Headers map[string]string

	// TTL is how long after it is due the message may still be delivered: 1 ms to 365 days, or 0 for no limit.
	// Then it is dead-lettered, or dropped if the topic has no dead-letter topic.
	TTL time.Duration
}

// Place is the position of a stored message.
type Place struct {
	Partition int   `json:"partition"`
	Offset    int64 `json:"offset"`
}

// Delivery is a message that was received (Handle is set) or replayed (Handle is empty). Payload may share
// memory with the other messages of the same response, so copy it if you keep it for long.
type Delivery struct {
	Topic         string
	Partition     int
	Offset        int64
	Key           []byte    // nil = no key
	Payload       []byte    // the stored bytes
	Timestamp     time.Time // commit time, to the second
	Handle        string    // receipt handle for Ack, Nack and Extend; "" on a replay
	DeliveryCount int       // 1 for the first delivery; 0 on a replay

	// ID is the id that the produce returned. It is "" if a node of an older release served the message.
	ID string
	// Headers are the producer's headers and trace context, and for a dead letter those that begin with "narad-".
	Headers map[string]string
	// HeaderTypes has the types of the headers that were sent as SQS message attributes of a type other than
	// String, such as "Number" or "Binary.png". Their values in Headers are the bytes that were sent.
	HeaderTypes map[string]string

	// Raw is the payload as the response carried it: a JSON value.
	//
	// Deprecated: Use Payload, which is always the stored bytes.
	Raw json.RawMessage `json:"-"`
	// Binary reports that Raw is the base64 of a payload that is neither JSON nor text.
	//
	// Deprecated: Use !utf8.Valid(d.Payload).
	Binary bool `json:"-"`
}
