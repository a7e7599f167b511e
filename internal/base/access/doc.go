// Package access authenticates and authorizes requests on a node: grants and their patterns, the permissions that
// follow from them, and the rate-limited check of HTTP Basic credentials (docs/spec/access.md).
//
// A Caller is a user with its permissions. Each permission check is a pure function of a Caller and the target, and
// returns nil or a model.Forbidden with the text that the client sees. A nil or zero Caller has no permissions, so
// forgetting to set one denies access. With security off the caller is SecurityOff(), which has all permissions.
//
// The Authenticator turns an Authorization header into a Caller.
//
// # Cache
//
// A verified credential is cached as a MAC under a per-process secret, one entry per user, together with the users
// version at which it was read and the bcrypt hash it matched. While that version is current, a request costs one
// MAC and one map load. When the version changes, the user's record is read again. The same hash means the same
// password, so the grants are refreshed without bcrypt; a different hash, or no record, drops the entry. Changing
// one user therefore costs the others no bcrypt run. Nobody is authenticated against a metadata replica that has not
// caught up since the start.
//
// # Checks
//
// A cache miss becomes a check: one bcrypt run, shared by all requests with the same credential. Checks run on
// verifySlots goroutines, which exist only while there is work. A check is admitted first, under one lock: it takes
// a token from the username's bucket and, if that bucket was not full, one from the node's failure budget. Tokens
// are taken before the run and refunded for a correct password, so that guesses in flight count. An admitted check
// runs to its end even if every requester has gone or has waited longer than waitMax, so a retry finds its result or
// joins it.
//
// # Wrong passwords
//
// The cache reveals whether a password is correct without a check, so wrong passwords have a budget there too, per
// entry and source address. A source that has used it up is rejected whatever it sends, except on a connection that
// already authenticated with that entry, so guessing does not lock out working clients. A wrong password that is
// sent again does not count as a new guess for any budget. After a password change, failures are counted from zero,
// and the previous credential, which clients keep sending for a while, is rejected without a check.
//
// The package does not hide whether a username exists: an unknown one is rejected without bcrypt, and so faster
// (AUTH-3).
package access
