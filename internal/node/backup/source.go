package backup

import (
	"context"
	"fmt"

	"github.com/narad-mq/narad/internal/cluster/peer"
)

// callsMax bounds the calls to sources that have not returned, including those that timed out.
const callsMax = 64

// limited is a source whose calls return when their context ends, or after peer.BackupCallMax. The
// local source needs that, because a disk read cannot be cancelled.
type limited struct {
	source peer.BackupSource
	calls  chan struct{} // one element for each call that has not returned
}

func (l limited) Backlog(ctx context.Context, from uint64) (peer.Backlog, error) {
	return call(ctx, l.calls, l.source.Backlog, from)
}

func (l limited) Extent(ctx context.Context, r peer.LogRange) (peer.Extent, error) {
	return call(ctx, l.calls, l.source.Extent, r)
}

func (l limited) Frames(ctx context.Context, r peer.LogRange) (peer.Frames, error) {
	return call(ctx, l.calls, l.source.Frames, r)
}

func call[Q, A any](ctx context.Context, calls chan struct{}, ask func(context.Context, Q) (A, error), q Q) (none A, _ error) {
	select {
	case calls <- struct{}{}:
	default:
		return none, fmt.Errorf("%d earlier reads of the sending node are still hanging", callsMax)
	}
	ctx, cancel := context.WithTimeout(ctx, peer.BackupCallMax)
	defer cancel()
	var result A
	done := make(chan error, 1)
	go func() {
		var err error
		result, err = ask(ctx, q)
		<-calls
		done <- err
	}()
	select {
	case err := <-done:
		return result, err
	case <-ctx.Done():
		return none, fmt.Errorf("no response: %w", ctx.Err())
	}
}
