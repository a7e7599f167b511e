package access

import (
	"crypto/subtle"
	"maps"
	"sync"
	"sync/atomic"
)

// cacheMax bounds the cached credentials. Past it, an arbitrary entry is evicted, which costs that user one bcrypt
// run.
const cacheMax = 4096

// mac represents a credential: HMAC-SHA-256 of username, colon and password under a per-process secret.
type mac [32]byte

// verified is a user's correct credential. All fields except state and guesses are immutable.
type verified struct {
	mac     mac                        // zero = none verified since the password was changed
	hash    string                     // of the user's password
	former  mac                        // the previous correct credential; zero = unknown
	state   atomic.Pointer[grantState] // nil while mac is zero
	guesses guesses
}

// grantState is the user as of a users version.
type grantState struct {
	version uint64 // loaded before the record was read
	caller  *Caller
}

func newVerified(m mac, hash string, version uint64, c *Caller) *verified {
	v := &verified{mac: m, hash: hash}
	v.state.Store(&grantState{version: version, caller: c})
	return v
}

// is compares in constant time.
func (v *verified) is(m mac) bool { return subtle.ConstantTimeCompare(v.mac[:], m[:]) == 1 }

// was reports whether m was correct until the password was changed.
func (v *verified) was(m mac) bool { return subtle.ConstantTimeCompare(v.former[:], m[:]) == 1 }

// follow copies from prior which credential v's password has replaced.
func (v *verified) follow(prior *verified) {
	v.former = prior.former
	if prior.hash != v.hash {
		v.former = prior.mac
	}
}

// cache holds one verified credential per user. A read is one map load without a lock. Every change replaces the
// map, which is cheap next to the bcrypt run that precedes it.
type cache struct {
	mu      sync.Mutex // serialises changes
	entries atomic.Pointer[map[string]*verified]
}

func newCache() *cache {
	c := &cache{}
	c.entries.Store(&map[string]*verified{})
	return c
}

func (c *cache) get(username []byte) *verified { return (*c.entries.Load())[string(username)] }

func (c *cache) put(username string, v *verified) {
	c.mu.Lock()
	defer c.mu.Unlock()
	next := maps.Clone(*c.entries.Load())
	if prior, known := next[username]; known {
		v.follow(prior)
	} else if len(next) >= cacheMax {
		for other := range next {
			delete(next, other)
			break
		}
	}
	next[username] = v
	c.entries.Store(&next)
}

// replace swaps v for next, unless a newer entry has replaced v. A nil next removes v.
func (c *cache) replace(username string, v, next *verified) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if (*c.entries.Load())[username] != v {
		return
	}
	entries := maps.Clone(*c.entries.Load())
	if next == nil {
		delete(entries, username)
	} else {
		next.follow(v)
		entries[username] = next
	}
	c.entries.Store(&entries)
}
