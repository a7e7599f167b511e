package controller

import (
	"time"

	"github.com/narad-mq/narad/internal/cluster/catalog"
)

// Times of the loop.
const (
	watchEvery = 250 * time.Millisecond // the membership watch: it wakes with Raft's heartbeats
	tickEvery  = 10 * time.Second       // dead marking and sweep
	pruneTicks = 6                      // ticks between two prunes
	stallMax   = time.Second            // what a gap between two looks counts for at most
	deadAfter  = 30 * time.Second       // of silence in this loop's own time

	failoverAfter = 3 * time.Second  // of silence until others lead a member's partitions (RS-7)
	replaceAfter  = 10 * time.Minute // of silence until a dead member's copies are made elsewhere
	planEvery     = time.Second      // between two passes of the planner
	shortageMax   = time.Minute      // until a leader with too few copies in sync is replaced, when others were in vain

	heirTimeout = time.Second // for a word of each member that is to take partitions over

	sickAfter = time.Minute // until members that get no copy for no known reason are passed over

	stuckTimeout = time.Second      // for the leaders of partitions to say which copies get no further
	refusesFor   = 10 * time.Minute // a member gets copies only as the last choice after one of them did not

	settleWait  = time.Second           // the sweep waits this long after the last arrival
	formingWait = 2 * time.Second       // creates wait this long for a forming cluster
	formingPoll = 25 * time.Millisecond // how often such a create looks again
)

// Bounds of one pass.
const (
	passTimeout = 5 * time.Second // of everything a pass proposes
	sweepTopics = 256             // topics placed in one pass; the next look goes on
	pruneRows   = 1000            // orphan rows handled in one pass
	inFlight    = 16              // entries proposed at once, so that they share syncs

	movesMax     = 8                              // partitions on their way at once
	stuckAsked   = 64                             // partitions whose leaders are asked at a tick; and questions under way to one leader
	dryRunMax    = 1000                           // partitions that a dry run of the planner names
	takeoversMax = 16 * catalog.ReplicaChangesMax // partitions that get another leader; the next look goes on
)

// assignWhole is the whole of the assignment lock: what a sweep holds. A create holds 1.
const assignWhole = 1 << 20
