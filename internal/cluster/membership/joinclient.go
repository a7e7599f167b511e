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

// Joiner asks a node to have this one admitted. A status is no error: an error means
// that the node gave no answer.
type Joiner interface {
	Join(ctx context.Context, addr string, j peer.JoinRequest) (peer.JoinAnswer, error)
}

// joinClient asks other nodes. Its owner is one goroutine.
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

// decision is the answer of a node that decided, and who that was.
type decision struct {
	via string // API address
	peer.JoinAnswer
}

// refused reports whether the leader refused the join for now or for good.
func (d decision) refused() bool { return d.Status == http.StatusConflict }

// attempt asks the targets in order, and after each 421 the leader it names, until a
// node admits or refuses the joiner. It follows at most hintsFollowed hints and asks
// nobody twice; visited are those asked before.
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

// hint is the leader's address in a 421, remembered; "" when there is none to follow.
func (w *joinClient) hint(a peer.JoinAnswer) string {
	if a.Status != http.StatusMisdirectedRequest || !peer.Dialable(a.LeaderAddr) || a.LeaderAddr == w.self.APIAddr {
		return ""
	}
	w.known.remember(a.LeaderAddr)
	return a.LeaderAddr
}

// ask sends one request, and says what is odd about the answer.
func (w *joinClient) ask(ctx context.Context, addr string, req peer.JoinRequest) (peer.JoinAnswer, error) {
	a, err := w.client.Join(ctx, addr, req)
	switch {
	case errors.Is(err, noderpc.ErrProof): // it stays so until a person compares the secrets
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
	case http.StatusServiceUnavailable: // it starts, or has no leader either: the walk goes on
		w.log.Debug("cluster join attempt failed", "via", addr, "status", a.Status, "reason", a.Reason)
	default:
		w.lines.Warn(w.log, addr+" "+http.StatusText(a.Status), "cluster join rejected", "via", addr, "status", a.Status, "reason", a.Reason)
	}
	return a, nil
}

// leaders are the addresses a node has learned of leaders, most recent first, at most
// leadersKept. Its owner is one goroutine.
type leaders []string

// remember puts an address in front.
func (l *leaders) remember(addr string) {
	kept := slices.DeleteFunc(*l, func(a string) bool { return a == addr })
	kept = slices.Insert(kept, 0, addr)
	*l = kept[:min(len(kept), leadersKept)]
}
