package membership

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"slices"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/telemetry"
	"github.com/narad-mq/narad/internal/cluster/noderpc"
	"github.com/narad-mq/narad/internal/cluster/peer"
)

// Joiner sends a join request to another node. A response of any status is not an error; an error means that the node
// did not respond.
type Joiner interface {
	Join(ctx context.Context, addr string, j peer.JoinRequest) (peer.JoinAnswer, error)
}

// joinClient sends join requests. Only one goroutine uses it.
type joinClient struct {
	client Joiner
	self   Self
	log    *slog.Logger
	lines  *telemetry.Limiter // per peer and status
	known  leaders
}

func newJoinClient(client Joiner, self Self, log *slog.Logger, clk clock.Clock) *joinClient {
	return &joinClient{client: client, self: self, log: log, lines: telemetry.NewLimiter(clk, rejectedEvery)}
}

// decision is the response of the node that decided on a join, and that node's address.
type decision struct {
	via string // API address
	peer.JoinAnswer
}

// refused reports whether the leader rejected the join, temporarily or permanently.
func (d decision) refused() bool { return d.Status == http.StatusConflict }

// attempt asks the targets in order, and after each 421 the leader named in it, until a node admits or rejects the
// joiner. It follows at most hintsFollowed hints and asks no address twice. visited holds the addresses already
// asked.
func (w *joinClient) attempt(ctx context.Context, req peer.JoinRequest, targets []string, visited map[string]bool) (decision, bool) {
	followed := 0
	for _, target := range targets {
		for addr := target; addr != "" && !visited[addr] && addr != w.self.APIAddr && ctx.Err() == nil; {
			visited[addr] = true
			a, err := w.ask(ctx, addr, req)
			if err != nil {
				break
			}
			if a.Status == http.StatusOK || a.Status == http.StatusConflict && a.Code != codeOtherCluster {
				return decision{via: addr, JoinAnswer: a}, true
			}
			if addr = w.hint(a); addr != "" {
				if followed++; followed > hintsFollowed {
					break
				}
			}
		}
	}
	return decision{}, false
}

// hint returns and remembers the leader's address in a 421 response. It returns "" if there is none to follow.
func (w *joinClient) hint(a peer.JoinAnswer) string {
	if a.Status != http.StatusMisdirectedRequest || !peer.Dialable(a.LeaderAddr) || a.LeaderAddr == w.self.APIAddr {
		return ""
	}
	w.known.remember(a.LeaderAddr)
	return a.LeaderAddr
}

// ask sends one join request and logs an unexpected response.
func (w *joinClient) ask(ctx context.Context, addr string, req peer.JoinRequest) (peer.JoinAnswer, error) {
	a, err := w.client.Join(ctx, addr, req)
	switch {
	case errors.Is(err, noderpc.ErrProof): // persists until an operator fixes the secrets
		w.lines.Warn(w.log, addr+" proof", "cluster join rejected", "via", addr, "err", err)
		return a, err
	case err != nil:
		w.log.Debug("cluster join attempt failed", "via", addr, "err", err)
		return a, err
	}
	switch a.Status {
	case http.StatusConflict:
		if a.Code == codeOtherCluster {
			w.lines.Warn(w.log, addr+" cluster", "cluster join rejected", "via", addr, "reason", a.Reason)
		}
	case http.StatusOK, http.StatusPreconditionFailed, http.StatusMisdirectedRequest:
	case http.StatusServiceUnavailable: // the node is starting or has no leader either; try the next
		w.log.Debug("cluster join attempt failed", "via", addr, "status", a.Status, "reason", a.Reason)
	default:
		w.lines.Warn(w.log, addr+" "+http.StatusText(a.Status), "cluster join rejected", "via", addr, "status", a.Status, "reason", a.Reason)
	}
	return a, nil
}

// leaders lists up to leadersKept leader addresses that this node has learned, most recent first. Only one goroutine
// uses it.
type leaders []string

// remember moves an address to the front, adding it if it is new.
func (l *leaders) remember(addr string) {
	kept := slices.DeleteFunc(*l, func(a string) bool { return a == addr })
	kept = slices.Insert(kept, 0, addr)
	*l = kept[:min(len(kept), leadersKept)]
}
