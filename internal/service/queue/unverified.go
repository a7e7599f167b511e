package queue

import (
	"cmp"
	"context"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
)

// A signature covers the body, so a client that knows only the id of an access key, which is no secret, can
// make the node read one. These bounds keep such clients from taking the memory that others need (SQS-16).
const (
	// UnverifiedBytesMax is how many bytes of bodies whose signature is not checked yet one key may have.
	UnverifiedBytesMax = 8 << 20
	// UnverifiedWaitMax is how long a body waits for its turn.
	UnverifiedWaitMax = 2 * time.Second
)

var errUnverifiedBodies = &model.Refusal{Status: 429, Code: "too_many_in_flight", RetryAfter: "1",
	Text: "too many large requests with this access key are arriving on new connections; retry, and check that clients keep their connections open"}

// AdmitUnverified waits until a body of size bytes, which claims to be signed with an access key, may be
// read. It reports whether it had to wait. The front end calls release once it has checked the signature.
func (s *Service) AdmitUnverified(ctx context.Context, keyID string, size int64) (release func(), waited bool, err error) {
	pool := s.unverifiedBodies.join(keyID, UnverifiedBytesMax)
	if waited = !pool.TryAcquire(size); waited {
		limit, cancel := context.WithTimeout(ctx, UnverifiedWaitMax)
		defer cancel()
		if pool.Acquire(limit, size) != nil {
			s.unverifiedBodies.leave(keyID)
			return nil, true, cmp.Or[error](ctx.Err(), errUnverifiedBodies)
		}
	}
	return func() {
		pool.Release(size)
		s.unverifiedBodies.leave(keyID)
	}, waited, nil
}
