package membership

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/narad-mq/narad/internal/cluster/metastore"
	"github.com/narad-mq/narad/internal/cluster/peer"
)

// Codes of a 409 to a joiner.
const (
	codeRemoved      = "member_removed"  // its id has a tombstone, or is about to get one
	codeReplaced     = "volume_replaced" // its volume has one, and its id is back with another
	codeOlderRelease = "older_release"
	codeMemberRuns   = "member_runs"   // another process answers under its id
	codeOtherCluster = "other_cluster" // its data directory is of another cluster
)

// raftState is what a node is in its cluster, by its own Raft.
type raftState uint8

const (
	outside    raftState = iota // nobody has admitted it
	unfounded                   // nobody has, and it may begin a cluster with others like it
	following                   // it sees a leader; it has a vote, or has not caught up yet
	promotable                  // it sees a leader, has caught up, and has no vote
	leaderless                  // it was admitted once, and sees no leader
)

// joining is the loop that has this node admitted, asks for its vote, and joins again
// when it has lost its leader. Its owner is one goroutine.
type joining struct {
	m      *Membership
	client *joinClient

	lost   time.Time // since when it is leaderless; zero = it is not
	warned bool      // the line of this leaderless stretch is written
	logged string    // the last outcome a line was written of
}

func (j *joining) run() {
	j.m.every(func() time.Duration {
		if j.step(j.m.ctx) == unfounded {
			return j.m.pace.found
		}
		return j.m.pace.join
	})
}

// step looks once, and asks once where asking may help.
func (j *joining) step(ctx context.Context) raftState {
	s, own := j.raftState()
	if s != leaderless {
		j.lost, j.warned = time.Time{}, false
	}
	switch s {
	case outside:
		j.ask(ctx, s)
	case unfounded:
		j.beginCluster(ctx)
	case following:
		if own != nil && own.Voter {
			j.logged = ""
		}
	case promotable:
		j.ask(ctx, s)
	case leaderless:
		overdue := j.overdue(own != nil && !own.Voter)
		// A voter asks at once: it may have been removed, and takes messages until it knows. For
		// a non-voter the same question asks for the vote, and it may not have caught up.
		if overdue || own != nil && (own.Voter || own.Addr != j.m.self.RaftAddr) { // or no leader finds it where it was
			j.ask(ctx, s)
		}
		if overdue {
			j.reportLostQuorum(ctx)
		}
	}
	return s
}

// raftState is that of this node, with this node's own server, nil when it is
// not in the configuration. An admitted node is one whose Raft has a configuration: only
// a bootstrap or a leader gives it one.
func (j *joining) raftState() (s raftState, own *metastore.Server) {
	servers := j.m.store.Servers()
	own = find(servers, j.m.self.ID)
	leader, _ := j.m.store.Leader()
	switch {
	case leader == "" && j.m.store.Unfounded() && !j.m.self.Topics && slices.Contains(j.m.founders, j.m.self.ID):
		return unfounded, own
	case leader == "" && len(servers) == 0:
		return outside, nil
	case leader == "":
		return leaderless, own
	case own != nil && !own.Voter && j.m.store.Votes() && j.m.store.AppliedCaughtUp() == nil:
		return promotable, own
	}
	return following, own
}

// find is a server of the configuration, nil when it is not in it.
func find(servers []metastore.Server, id string) *metastore.Server {
	for i := range servers {
		if servers[i].ID == id {
			return &servers[i]
		}
	}
	return nil
}

// overdue reports whether this node has been without a leader for so long that it says so, and
// joins again whatever it is in its configuration.
func (j *joining) overdue(nonvoter bool) bool {
	now := j.m.clock.Now()
	if j.lost.IsZero() {
		j.lost = now
	}
	if now.Sub(j.lost) < j.m.pace.leaderless {
		return false
	}
	if !j.warned {
		j.warned = true
		line := "no raft leader for a while; running the cluster join loop"
		if nonvoter {
			line = "raft non-voter has had no leader for a while; running the cluster join loop"
		}
		j.m.log.Warn(line, "leaderless_for", now.Sub(j.lost))
	}
	return true
}

// ask has the cluster asked once: the leader this node knows, the configured peers, the
// leaders it has learned of, and the members on its replica, who may have replaced all of those.
func (j *joining) ask(ctx context.Context, s raftState) {
	// Once anything has arrived here the declaration would be a lie that lifts a later tombstone. The first
	// entry has not: an initial member writes that itself, in this process or an earlier one, where no peer answers.
	empty := j.m.store.Unfounded() && (j.m.self.Empty || !j.m.self.Topics)
	req := j.m.self.request(empty, j.m.store.Report().EntryTypes)
	var targets []string
	if _, addr := j.m.Hint(); peer.Dialable(addr) {
		targets = append(targets, addr)
	}
	for _, p := range j.m.peers {
		if p.ID != req.ID {
			targets = append(targets, p.APIAddr)
		}
	}
	targets = append(targets, j.client.known...)
	for _, r := range j.m.store.Members() {
		if r.ID != req.ID {
			targets = append(targets, r.Addr)
		}
	}
	d, ok := j.client.attempt(ctx, req, targets, map[string]bool{})
	if !ok {
		return
	}
	if d.refused() {
		j.m.heed(refusalOf(d.JoinAnswer))
	}
	j.logDecision(d, s, req.EntryTypes)
}

// logDecision writes a line about a decision that differs from the one before.
func (j *joining) logDecision(d decision, s raftState, entryTypes int) {
	key := d.Admission + " " + d.Reason
	if d.refused() {
		key = "refused " + cmp.Or(d.Code, d.Reason)
	}
	if key == j.logged {
		return
	}
	j.logged = key
	log := j.m.log
	switch {
	case d.refused() && d.Code == codeOlderRelease:
		log.Error("cluster join refused: this node runs an older release than the cluster",
			"via", d.via, "entry_types", entryTypes, "body", d.Body)
	case d.refused() && d.Code == codeMemberRuns:
		log.Error("cluster join refused: another process runs under this node id", "via", d.via, "body", d.Body)
	case d.refused():
		log.Error("cluster join refused", "via", d.via, "reason", d.Reason)
	case d.Admission == admissionDeferred && s == promotable:
		log.Info("cluster join: caught up as a raft non-voter; the leader defers promotion", "via", d.via, "reason", d.Reason)
	default:
		log.Info("cluster join: the leader has this node", "via", d.via, "status", d.Admission, "reason", d.Reason)
	}
}
