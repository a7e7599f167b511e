package access

import (
	"cmp"
	"maps"
	"slices"
	"sync"
)

// signedOutPerUserMax is how many signed-out tokens of one user a node remembers one by one (SES-5).
const signedOutPerUserMax = 128

// signedOut holds the session tokens that were signed out at this node and have not expired. The zero value is ready
// for use. Safe for concurrent use.
type signedOut struct {
	mu     sync.RWMutex // guards byUser and its values
	byUser map[string]*signedOutTokens
}

// signedOutTokens are those of one user.
type signedOutTokens struct {
	tokens []token // by expiry; never empty
	// All tokens that expire at or before cutoffMS are rejected. It rises when a token is dropped for lack of room, so
	// too many sign-outs end the user's older sessions, and never revive one.
	cutoffMS int64
}

func (s *signedOut) has(t *token) bool {
	s.mu.RLock()
	defer s.mu.RUnlock()
	u := s.byUser[t.username]
	return u != nil && (t.expiresAtMS <= u.cutoffMS || slices.Contains(u.tokens, *t))
}

// add records a token, and forgets the users whose tokens have all expired.
func (s *signedOut) add(t *token, nowMS int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.byUser == nil {
		s.byUser = map[string]*signedOutTokens{}
	}
	maps.DeleteFunc(s.byUser, func(_ string, u *signedOutTokens) bool { return u.tokens[len(u.tokens)-1].expiresAtMS <= nowMS })
	u := s.byUser[t.username]
	if u == nil {
		u = &signedOutTokens{}
		s.byUser[t.username] = u
	}
	at, _ := slices.BinarySearchFunc(u.tokens, t.expiresAtMS, func(e token, ms int64) int { return cmp.Compare(e.expiresAtMS, ms) })
	u.tokens = slices.Insert(u.tokens, at, *t)
	if len(u.tokens) > signedOutPerUserMax {
		u.cutoffMS = max(u.cutoffMS, u.tokens[0].expiresAtMS)
		u.tokens = slices.Delete(u.tokens, 0, 1)
	}
}
