package sqsapi

import (
	"bytes"
	"testing"
)

// ASCII is checked eight bytes at a time, so this tries every byte at every position of two such words.
func TestSQS50EveryByteInEveryPosition(t *testing.T) {
	for _, fill := range []string{" ", "\x7f"} {
		for at := range 20 {
			for b := range 256 {
				s, want := bytes.Repeat([]byte(fill), 20), at
				if s[at] = byte(b); b >= ' ' && b < 0x80 || b == '\t' || b == '\n' || b == '\r' {
					want = -1
				}
				if got := firstNonText(s); got != want {
					t.Fatalf("%q: %d, want %d", s, got, want)
				}
			}
		}
	}
}
