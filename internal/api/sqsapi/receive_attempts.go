package sqsapi

import (
	"container/list"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
)

// Bounds of the receives that a node remembers (SQS-75).
const (
	attemptWindow = 5 * time.Minute
	attemptsMax   = 8192 // beyond it the oldest is forgotten; each takes at most 2 KiB
)

// attemptKey names a receive. It has the user, so that nobody else gets its handles by guessing the id.
type attemptKey struct {
	topic       string
	incarnation model.Incarnation
	user        string
	id          string // ReceiveRequestAttemptId
}

// attempt is a receive that returned messages. It holds no message: a repeat reads them from the log.
type attempt struct {
	key    attemptKey
	at     time.Time
	leases []attemptLease
}

type attemptLease struct {
	handle  model.Handle
	count   int
	firstAt int64
}

// attempts remembers the FIFO receives that had an attempt id. The zero value is ready for use.
type attempts struct {
	mu       sync.Mutex // guards all below
	order    list.List  // of *attempt, oldest first
	byKey    map[attemptKey]*list.Element
	byHandle map[model.Handle]*list.Element
}

// remember stores a receive in place of any earlier one with its key.
func (a *attempts) remember(key attemptKey, got []model.Delivery, now time.Time) {
	key.topic, key.id = strings.Clone(key.topic), strings.Clone(key.id) // they may be part of a request's buffer
	entry := &attempt{key: key, at: now, leases: make([]attemptLease, len(got))}
	for i := range got {
		entry.leases[i] = attemptLease{got[i].Handle, got[i].Count, got[i].FirstAt}
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.remove(a.byKey[key])
	for e := a.order.Front(); e != nil && (a.order.Len() >= attemptsMax || e.Value.(*attempt).over(now)); e = a.order.Front() {
		a.remove(e)
	}
	if a.byKey == nil {
		a.byKey, a.byHandle = map[attemptKey]*list.Element{}, map[model.Handle]*list.Element{}
	}
	e := a.order.PushBack(entry)
	a.byKey[key] = e
	for _, l := range entry.leases {
		a.byHandle[l.handle] = e
	}
}

func (t *attempt) over(now time.Time) bool { return now.Sub(t.at) >= attemptWindow }

// lookup returns the deliveries of a remembered receive, without their messages, and its time.
func (a *attempts) lookup(key attemptKey, now time.Time) (got []model.Delivery, at time.Time) {
	a.mu.Lock()
	defer a.mu.Unlock()
	e := a.byKey[key]
	if e == nil || e.Value.(*attempt).over(now) {
		return nil, at
	}
	entry := e.Value.(*attempt)
	got = slices.Grow(got, len(entry.leases))
	for _, l := range entry.leases {
		got = append(got, model.Delivery{Handle: l.handle, Count: l.count, FirstAt: l.firstAt})
	}
	return got, entry.at
}

// forget drops the receive that made a handle. The nonce tells the handles of different queues apart.
func (a *attempts) forget(h model.Handle) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.remove(a.byHandle[h])
}

// remove accepts nil. The caller holds mu.
func (a *attempts) remove(e *list.Element) {
	if e == nil {
		return
	}
	entry := a.order.Remove(e).(*attempt)
	delete(a.byKey, entry.key)
	for _, l := range entry.leases {
		delete(a.byHandle, l.handle)
	}
}
