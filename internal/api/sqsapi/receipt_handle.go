package sqsapi

import (
	"cmp"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"hash"
	"sync"

	"github.com/narad-mq/narad/internal/base/model"
)

// A receipt handle is the base64url of these fields, big-endian (SQS-108):
//
//	version 1 | partition 4 | offset 8 | nonce 8 | received 8 | sent 8 | MAC 16
//
// On a standard queue it settles by offset, so only the MAC keeps a consumer from deleting messages that it
// has not received. The MAC also covers the identity of the topic.
const (
	receiptVersion     = 1
	receiptFieldsBytes = 1 + 4 + 8 + 8 + 8 + 8
	receiptMACBytes    = 16
	receiptBytes       = receiptFieldsBytes + receiptMACBytes
)

// receipt is the content of a receipt handle. Times are Unix milliseconds.
type receipt struct {
	model.Handle
	receivedAt int64
	sentAt     int64
}

// expired reports whether the message is older than its queue's retention period (SQS-67).
func (r *receipt) expired(view *model.TopicView, now int64) bool {
	return view.MaxAgeMS > 0 && now-r.sentAt >= view.MaxAgeMS
}

// receiptKeys are the keys of the MAC. The first signs, and each verifies. Each is a pool of
// HMACs under that key, because making one costs more than using it.
type receiptKeys []*sync.Pool

// newReceiptKeys derives the keys from the cluster secret and the previous one, so that a handle is valid on
// every node, after a restart and while the secret is changed, and no topic stores a key. A node without
// security passes no secret: anybody may purge its queues, and the MAC only tells handles from other text.
func newReceiptKeys(secret, previous string) receiptKeys {
	derive := func(secret string) *sync.Pool {
		mac := hmac.New(sha256.New, []byte(secret))
		mac.Write([]byte("narad sqs receipt handle v1"))
		key := mac.Sum(nil)
		return &sync.Pool{New: func() any { return hmac.New(sha256.New, key) }}
	}
	if secret == "" || previous == "" { // beside a real secret, the empty one would let anybody sign
		return receiptKeys{derive(cmp.Or(secret, previous))}
	}
	return receiptKeys{derive(secret), derive(previous)}
}

// receiptCodec makes and reads the handles of one topic. It is not safe for concurrent use.
type receiptCodec struct {
	keys  receiptKeys
	topic []byte // its identity
	buf   []byte // room for a handle's fields and a whole MAC
}

// forTopic returns the codec of a topic. A restore gives it other handles, because offsets may be used again.
func (k receiptKeys) forTopic(t *model.Topic) receiptCodec {
	const room = receiptFieldsBytes + sha256.Size
	buf, id := make([]byte, room, room+32+len(t.Name)), t.ID.Bytes()
	topic := append(append(append(buf[room:], id[:]...), t.RestoreID[:]...), t.Name...)
	return receiptCodec{keys: k, topic: topic, buf: buf[:0:room]}
}

// sign appends the MAC to the fields, which lie in c.buf.
func (c *receiptCodec) sign(key *sync.Pool, fields []byte) []byte {
	mac := key.Get().(hash.Hash)
	mac.Write(fields)
	mac.Write(c.topic)
	signed := mac.Sum(fields)[:receiptBytes]
	mac.Reset()
	key.Put(mac)
	return signed
}

func (c *receiptCodec) encode(r receipt) string {
	b := binary.BigEndian.AppendUint32(append(c.buf, receiptVersion), uint32(r.Partition))
	for _, n := range [...]int64{r.Offset, r.Nonce, r.receivedAt, r.sentAt} {
		b = binary.BigEndian.AppendUint64(b, uint64(n))
	}
	return base64.RawURLEncoding.EncodeToString(c.sign(c.keys[0], b))
}

// decode returns false for any text that encode has not made for this topic.
func (c *receiptCodec) decode(handle string) (r receipt, ok bool) {
	var b [receiptBytes]byte
	if len(handle) != base64.RawURLEncoding.EncodedLen(receiptBytes) {
		return r, false
	}
	if n, err := base64.RawURLEncoding.Strict().Decode(b[:], []byte(handle)); err != nil || n != receiptBytes || b[0] != receiptVersion {
		return r, false
	}
	fields := append(c.buf, b[:receiptFieldsBytes]...)
	for _, key := range c.keys {
		ok = ok || hmac.Equal(c.sign(key, fields), b[:])
	}
	number := func(i int) int64 { return int64(binary.BigEndian.Uint64(b[5+8*i:])) }
	r.Partition = int(int32(binary.BigEndian.Uint32(b[1:])))
	r.Offset, r.Nonce, r.receivedAt, r.sentAt = number(0), number(1), number(2), number(3)
	return r, ok && r.Partition >= 0 && r.Offset >= 0 && r.Nonce > 0
}
