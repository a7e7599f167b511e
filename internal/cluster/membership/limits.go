package membership

import "time"

// Intervals, timeouts and limits.
const (
	joinEvery          = 2 * time.Second        // between join attempts or promotion requests
	leaderlessAfter    = 15 * time.Second       // leaderless time until a member warns and a non-voter joins again
	hintsFollowed      = 4                      // leader addresses followed in one attempt
	leadersKept        = 8                      // leader addresses remembered for later attempts
	foundEvery         = 250 * time.Millisecond // between checks for the other initial members of a new cluster
	foundSilence       = 3 * time.Second        // time without a request from an existing cluster before bootstrapping
	beatEvery          = 5 * time.Second        // between heartbeats
	beatFirstEvery     = 250 * time.Millisecond // between heartbeats until the first succeeds
	beatTimeout        = 5 * time.Second        // for the leader to store a heartbeat
	failingBeats       = 3                      // consecutive heartbeat failures before a warning
	failingFor         = 10 * time.Second       // how long the failures must also have lasted
	failingEvery       = time.Minute            // between repeats of that warning
	ledMin             = 12 * time.Second       // time as the leader before a node trusts its heartbeat results
	answerWait         = time.Second            // for servers to respond to a heartbeat before the voters change
	answerPoll         = 20 * time.Millisecond  // poll interval during answerWait
	leaveEvery         = 2 * time.Second        // between checks of the draining members
	leaveTimeout       = 10 * time.Second       // for the check of one member
	votersMin          = 3                      // voters that must remain after a decommission
	propagationTimeout = time.Second            // for other nodes to apply a change before it is acknowledged
	askEvery           = 100 * time.Millisecond // between retries to a member that did not apply a change in time
	rejectedEvery      = time.Minute            // between log lines about unexpected responses, per peer and status
	idBytesMax         = 128                    // length of a node id
)

// pace holds one node's intervals. Tests that run real Raft shorten them.
type pace struct {
	join, found, foundSilence, leaderless, led time.Duration
	beat, beatFirst, leave                     time.Duration
}

func lifecyclePace() pace {
	return pace{join: joinEvery, found: foundEvery, foundSilence: foundSilence, leaderless: leaderlessAfter, led: ledMin, beat: beatEvery, beatFirst: beatFirstEvery, leave: leaveEvery}
}
