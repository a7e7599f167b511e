package controller

import (
	"time"

	"github.com/narad-mq/narad/internal/cluster/catalog"
)

// Intervals and timeouts of the controller loop.
const (
	watchEvery = 250 * time.Millisecond // poll interval; aligned with Raft's heartbeats
	tickEvery  = 10 * time.Second       // dead marking and sweep
	pruneTicks = 6                      // ticks between two prunes
	stallMax   = time.Second            // the most that a gap between two polls adds to loop time
	deadAfter  = 30 * time.Second       // loop time without a heartbeat until a member is marked dead

	failoverAfter = 3 * time.Second  // time unreachable until a member's partitions fail over (RS-7)
	replaceAfter  = 10 * time.Minute // time unreachable until a dead member's replicas are rebuilt elsewhere
	planEvery     = time.Second      // between two passes of the planner
	shortageMax   = time.Minute      // longest backoff before replacing a leader that has too few in-sync replicas

	successorTimeout = time.Second // for each successor to confirm its volume

	stalledAfter = time.Minute // until a reachable member whose replica does not get in sync may be replaced

	stuckTimeout  = time.Second      // for partition leaders to report stuck replicas
	stuckCooldown = 10 * time.Minute // how long a member that had a stuck replica is the last choice for new ones

	settleWait  = time.Second           // the sweep waits this long after the last arrival
	formingWait = 2 * time.Second       // creates wait this long for a forming cluster
	formingPoll = 25 * time.Millisecond // how often a waiting create checks again
)

// Bounds of one pass.
const (
	passTimeout = 5 * time.Second // for everything that one pass proposes
	sweepTopics = 256             // topics placed in one pass; the next poll continues
	pruneRows   = 1000            // orphan rows handled in one pass
	inFlight    = 16              // entries proposed at once, so that they share syncs

	movesMax        = 8                              // partitions moving at the same time
	stuckQueriesMax = 64                             // stuck-replica queries per tick, and in flight per leader
	dryRunMax       = 1000                           // partitions listed by a dry run of the planner
	failoversMax    = 16 * catalog.ReplicaChangesMax // failovers in one pass; the next poll continues
)

// assignWhole is the full weight of the assignment lock. A sweep holds all of it, and a create holds 1.
const assignWhole = 1 << 20
