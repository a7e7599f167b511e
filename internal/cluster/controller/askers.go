package controller

import (
	"context"
	"sync"

	"github.com/narad-mq/narad/internal/base/model"
)

// askers ask the leaders of partitions which copies are stuck, beside the loop: where this node leads, the answer
// waits for its disk, which may hang. They outlive a term, and so does their bound.
type askers struct {
	stuckOf func(ctx context.Context, key model.PartitionKey) []string

	mu      sync.Mutex                      // guards what follows
	waiting map[model.PartitionKey]string   // questions under way, and to which member
	said    map[model.PartitionKey][]string // since the last take
}

// ask returns at once. It asks nothing that is under way, and no leader that owes stuckAsked answers.
func (a *askers) ask(ctx context.Context, key model.PartitionKey, leader string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	owes := 0
	for _, id := range a.waiting {
		owes += one(id == leader)
	}
	if _, asked := a.waiting[key]; asked || owes >= stuckAsked {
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
		if a.said == nil {
			a.said = map[model.PartitionKey][]string{}
		}
		a.said[key] = stuck
	}()
}

// take is what has been said since it was called last.
func (a *askers) take() (said map[model.PartitionKey][]string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	said, a.said = a.said, nil
	return said
}
