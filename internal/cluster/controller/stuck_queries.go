package controller

import (
	"context"
	"sync"

	"github.com/narad-mq/narad/internal/base/model"
)

// stuckQueries asks partition leaders which replicas are stuck. The queries run outside the controller loop, because
// for a partition that this node leads the response waits for the local disk, which may hang. Queries outlive a Raft
// term, and so does the limit on their number.
type stuckQueries struct {
	stuckOf func(ctx context.Context, key model.PartitionKey) []string

	mu        sync.Mutex                      // guards the fields below
	waiting   map[model.PartitionKey]string   // queries in flight, and the member that each was sent to
	responses map[model.PartitionKey][]string // received since the last call of take
}

// ask starts a query in the background. It does nothing if the partition already has a query in flight, or if the
// leader has stuckQueriesMax of them.
func (a *stuckQueries) ask(ctx context.Context, key model.PartitionKey, leader string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	owes := 0
	for _, id := range a.waiting {
		owes += one(id == leader)
	}
	if _, asked := a.waiting[key]; asked || owes >= stuckQueriesMax {
		return
	}
	a.waiting[key] = leader
	go func() {
		ctx, cancel := context.WithTimeout(ctx, stuckTimeout)
		defer cancel()
		stuck := a.stuckOf(ctx, key)
		a.mu.Lock()
		defer a.mu.Unlock()
		delete(a.waiting, key)
		if a.responses == nil {
			a.responses = map[model.PartitionKey][]string{}
		}
		a.responses[key] = stuck
	}()
}

// take returns the responses received since the previous call.
func (a *stuckQueries) take() (said map[model.PartitionKey][]string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	said, a.responses = a.responses, nil
	return said
}
