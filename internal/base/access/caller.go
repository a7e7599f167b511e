package access

import (
	"slices"

	"github.com/narad-mq/narad/internal/base/model"
)

// Caller is the user behind a request, with that user's permissions. It is immutable and shared. A nil Caller has no
// permissions.
type Caller struct {
	identity Identity
	root     bool
	admin    bool // root included
	off      bool // security is off: there is no caller, and every check passes
	produce  []string
	consume  []string
	read     []string // includes the patterns of consume
	create   []string
	session  *token // nil unless the request carried a session token
}

// NewCaller returns a caller with a user's permissions.
func NewCaller(u model.User) *Caller {
	c := &Caller{identity: Identity{Username: u.Username}, root: u.Root, admin: u.Root || givesAdmin(u.Grants)}
	for _, g := range u.Grants {
		switch g.Action {
		case model.ActionProduce:
			c.produce = append(c.produce, g.Patterns...)
		case model.ActionConsume:
			c.consume = append(c.consume, g.Patterns...)
			fallthrough
		case model.ActionRead:
			c.read = append(c.read, g.Patterns...)
		case model.ActionCreate:
			c.create = append(c.create, g.Patterns...)
		}
	}
	return c
}

// SecurityOff is the caller of every request while security is off (AUTH-13): it has no
// name and owns nothing, and counts as root.
func SecurityOff() *Caller { return &Caller{root: true, admin: true, off: true} }

// Identity is who the caller is, for the leader to check again.
func (c *Caller) Identity() Identity {
	if c == nil {
		return Identity{}
	}
	return c.identity
}

// Username is the user's name, "" with security off.
func (c *Caller) Username() string { return c.Identity().Username }

// Root reports whether the caller is the root admin, or security is off.
func (c *Caller) Root() bool { return c != nil && c.root }

// Admin reports whether the caller may do everything: root, or a grant of admin.
func (c *Caller) Admin() bool { return c != nil && c.admin }

// Secured reports whether there is a caller at all: false with security off.
func (c *Caller) Secured() bool { return c != nil && !c.off }

// Allows reports whether a grant of the action, or admin, covers the topic. Hot
// path: it allocates nothing.
func (c *Caller) Allows(action model.Action, topic string) bool {
	if c == nil {
		return false
	}
	return c.admin || matchAny(c.patterns(action), topic)
}

func (c *Caller) patterns(action model.Action) []string {
	switch action {
	case model.ActionProduce:
		return c.produce
	case model.ActionConsume:
		return c.consume
	case model.ActionRead:
		return c.read
	case model.ActionCreate:
		return c.create
	}
	return nil
}

func matchAny(patterns []string, name string) bool {
	return slices.ContainsFunc(patterns, func(p string) bool { return Match(p, name) })
}

// owns reports whether the topic names the caller as its owner.
func (c *Caller) owns(t *model.Topic) bool {
	return c.Username() != "" && t.Owner == c.Username()
}
