package loadgen

import (
	"fmt"
	"math/rand/v2"
)

// SizeMin is the smallest size for NewMessage: the send time and the JSON around it.
const SizeMin = 40

// template is a fixed-size payload whose send time can be overwritten: {"t":<19 digits>,"p":"<random
// letters>"}.
type template []byte

const stampAt = len(`{"t":`)

// NewMessage returns size bytes of JSON with room for the send time.
func NewMessage(size int) []byte {
	b := fmt.Appendf(make([]byte, 0, size), `{"t":%d,"p":"`, int64(1e18)) // JSON even before it is stamped: other payloads travel as base64
	const alphabet = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_"
	for len(b) < size-2 {
		b = append(b, alphabet[rand.IntN(len(alphabet))])
	}
	return append(b, `"}`...)
}

// stamp sets the send time, nanoseconds since the epoch: 19 digits until 2286. A message
// from a file stays as it is.
func (t template) stamp(ns int64) {
	if stampOf(t) == 0 {
		return
	}
	for i := stampAt + 18; i >= stampAt; i-- {
		t[i] = byte('0' + ns%10)
		ns /= 10
	}
}

// stampOf returns the send time, or 0 if the payload is not a template.
func stampOf(p []byte) (ns int64) {
	if len(p) < stampAt+19 {
		return 0
	}
	for _, c := range p[stampAt : stampAt+19] {
		if c < '0' || c > '9' {
			return 0
		}
		ns = ns*10 + int64(c-'0')
	}
	return ns
}
