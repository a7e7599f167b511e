package model

import (
	"crypto/rand"
	"encoding/hex"
	"fmt"
)

// ID is 16 random bytes that identify a cluster, a data directory or a process, independently of its name. The zero
// ID means "not known yet" and differs from no other ID.
type ID [16]byte

// NewID returns a random ID.
func NewID() (id ID) {
	_, _ = rand.Read(id[:]) // never fails: it crashes the program instead
	return id
}

// IsZero reports whether the ID is unset.
func (id ID) IsZero() bool { return id == ID{} }

// Differs reports whether both are known and are not the same.
func (id ID) Differs(other ID) bool { return !id.IsZero() && !other.IsZero() && id != other }

// String is 32 hexadecimal digits, "" for the zero ID.
func (id ID) String() string {
	if id.IsZero() {
		return ""
	}
	return hex.EncodeToString(id[:])
}

// MarshalText implements encoding.TextMarshaler.
func (id ID) MarshalText() ([]byte, error) { return []byte(id.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (id *ID) UnmarshalText(b []byte) error {
	if len(b) == 0 {
		*id = ID{}
		return nil
	}
	if len(b) != hex.EncodedLen(len(id)) {
		return fmt.Errorf("%w: id of %d characters, want %d", ErrInvalid, len(b), hex.EncodedLen(len(id)))
	}
	if _, err := hex.Decode(id[:], b); err != nil {
		return fmt.Errorf("%w: id %q: %w", ErrInvalid, b, err)
	}
	return nil
}
