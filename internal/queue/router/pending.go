package router

import (
	"context"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/narad-mq/narad/internal/base/model"
)

// countPending starts to ask every live member how many messages it has accepted that are not
// visible yet: any node may hold some for any topic. The function that it returns waits for the
// sums by topic id. A member that does not respond, or is of an older release, adds nothing.
func (r *Router) countPending(ctx context.Context) func() map[model.Incarnation]int64 {
	if r.Pending == nil {
		return func() map[model.Incarnation]int64 { return nil }
	}
	sums, done := r.Pending(), make(chan struct{})
	go func() {
		defer close(done)
		var mu sync.Mutex // guards sums
		var calls errgroup.Group
		calls.SetLimit(statsMax)
		for _, m := range r.Table.Members() {
			if m.Local || !m.Alive || m.Addr == "" {
				continue
			}
			calls.Go(func() error {
				counts, err := r.Peers.Pending(ctx, m.Addr)
				mu.Lock()
				defer mu.Unlock()
				for id, n := range counts {
					sums[id] += n
				}
				return err
			})
		}
		_ = calls.Wait()
	}()
	return func() map[model.Incarnation]int64 {
		<-done
		return sums
	}
}
