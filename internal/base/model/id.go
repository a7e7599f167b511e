package model

import (
	"crypto/rand"
	"encoding/hex"
	"fmt"
)

// ID is 16 random bytes that tell one cluster, one data directory or one process from
// every other, whatever their names are. The zero ID is "none yet", which is no difference.
type ID [16]byte

// NewID makes one up.
func NewID() (id ID) {
	_, _ = rand.Read(id[:]) // it never fails: the process ends instead
	return id
}

// IsZero reports whether there is none yet.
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
