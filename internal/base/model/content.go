package model

// Content is the part of a message that every layer stores and passes on unchanged. Its slices are
// never written to once the message is accepted.
type Content struct {
	Key     []byte // nil or empty = no key
	Payload []byte
	Attrs   Attributes `json:",omitempty"`
}

// Size returns the bytes that the content counts against size and memory bounds.
func (c *Content) Size() int { return len(c.Key) + len(c.Payload) + len(c.Attrs) }

// CopyTo returns a copy of c whose bytes are appended to *arena. Nil fields stay nil.
func (c *Content) CopyTo(arena *[]byte) Content {
	clone := func(b []byte) []byte {
		if b == nil {
			return nil
		}
		at := len(*arena)
		*arena = append(*arena, b...)
		return (*arena)[at:len(*arena):len(*arena)]
	}
	return Content{Key: clone(c.Key), Payload: clone(c.Payload), Attrs: clone(c.Attrs)}
}

// Clone returns a copy of c that keeps no larger buffer alive.
func (c *Content) Clone() Content {
	arena := make([]byte, 0, c.Size())
	return c.CopyTo(&arena)
}

// Attributes are the tagged values of a message; nil when it has none.
type Attributes []byte
