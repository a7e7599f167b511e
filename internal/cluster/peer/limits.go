package peer

import (
	"runtime"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
)

// CommitBytesMax limits the encoded size of the records in one commit. Only a single record may
// exceed it.
const CommitBytesMax = 8 << 20

// Limits of messages.
const (
	repliesMax     = model.ScanMessagesMax // records of one consume, settlements of one AckBatch
	replyBytesMax  = 8 << 20               // encoded records of one consume; the first is always sent
	nameBytesMax   = model.TopicNameStoredMax
	addrBytesMax   = 261     // host:port
	buildBytesMax  = 256     // a release as a node reports it
	callerBytesMax = 1 << 10 // username of the caller of a change
	changeBytesMax = 2 << 20 // JSON of a metadata change
	jsonBytesMax   = 4 << 20 // JSON of a response
	errorBytesMax  = 64 << 10
	errorTextMax   = 4 << 10
	tokensMax      = 1024 // tokens of one frame; more are sent in several
)

// Timeouts. Each covers dialling, opening a stream and any retry for an older peer. The caller's
// context can shorten them.
const (
	commitBudget   = 30 * time.Second
	settleBudget   = 2 * time.Second // includes any wait for a slot
	releaseBudget  = 500 * time.Millisecond
	probeBudget    = 500 * time.Millisecond
	pollMargin     = 2 * time.Second // added to the wait of a long poll
	replayBudget   = 5 * time.Second
	statsBudget    = 2 * time.Second
	confirmBudget  = 5 * time.Second // reads behind the leader's barrier
	catchUpBudget  = time.Second
	changeBudget   = 10 * time.Second
	joinBudget     = 2 * time.Second
	registerBudget = 5 * time.Second
	tokenBudget    = 500 * time.Millisecond
	purgeBudget    = 6 * time.Second // the receiver defers the purge after 5 s
	statusBudget   = 2 * time.Second
	targetBudget   = 15 * time.Second // the receiver abandons its check of a remote after 12 s
)

// unreachableBudget is short because a listing of the members waits for it.
const unreachableBudget = time.Second

// unsupportedTTL is how long a peer that rejected a field is sent the older shape.
const unsupportedTTL = 2 * time.Minute

// unsupportedCacheMax limits the remembered pairs of peer and feature.
const unsupportedCacheMax = 4096

// Coalescing of settlements (acks, extends and nacks) sent to one node (SET-2).
const (
	coalesceMax    = 64     // settlements of one coalesced AckBatch
	settleQueueMax = 16_384 // settlements that wait for a slot
)

// settleSlots returns the maximum number of settle requests in flight to one node.
func settleSlots() int { return max(128, 8*runtime.GOMAXPROCS(0)) }
