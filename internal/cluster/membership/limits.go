package membership

import "time"

// Cadences and bounds.
const (
	joinEvery       = 2 * time.Second        // a join attempt, a promotion request
	leaderlessAfter = 15 * time.Second       // without a leader, a member says so, and a non-voter joins again
	hintsFollowed   = 4                      // leader addresses followed in one attempt
	leadersKept     = 8                      // leader addresses remembered for later ones
	foundEvery      = 250 * time.Millisecond // between two looks for the other members of a new cluster
	foundSilence    = 3 * time.Second        // in which no cluster calls a node that begins one
	beatEvery       = 5 * time.Second        // a heartbeat
	beatFirstEvery  = 250 * time.Millisecond // the same, until the first one arrived
	beatTimeout     = 5 * time.Second        // what the leader gets to store one
	failingBeats    = 3                      // failed heartbeats in a row that are worth a line,
	failingFor      = 10 * time.Second       // if they took as long as this
	failingEvery    = time.Minute            // and again after that
	ledMin          = 12 * time.Second       // what a leader has led before it trusts its heartbeats
	answerWait      = time.Second            // what servers get to answer a heartbeat before a vote is given or taken
	answerPoll      = 20 * time.Millisecond  // and how often that is looked at
	leaveEvery      = 2 * time.Second        // between two looks at members that are being decommissioned
	leaveTimeout    = 10 * time.Second       // of one look
	votersMin       = 3                      // that a decommission leaves
	spreadMax       = time.Second            // what other nodes get to show a change before it is answered
	askEvery        = 100 * time.Millisecond // between two questions to a member that did not show one in time
	rejectedEvery   = time.Minute            // a line per peer and status of an odd answer
	idBytesMax      = 128                    // of a node id
)

// pace is the cadences of one node; tests over real Raft hurry them.
type pace struct {
	join, found, foundSilence, leaderless, led time.Duration
	beat, beatFirst, leave                     time.Duration
}

func lifecyclePace() pace {
	return pace{join: joinEvery, found: foundEvery, foundSilence: foundSilence, leaderless: leaderlessAfter, led: ledMin, beat: beatEvery, beatFirst: beatFirstEvery, leave: leaveEvery}
}
