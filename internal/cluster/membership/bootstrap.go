package membership

import (
	"context"
	"slices"
	"strings"

	"github.com/narad-mq/narad/internal/base/config"
)

// beginCluster asks every peer whether a cluster exists. This node bootstraps one only if every initial member
// responds that it has no state either. An unreachable member may hold a cluster that the others have lost, and only
// an operator can know that it does not. Members that joined later may be in no peer list, but they have the initial
// members on record and contact them.
func (j *joining) beginCluster(ctx context.Context) {
	c := j.client.askPeers(ctx, j.m.self.request(j.m.store.Blank(), j.m.store.Report().EntryTypes), j.m.peers)
	var missing []string
	for _, p := range j.m.peers {
		if p.ID != j.m.self.ID && slices.Contains(j.m.founders, p.ID) && !(c.empty[p.ID] && j.answersAsItself(ctx, p)) {
			missing = append(missing, p.ID)
		}
	}
	caller, ago := j.m.store.LastCaller()
	switch {
	case ctx.Err() != nil:
	case c.refusal != nil && fatal(c.refusal):
		j.m.refuse(c.refusal)
	case c.configured != "":
		j.ask(ctx, outside)
	case len(missing) > 0:
		j.logOnce("missing "+strings.Join(missing, ","),
			"waiting to bootstrap a new cluster until every initial member reports an empty data directory; some have not responded", "members", missing)
	case ago < j.m.pace.foundSilence && caller != nil:
		j.logOnce("called by "+caller.ID+" "+caller.Addr, "not bootstrapping a new cluster while a member of another cluster treats this node as its peer: "+
			"if that cluster is abandoned, stop that member permanently", "member", caller.ID, "addr", caller.Addr, "cluster", caller.Cluster)
	case ago < j.m.pace.foundSilence:
	default:
		if err := j.m.store.Found(); err != nil {
			j.m.log.Error("cannot bootstrap a cluster", "err", err)
			return
		}
		j.logOnce("founded", "every initial member has an empty data directory; bootstrapping a new cluster", "members", j.m.founders)
	}
}

// answersAsItself reports whether the node at a peer's address is that peer. A stale address or a wrong list may lead
// to another node, whose response says nothing about the peer's volume.
func (j *joining) answersAsItself(ctx context.Context, p config.Peer) bool {
	s, err := j.m.nodes.NodeStatus(ctx, p.APIAddr)
	return err == nil && s.Node == p.ID
}

// logOnce logs a line unless the previous line had the same key.
func (j *joining) logOnce(key, line string, args ...any) {
	if j.logged != key {
		j.logged = key
		j.m.log.Info(line, args...)
	}
}

// reportLostQuorum logs an error if the cluster cannot elect a leader without help: at least half of the voters are
// unreachable or have lost their metadata, and a node without metadata does not vote for one that has some. Only an
// operator knows which of them are permanently gone.
func (j *joining) reportLostQuorum(ctx context.Context) {
	if !j.m.store.Votes() {
		return
	}
	var voters []config.Peer
	for _, s := range j.m.store.Servers() {
		if s.Voter {
			voters = append(voters, config.Peer{ID: s.ID, APIAddr: j.m.apiAddr(s.ID)})
		}
	}
	c := j.client.askPeers(ctx, j.m.self.request(false, j.m.store.Report().EntryTypes), voters)
	var without []string
	for _, v := range voters {
		if v.ID != j.m.self.ID && !c.holds[v.ID] {
			without = append(without, v.ID)
		}
	}
	if slices.Sort(without); ctx.Err() == nil && 2*len(without) >= len(voters) && j.client.lines.Allow("lost") {
		j.m.log.Error("a majority of voters are unreachable or have lost their metadata, so no leader can be elected: start them with their original data directories; "+
			"only if those are permanently lost, stop this node and run 'narad cluster recover'", "without", without, "voters", len(voters))
	}
}
