package access

import "context"

// MarkSigned records that a request's connection has carried a correct signature.
func MarkSigned(ctx context.Context) {
	if c := connOf(ctx); c != nil {
		c.signed.Store(true)
	}
}

// HasSigned reports whether an earlier request on the same connection had a correct signature (SQS-16).
// That says nothing about who sent this request, so it may lift a limit but never grant a right.
func HasSigned(ctx context.Context) bool {
	c := connOf(ctx)
	return c != nil && c.signed.Load()
}
