package membership

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/narad-mq/narad/internal/cluster/metastore"
	"github.com/narad-mq/narad/internal/cluster/peer"
)

// The error codes of a 409 response to a join.
const (
	codeRemoved      = "member_removed"  // the id has a tombstone, or is about to get one
	codeReplaced     = "volume_replaced" // the volume has a tombstone, and the id has rejoined with another
	codeOlderRelease = "older_release"
	codeMemberRuns   = "member_runs"   // another process responds under the id
	codeOtherCluster = "other_cluster" // the data directory belongs to another cluster
)

// raftState is a node's membership state according to its own Raft.
type raftState uint8

const (
	outside    raftState = iota // not admitted yet
	unfounded                   // not admitted, and may bootstrap a cluster with the other initial members
	following                   // sees a leader; is a voter, or has not caught up yet
	promotable                  // sees a leader, has caught up, and is not a voter
	leaderless                  // was admitted earlier, and sees no leader
)

// joining is the join loop. It gets this node admitted, asks for its promotion to voter, and joins again when the
// node has lost its leader. Only one goroutine uses it.
type joining struct {
	m      *Membership
	client *joinClient

	lost   time.Time // when the node lost its leader; zero while it has one
	warned bool      // the current leaderless period has been logged
	logged string    // key of the last outcome that was logged
}

func (j *joining) run() {
	j.m.every(func() time.Duration {
		if j.step(j.m.ctx) == unfounded {
			return j.m.pace.found
		}
		return j.m.pace.join
	})
}

// step checks this node's state and sends one join request if that could help.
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
		// A voter asks immediately, because it may have been removed and accepts messages until it finds out. A
		// non-voter waits, because the same request asks for promotion and it may not have caught up.
		if overdue || own != nil && (own.Voter || own.Addr != j.m.self.RaftAddr) { // a leader cannot reach it at its old address
			j.ask(ctx, s)
		}
		if overdue {
			j.reportLostQuorum(ctx)
		}
	}
	return s
}

// raftState returns this node's state and its entry in the Raft configuration, which is nil if it has none. A node is
// admitted if its Raft has a configuration, which only a bootstrap or a leader can give it.
func (j *joining) raftState() (s raftState, own *metastore.Server) {
	servers := j.m.store.Servers()
	own = find(servers, j.m.self.ID)
	leader, _ := j.m.store.Leader()
	switch {
	case leader == "" && j.m.store.NotBootstrapped() && !j.m.self.Topics && slices.Contains(j.m.founders, j.m.self.ID):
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

// find returns the server with the given id, or nil if there is none.
func find(servers []metastore.Server, id string) *metastore.Server {
	for i := range servers {
		if servers[i].ID == id {
			return &servers[i]
		}
	}
	return nil
}

// overdue reports whether this node has been leaderless long enough to log a warning and to join again, whatever its
// role in the configuration.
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

// ask makes one join attempt. It tries the current leader, the configured peers, the leaders learned earlier, and
// then the members in the local metadata, which may have replaced all of those.
func (j *joining) ask(ctx context.Context, s raftState) {
	// Once any entry has been replicated here, declaring an empty volume would be false and could lift a later
	// tombstone. The first entry does not count: an initial member writes it itself, in this process or an earlier
	// one, when no peer responds.
	empty := j.m.store.NotBootstrapped() && (j.m.self.Empty || !j.m.self.Topics)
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
		j.m.handleRejection(refusalOf(d.JoinAnswer))
	}
	j.logDecision(d, s, req.EntryTypes)
}

// logDecision logs a decision if it differs from the previous one.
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
		log.Info("cluster join: admitted by the leader", "via", d.via, "status", d.Admission, "reason", d.Reason)
	}
}
