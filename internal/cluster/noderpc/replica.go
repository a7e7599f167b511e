package noderpc

import (
	"context"

	"github.com/quic-go/quic-go"

	"github.com/narad-mq/narad/internal/base/model"
)

// Replica is this node's replica of the cluster metadata. Every request and response carries the
// sender's metadata index, and the receiver waits until its own replica has reached that index. A
// node therefore never acts on older metadata than the node it acts for, and no other code has to
// handle a replica that lags briefly.
type Replica interface {
	// Index grows with every change that the replica has applied.
	Index() uint64
	// Reach waits until the replica has applied index and returns true. It returns false if ctx
	// ends first or the wait takes too long.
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

// noReplica is the Replica of a process without metadata. It is never behind.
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

// markBehind marks the context of a request that is served with older metadata than the
// requester's. It returns errGaveUp if the request has already ended.
func markBehind(ctx context.Context) (context.Context, error) {
	if ctx.Err() != nil {
		return ctx, errGaveUp
	}
	return context.WithValue(ctx, behindKey{}, true), nil
}

// Behind reports whether this node's metadata failed to catch up with the requester's in time. If
// so, something that the handler does not find may still exist.
func Behind(ctx context.Context) bool { return ctx.Value(behindKey{}) != nil }
