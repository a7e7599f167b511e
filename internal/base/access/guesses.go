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

// Bounds on the state kept about wrong passwords (AUTH-16, AUTH-17).
const (
	wrongMax   = 8   // remembered to recognise repeats, per user and per source
	sourcesMax = 256 // with a budget of their own, per cached user; the others share one
)

// sourceBits is how much of an IPv6 address identifies a source: one host has a whole /64.
const sourceBits = 64

// wrong holds the latest wrong credentials, as the first bytes of each mac.
type wrong [wrongMax]uint64

func (w *wrong) has(m mac) bool { return slices.Contains(w[:], binary.BigEndian.Uint64(m[:])) }

// add remembers a credential in place of the oldest.
func (w *wrong) add(m mac) {
	copy(w[1:], w[:])
	w[0] = binary.BigEndian.Uint64(m[:])
}

// conn is a client's connection.
type conn struct {
	addr   string // for the log
	source netip.Addr
	proved atomic.Pointer[verified] // the credential that it last authenticated with
	signed atomic.Bool              // it has carried a correct signature
}

type connKey struct{}

// WithConn returns the context for all requests of one connection from addr, an IP address and a port. A request
// without such a context comes from this process and is exempt from AUTH-16.
func WithConn(ctx context.Context, addr string) context.Context {
	from, _ := netip.ParseAddrPort(addr) // the zero address is as good a source as any
	source := from.Addr().Unmap()
	if source.Is6() {
		source = netip.PrefixFrom(source, sourceBits).Masked().Addr()
	}
	return context.WithValue(ctx, connKey{}, &conn{addr: addr, source: source})
}

// client returns the address that a request came from, or "" if it has no connection.
func (c *conn) client() string {
	if c == nil {
		return ""
	}
	return c.addr
}

// connOf returns a request's connection, or nil.
func connOf(ctx context.Context) *conn {
	c, _ := ctx.Value(connKey{}).(*conn)
	return c
}

// guesses limits how often a cached credential is compared with wrong ones. That needs no bcrypt run, so the
// verifier's budgets do not see it, but the response still reveals whether the password is correct.
type guesses struct {
	mu      sync.Mutex // guards everything below
	sources map[netip.Addr]*budget
	others  budget // shared by the sources beyond sourcesMax
}

// budget is the guess budget of one source.
type budget struct {
	bucket
	wrong wrong
}

// admit counts m unless it is free or a repeat. A source without a token has to wait whatever it sent, and no step
// that leads to that response depends on what it sent.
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
