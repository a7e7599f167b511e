package access

import "time"

// Budgets of AUTH-8, AUTH-10 and AUTH-16.
const (
	userBurst   = 5
	userPeriod  = 12 * time.Second
	nodeBurst   = 32
	nodePeriod  = time.Second / 4
	sourceBurst = 32
	bucketsIdle = 1024 // buckets kept before full ones are swept
)

// bucket is a token bucket, stored as the time at which it is full again: each token taken moves that time by one
// period. Times count from the Authenticator's start, so the zero value is a full bucket.
type bucket struct {
	full time.Duration
}

// rate is the size of a bucket and the time it takes to regain one token.
type rate struct {
	burst  int
	period time.Duration
}

// The kinds of bucket.
const (
	ofUser   = iota // failures of one username (AUTH-8)
	ofNode          // failures of all usernames (AUTH-10)
	ofSource        // guesses of one source at one cached credential (AUTH-16)
)

var rates = [...]rate{ofUser: {userBurst, userPeriod}, ofNode: {nodeBurst, nodePeriod}, ofSource: {sourceBurst, userPeriod}}

// take takes one token. Pass until to giveBack to return it. If there is no token, wait is how long the bucket stays
// empty.
func (b *bucket) take(kind int, now time.Duration) (until, wait time.Duration, ok bool) {
	r := rates[kind]
	next := max(b.full, now) + r.period
	if wait := next - now - time.Duration(r.burst)*r.period; wait > 0 {
		return 0, wait, false
	}
	b.full = next
	return next, 0, true
}

// giveBack returns a token, or the part of it that the bucket has not regained yet.
func (b *bucket) giveBack(kind int, until, now time.Duration) {
	b.full -= min(max(until-now, 0), rates[kind].period)
}

func (b *bucket) isFull(now time.Duration) bool { return b.full <= now }
