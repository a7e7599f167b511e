package client

import (
	"encoding/json"
	"time"
)

// Bounds the server sets to messages and requests.
const (
	MessageBytesMax  = 1 << 20  // payload of one message
	BatchMessagesMax = 1000     // messages of one batch produce
	BatchBytesMax    = 16 << 20 // body of one batch produce, as encoded
	ReceiveMax       = 100      // messages of one Receive, handles of one batch ack
)

// AnyPartition leaves the choice of a partition to the server: by key, or in turn.
const AnyPartition = -1

// Pin ties a request to one partition. The zero Pin ties it to none.
type Pin struct{ next int } // the partition's number plus one

// Partition pins to the partition with number p; AnyPartition pins to none. The server refuses
// any other number that the topic has no partition of.
func Partition(p int) Pin { return Pin{p + 1} }

func (p Pin) set() bool { return p.next != 0 }

func (p Pin) number() int { return p.next - 1 }

// Message is one message to produce.
type Message struct {
	Key     []byte // nil or empty = no key
	Payload []byte // 1 byte to MessageBytesMax, stored byte for byte
	Pin     Pin    // the partition to store it in; wins over Key

	// IdempotencyKey names the message, in 1 to 256 bytes of text: it is stored once, however often it
	// is produced within 10 minutes. "" = it has none.
	IdempotencyKey string
}

// Place is where a message is stored: what a replay names.
type Place struct {
	Partition int   `json:"partition"`
	Offset    int64 `json:"offset"`
}

// Delivery is a message handed out: leased (Handle set) or replayed (Handle empty). Its
// Payload may share the memory of the answer it came in with the messages that
// came with it; copy what is kept for long.
type Delivery struct {
	Topic         string
	Partition     int
	Offset        int64
	Key           []byte    // nil = no key
	Payload       []byte    // the stored bytes
	Timestamp     time.Time // commit time, to the second
	Handle        string    // names this lease; "" on a replay
	DeliveryCount int       // 1 for the first delivery by the owner process; 0 on a replay

	// Raw is the payload as the response carried it: a JSON value.
	//
	// Deprecated: Use Payload, which is always the stored bytes.
	Raw json.RawMessage `json:"-"`
	// Binary reports that Raw is the base64 of a payload that is neither JSON nor text.
	//
	// Deprecated: Use !utf8.Valid(d.Payload).
	Binary bool `json:"-"`
}
