package httpapi

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"sync"
	"time"

	"github.com/narad-mq/narad/internal/base/memory"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/service/request"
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
	compressionRate = 4 // the first guess at the size of a compressed body
)

var errNoBodyMemory = fmt.Errorf("%w: its memory for request bodies is in use", model.ErrOverloaded)

// topicPools has a pool for each topic whose produces hold memory or wait for it. A produce takes
// its bytes from its topic's pool first, and then from the node's.
type topicPools struct {
	mu     sync.Mutex // guards byName and every topicPool.users
	byName map[string]*topicPool
}

type topicPool struct {
	*memory.Pool
	of    *topicPools
	name  string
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
		p = &topicPool{Pool: memory.NewPool(topic, size), of: ps, name: topic}
		ps.byName[topic] = p
	}
	p.users++
	return p
}

func (p *topicPool) leave() {
	p.of.mu.Lock()
	defer p.of.mu.Unlock()
	if p.users--; p.users == 0 {
		delete(p.of.byName, p.name)
	}
}

// bodyMemory is what one produce holds of the node's pool, and of its topic's.
type bodyMemory struct {
	pool  *memory.Pool
	topic *topicPool // nil = the body was expected to be small
	batch bool
	held  int64
}

// cost estimates the memory of a produce whose decoded body has size bytes.
func (m *bodyMemory) cost(size int64) int64 {
	cost := bodyCopies * size
	if m.batch {
		cost += min(size/int64(messageBytesMin), model.BatchMessagesMax) * messageOverhead
	}
	return cost
}

// reserveBody waits for the memory of c's body, which may have limit bytes. The caller must
// release m, also after an error.
func (a *API) reserveBody(c *call, m *bodyMemory, enc coding, limit int64) error {
	size := c.req.ContentLength
	switch {
	case size > limit:
		return nil // it is rejected unread
	case size < 0:
		size = exactMax
	case enc != codingNone:
		size = min(size*compressionRate, limit)
	}
	cost := m.cost(size)
	if cost <= bodyFree {
		return nil
	}
	m.topic = a.topicBodies.join(c.topic, m.pool.Size()/4*topicQuarters)
	if !m.tryAcquire(cost) {
		if err := a.awaitBodyMemory(c, m, cost, limit); err != nil {
			return err
		}
	}
	m.held = cost
	return nil
}

// tryAcquire takes n bytes of both pools if they are free.
func (m *bodyMemory) tryAcquire(n int64) bool {
	if !m.topic.TryAcquire(n) {
		m.pool.CountWait()
		return false
	}
	if !m.pool.TryAcquire(n) {
		m.topic.Release(n)
		return false
	}
	return true
}

// acquire waits for n bytes of both pools. After an error it has taken nothing.
func (m *bodyMemory) acquire(ctx context.Context, n int64) error {
	if err := m.topic.Acquire(ctx, n); err != nil {
		return err
	}
	err := m.pool.Acquire(ctx, n)
	if err != nil {
		m.topic.Release(n)
	}
	return err
}

func (a *API) awaitBodyMemory(c *call, m *bodyMemory, cost, limit int64) error {
	ctx, cancel := context.WithTimeout(c.req.Context(), bodyWaitMax)
	defer cancel()
	err := m.acquire(ctx, cost)
	// The wait was not the client's fault, so its time to send the body starts again.
	if s, ok := ctx.Value(http.ServerContextKey).(*http.Server); ok && s.ReadTimeout > 0 {
		_ = http.NewResponseController(c.resp).SetReadDeadline(a.clock.Now().Add(s.ReadTimeout))
	}
	switch {
	case err == nil:
		return nil
	case c.req.Context().Err() != nil:
		return request.ErrClientGone
	}
	discardBody(c.req, limit)
	return errNoBodyMemory
}

// discardBody reads the rest of a body that is rejected. A client that is still sending would
// otherwise see a broken connection instead of the response, and not know that nothing was stored.
func discardBody(r *http.Request, limit int64) { _, _ = io.CopyN(io.Discard, r.Body, limit) }

// grow covers a body of unknown length that turned out to have size bytes. Waiting now could
// deadlock with other bodies that grow, so the pool is overdrawn instead, by half at most.
func (m *bodyMemory) grow(size int64) error {
	cost := m.cost(size)
	if cost <= max(m.held, bodyFree) {
		return nil
	}
	more := cost - m.held
	if others := m.pool.Used() - m.held; others > 0 && others+cost-m.pool.Size() > m.pool.Size()/2 {
		return errNoBodyMemory
	}
	m.pool.Force(more)
	if m.topic != nil {
		m.topic.Force(more)
	}
	m.held = cost
	return nil
}

func (m *bodyMemory) release() {
	m.pool.Release(m.held)
	if m.topic != nil {
		m.topic.Release(m.held)
		m.topic.leave()
	}
	m.held, m.topic = 0, nil
}
