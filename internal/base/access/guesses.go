package access

import (
	"context"
	"encoding/binary"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// Bounds of what is kept of wrong passwords (AUTH-16, AUTH-17).
const (
	wrongMax   = 8   // told from new guesses, per user and per source
	sourcesMax = 256 // with a budget of their own, per cached user; the others share one
)

// sourceBits is how much of an IPv6 address names a source: one host has a whole /64.
const sourceBits = 64

// wrong is the latest wrong credentials, each by the first bytes of its mac.
type wrong [wrongMax]uint64

func (w *wrong) has(m mac) bool { return slices.Contains(w[:], binary.BigEndian.Uint64(m[:])) }

// add forgets the oldest.
func (w *wrong) add(m mac) {
	copy(w[1:], w[:])
	w[0] = binary.BigEndian.Uint64(m[:])
}

// conn is a client's connection.
type conn struct {
	addr   string // for the log
	source netip.Addr
	proved atomic.Pointer[verified] // the credential it was let in with last
}

type connKey struct{}

// WithConn returns the context for all requests of one connection from addr, an IP address and a
// port. What is asked under no such context comes from this process, and is not held to AUTH-16.
func WithConn(ctx context.Context, addr string) context.Context {
	from, _ := netip.ParseAddrPort(addr) // the zero address is as good a source as any
	source := from.Addr().Unmap()
	if source.Is6() {
		source = netip.PrefixFrom(source, sourceBits).Masked().Addr()
	}
	return context.WithValue(ctx, connKey{}, &conn{addr: addr, source: source})
}

// client is the address that a request came from; "" = over no connection.
func (c *conn) client() string {
	if c == nil {
		return ""
	}
	return c.addr
}

// connOf is nil for a request that came over none.
func connOf(ctx context.Context) *conn {
	c, _ := ctx.Value(connKey{}).(*conn)
	return c
}

// guesses limits how often a cached credential is compared with wrong ones. That takes no bcrypt
// run, so the verifier's budgets do not see it, and yet the answer tells right from wrong.
type guesses struct {
	mu      sync.Mutex // guards everything below
	sources map[netip.Addr]*budget
	others  budget // of the sources that found no room
}

// budget is that of one source.
type budget struct {
	bucket
	wrong wrong
}

// admit counts m unless it is free or a repeat. A source without a token waits whatever it sent,
// and nothing on the way to that answer depends on what it was.
func (g *guesses) admit(source netip.Addr, m mac, free bool, now time.Duration) (wait time.Duration) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if len(g.sources) >= sourcesMax && g.sources[source] == nil {
		maps.DeleteFunc(g.sources, func(_ netip.Addr, b *budget) bool { return b.isFull(now) })
	}
	own := g.sources[source]
	if own == nil && len(g.sources) >= sourcesMax {
		own = &g.others
	}
	var next bucket
	if own != nil {
		next = own.bucket
	}
	if _, wait, ok := next.take(ofSource, now); !ok {
		return wait
	}
	if free || own != nil && own.wrong.has(m) {
		return 0
	}
	if own == nil {
		if g.sources == nil {
			g.sources = map[netip.Addr]*budget{}
		}
		own = &budget{}
		g.sources[source] = own
	}
	own.bucket = next
	own.wrong.add(m)
	return 0
}
