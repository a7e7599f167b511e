package model

import (
	"crypto/rand"
	"encoding/hex"
	"fmt"
)

// Incarnation is a topic's id: 16 lowercase hex characters, drawn at create and never changed. It
// tells a topic from a deleted one of the same name (TV-2). "" means unknown; see Differs.
type Incarnation string

// NewIncarnation draws a fresh incarnation id from the system's CSPRNG.
func NewIncarnation() Incarnation {
	var b [8]byte
	rand.Read(b[:]) // never fails since Go 1.24: it crashes the program instead
	return Incarnation(hex.EncodeToString(b[:]))
}

// ParseIncarnation accepts exactly 16 lowercase hex characters.
func ParseIncarnation(s string) (Incarnation, error) {
	if len(s) != 16 {
		return "", fmt.Errorf("incarnation %q: %d characters, want 16", s, len(s))
	}
	for i := range len(s) {
		c := s[i]
		if (c < '0' || c > '9') && (c < 'a' || c > 'f') {
			return "", fmt.Errorf("incarnation %q: character %d is not lowercase hex", s, i)
		}
	}
	return Incarnation(s), nil
}

// Bytes returns the id as the 8 bytes that binary formats carry; unknown is all
// zero. An id that does not parse reads as unknown.
func (i Incarnation) Bytes() (b [8]byte) {
	if len(i) == 16 {
		if raw, err := hex.DecodeString(string(i)); err == nil {
			copy(b[:], raw)
		}
	}
	return b
}

// IncarnationFromBytes is the inverse of Bytes.
func IncarnationFromBytes(b [8]byte) Incarnation {
	if b == ([8]byte{}) {
		return ""
	}
	return Incarnation(hex.EncodeToString(b[:]))
}

// Differs reports whether both ids are known and not equal. Only then is data rejected or
// quarantined for belonging to another incarnation.
func (i Incarnation) Differs(j Incarnation) bool { return i != "" && j != "" && i != j }
