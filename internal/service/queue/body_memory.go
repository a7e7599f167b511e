package queue

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/narad-mq/narad/internal/base/memory"
	"github.com/narad-mq/narad/internal/base/model"
)

// A produce takes its memory from the node's budget before it reads its body, and returns it with
// the response. While it waits, the body stays in the client and in TCP's buffers (LIM-16).
const (
	// bodyFree is the memory that a produce may use without asking. http.max_connections bounds
	// the sum, and small messages never queue behind large ones.
	bodyFree = 32 << 10
	// bodyWaitMax is how long a produce waits for memory before it is rejected.
	bodyWaitMax = 5 * time.Second
	// topicQuarters of the pool is the most that one topic's produces may hold or queue for, so
	// that a topic that is overloaded or unavailable leaves room for the others.
	topicQuarters = 3

	bodyCopies      = 2   // the body as read, and its encoding for the WAL or another node
	messageOverhead = 512 // bytes of bookkeeping for each message of a batch
	messageBytesMin = len(`{"payload":0},`)

	// budgetStep is the unit in which a batch body takes from the budget for large bodies, and the
	// size up to which it takes nothing (LIM-10).
	budgetStep = 1 << 20
)

var (
	errNoBodyMemory = fmt.Errorf("%w: its memory for request bodies is in use", model.ErrOverloaded)
	errBudget       = &model.Refusal{Status: 503, Code: "batch_body_budget", Text: "batch produce bodies in flight on this node are at their limit; retry", RetryAfter: "1"}
)

// topicPools has a pool for each topic whose produces hold memory or wait for it. A produce takes
// its bytes from its topic's pool first, and then from the node's.
type topicPools struct {
	mu     sync.Mutex // guards byName and every topicPool.users
	byName map[string]*topicPool
}

type topicPool struct {
	*memory.Pool
	users int
}

// join returns the topic's pool, which has size bytes. The caller must leave it.
func (ps *topicPools) join(topic string, size int64) *topicPool {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	p := ps.byName[topic]
	if p == nil {
		if ps.byName == nil {
			ps.byName = map[string]*topicPool{}
		}
		p = &topicPool{Pool: memory.NewPool(topic, size)}
		ps.byName[topic] = p
	}
	p.users++
	return p
}

func (ps *topicPools) leave(topic string) {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	if ps.byName[topic].users--; ps.byName[topic].users == 0 {
		delete(ps.byName, topic)
	}
}

// BodyMemory is what one produce holds of the node's memory for request bodies. The front end calls
// Reserve before it reads the body, Grow while it reads a body that is large or of unknown size, and
// Done afterwards. After model.ErrOverloaded nothing is held any more.
type BodyMemory struct {
	s       *Service
	topic   string
	batch   bool
	ofTopic *topicPool // nil = the body was expected to be small
	held    int64      // of the node's pool, and of ofTopic
	budget  int64      // of Service.batchBytes
}

// BodyMemory is for a request that must be read before its topic is known. Such requests count as those
// of one topic. The front end calls Release after the response.
func (s *Service) BodyMemory() BodyMemory { return BodyMemory{s: s} }

// cost estimates the memory of a produce whose decoded body has size bytes.
func (m *BodyMemory) cost(size int64) int64 {
	cost := bodyCopies * size
	if m.batch {
		cost += min(size/int64(messageBytesMin), model.BatchMessagesMax) * messageOverhead
	}
	return cost
}

// Reserve takes the memory for a body that is expected to have size bytes once decoded. It waits at
// most bodyWaitMax, and reports whether it had to wait.
func (m *BodyMemory) Reserve(ctx context.Context, size int64) (waited bool, err error) {
	cost, pool := m.cost(size), m.s.opts.Memory
	if cost <= bodyFree {
		return false, nil
	}
	m.ofTopic = m.s.topicBodies.join(m.topic, pool.Size()/4*topicQuarters)
	inTopic := m.ofTopic.TryAcquire(cost)
	if inTopic && pool.TryAcquire(cost) {
		m.held = cost
		return false, nil
	}
	limit, cancel := context.WithTimeout(ctx, bodyWaitMax)
	defer cancel()
	if !inTopic {
		pool.CountWait()
		err = m.ofTopic.Acquire(limit, cost)
	}
	if err == nil {
		if pool.Acquire(limit, cost) == nil {
			m.held = cost
			return true, nil
		}
		m.ofTopic.Release(cost)
	}
	return true, cmp.Or(ctx.Err(), errNoBodyMemory)
}

// Grow covers a body of which size bytes have been read. Waiting now could deadlock with other bodies
// that grow, so the pool is overdrawn instead, by half at most. A nil BodyMemory covers anything.
func (m *BodyMemory) Grow(size int64) error {
	if m == nil {
		return nil
	}
	if cost, pool := m.cost(size), m.s.opts.Memory; cost > max(m.held, bodyFree) {
		if others := pool.Used() - m.held; others > 0 && others+cost-pool.Size() > pool.Size()/2 {
			m.Release()
			return errNoBodyMemory
		}
		pool.Force(cost - m.held)
		if m.ofTopic != nil {
			m.ofTopic.Force(cost - m.held)
		}
		m.held = cost
	}
	most := m.s.opts.Config.MaxBatchBodyBytesInFlight
	if most == 0 || size <= max(budgetStep, m.budget) {
		return nil
	}
	more := (size+budgetStep-1)/budgetStep*budgetStep - m.budget
	if m.s.batchBytes.Add(more) > most {
		m.s.batchBytes.Add(-more)
		m.s.batchRejections.Inc()
		return errBudget
	}
	m.budget += more
	return nil
}

// Done says that the body has been read. That returns its part of the budget for large bodies; its
// memory is held until Producer.Close.
func (m *BodyMemory) Done() {
	if m.budget > 0 {
		m.s.batchBytes.Add(-m.budget)
		m.budget = 0
	}
}

// Release returns all that is held. Producer.Close calls it.
func (m *BodyMemory) Release() {
	m.Done()
	m.s.opts.Memory.Release(m.held)
	if m.ofTopic != nil {
		m.ofTopic.Release(m.held)
		m.s.topicBodies.leave(m.topic)
	}
	m.held, m.ofTopic = 0, nil
}
