package noderpc

import (
	"context"

	"github.com/quic-go/quic-go"

	"github.com/narad-mq/narad/internal/base/model"
)

// Replica is how far this node's copy of the metadata is. Every request and every response
// says how far that of its sender was, and who gets it waits until its own has come as far:
// so no node acts on less than the one it acts for, and nothing else has to allow for a
// replica that is a moment behind.
type Replica interface {
	// Index grows with every change that the replica shows.
	Index() uint64
	// Reach returns true once the replica shows what that of another node did at index, at
	// once when it does already; false when ctx ends first, or it takes too long.
	Reach(ctx context.Context, index uint64) bool

	// Format is the data format that this node's requests and responses may contain.
	Format() model.DataFormat
	// MarkFormat prepares this node for data in another node's format. Unlike the index, the
	// format is never skipped: after an error the request is not run, or the response not used.
	MarkFormat(model.DataFormat) error
}

// formatShift puts a data format above 2 into the top byte of a frame's index. For format 2 the
// byte is zero, as the releases that know no other format expect.
const formatShift = 56

// stamp returns the index field of a frame that this node sends.
func stamp(r Replica) uint64 {
	if f := r.Format(); f > model.DataFormat2 {
		return uint64(f)<<formatShift | r.Index()
	}
	return r.Index()
}

// acceptStamp marks this node for the format in a received index field and returns the index (FMT-23).
func acceptStamp(r Replica, field uint64) (index uint64, err error) {
	if f := model.DataFormat(field >> formatShift); f > model.DataFormat2 {
		err = r.MarkFormat(f)
	}
	return field & (1<<formatShift - 1), err
}

// noReplica is that of a process that has none: it is never behind.
type noReplica struct{}

func (noReplica) Index() uint64                      { return 0 }
func (noReplica) Reach(context.Context, uint64) bool { return true }
func (noReplica) Format() model.DataFormat           { return model.DataFormat2 }
func (noReplica) MarkFormat(model.DataFormat) error  { return nil }

func replicaOr(r Replica) Replica {
	if r == nil {
		return noReplica{}
	}
	return r
}

// carriesIndex reports whether requests and responses on a connection carry an index: those
// of the legacy bridge do not.
func carriesIndex(conn *quic.Conn) bool {
	return conn.ConnectionState().TLS.NegotiatedProtocol != alpnV1
}

type behindKey struct{}

// behind marks the context of a request that is served by an older replica than its
// requester's. The error is errGaveUp when the request ended meanwhile.
func behind(ctx context.Context) (context.Context, error) {
	if ctx.Err() != nil {
		return ctx, errGaveUp
	}
	return context.WithValue(ctx, behindKey{}, true), nil
}

// Behind reports whether a handler runs on an older replica than its requester's, which
// could not be helped in time: what it does not find may well exist.
func Behind(ctx context.Context) bool { return ctx.Value(behindKey{}) != nil }
