package peer

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/noderpc"
)

// ErrUnsupported means that the peer's release does not know the operation.
var ErrUnsupported = errors.New("unsupported rpc operation")

// feature is something a release added to the messages between nodes.
type feature uint8

const (
	featureReport           feature = iota + 1 // build and newest entry type of a heartbeat or join
	featureRuns                                // incarnations of a commit
	featureAckBatch                            // AckBatch
	featureClaim                               // the claim flag of a consume
	featureMax                                 // the maximum number of records in a consume
	featureClaimer                             // the id of the claiming node
	featureStatus                              // NodeStatus
	featureForget                              // ForgetServer
	featureTail                                // the exact high watermark of a partition of one incarnation
	featurePurgeIncarnation                    // the incarnation in a purge
	featureIdentity                            // the Identity in a heartbeat or join
	featureRelease                             // Release
	featureZone                                // the zone of a heartbeat
	featureSources                             // the dedup ids in a commit, and Find
	featureStepOrder                           // the sequence numbers of replication requests
	featureSecured                             // whether the sender of a heartbeat has security enabled
	featureCommitOnce                          // CommitOnce
	featureTerms                               // the lease terms of a consume
	featureDetails                             // the details of an AckBatch
	featureLeases                              // AwaitLeases
)

// featureSince is the release that added each feature.
var featureSince = [...]model.ReleaseLevel{
	featureReport: model.Level31, featureRuns: model.Level31, featureAckBatch: model.Level31,
	featureClaim: model.Level31, featureMax: model.Level31, featureClaimer: model.Level32,
	featureStatus: model.Level31, featureForget: model.Level31, featureTail: model.Level32,
	featurePurgeIncarnation: model.Level30,
	featureIdentity:         math.MaxUint8, featureRelease: math.MaxUint8, featureZone: math.MaxUint8, featureSources: math.MaxUint8, // in none of the older releases
	featureStepOrder: math.MaxUint8, featureSecured: math.MaxUint8, featureCommitOnce: math.MaxUint8, featureTerms: math.MaxUint8, featureDetails: math.MaxUint8,
	featureLeases: math.MaxUint8,
}

// featureOf returns the feature that an operation requires, or 0 if it requires none.
func featureOf(op noderpc.Op) feature {
	switch op {
	case noderpc.OpAckBatch:
		return featureAckBatch
	case noderpc.OpNodeStatus:
		return featureStatus
	case noderpc.OpForgetServer:
		return featureForget
	case noderpc.OpRelease:
		return featureRelease
	case noderpc.OpFind:
		return featureSources
	case noderpc.OpCommitOnce:
		return featureCommitOnce
	case noderpc.OpAwaitLeases:
		return featureLeases
	}
	return 0
}

// supports reports whether a release has a feature; see model.ReleaseLevel.
func supports(level model.ReleaseLevel, f feature) bool {
	return level == model.LevelNewest || level >= featureSince[f]
}

// shape is one version of a request: a prefix of the encoded body, and the feature that a peer
// needs to read that prefix. Fields are only ever appended to a request, so an older shape is a
// prefix of a newer one (NET-3). A request never offers a shape that drops something a user sent;
// it fails instead (FMT-26).
type shape struct {
	needs feature // 0 = every release reads it
	end   int
}

// unsupportedCache remembers for a while which peers rejected which features.
type unsupportedCache struct {
	clock clock.Clock

	mu    sync.Mutex // guards until
	until map[unsupportedKey]time.Time
}

type unsupportedKey struct {
	addr string
	f    feature
}

func (o *unsupportedCache) rejects(addr string, f feature) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	if len(o.until) == 0 {
		return false
	}
	k := unsupportedKey{addr, f}
	until, ok := o.until[k]
	if ok && !o.clock.Now().Before(until) {
		delete(o.until, k)
		return false
	}
	return ok
}

func (o *unsupportedCache) remember(addr string, f feature) {
	now := o.clock.Now()
	o.mu.Lock()
	defer o.mu.Unlock()
	if len(o.until) >= unsupportedCacheMax {
		o.evict(now)
	}
	o.until[unsupportedKey{addr, f}] = now.Add(unsupportedTTL)
}

// evict makes room by removing expired entries, then arbitrary ones if needed. The caller holds mu.
func (o *unsupportedCache) evict(now time.Time) {
	maps.DeleteFunc(o.until, func(_ unsupportedKey, until time.Time) bool { return !now.Before(until) })
	for k := range o.until {
		if len(o.until) < unsupportedCacheMax {
			return
		}
		delete(o.until, k)
	}
}

// canUse reports whether a feature can be used with a peer.
func (c *Client) canUse(addr string, f feature) bool {
	return f == 0 || supports(c.level, f) && !c.unsupported.rejects(addr, f)
}

// sendCompatible sends a request in the newest shape that the peer may support. If the peer rejects
// that shape, it retries immediately with the next, all within ctx. shapes is ordered from newest
// to oldest. Rejections of heartbeats and joins are not remembered, because the next one may reach
// an upgraded leader.
func (c *Client) sendCompatible(ctx context.Context, addr string, op noderpc.Op, body []byte, shapes []shape) (noderpc.Response, error) {
	for _, s := range shapes {
		if !c.canUse(addr, s.needs) {
			continue
		}
		res, err := c.send(ctx, addr, op, body[:s.end])
		if err == nil && s.needs != 0 && rejectedTrailing(res) {
			if op != noderpc.OpRegisterMember && op != noderpc.OpJoinCluster {
				c.unsupported.remember(addr, s.needs)
			}
			c.log.Debug("peer runs an older release; falling back to an older request format", "peer", addr, "op", op.String())
			continue
		}
		return res, err
	}
	return noderpc.Response{}, fmt.Errorf("%s: %w: no older request format to fall back to", op, model.ErrTrailingData)
}

// rejectedTrailing reports whether the peer rejected the request for fields that it does not know.
func rejectedTrailing(res noderpc.Response) bool {
	return res.Status == http.StatusBadRequest && strings.Contains(decodeStatusError(res).Text, model.ErrTrailingData.Error())
}

// unsupported reports whether a peer does not know the operation.
func unsupported(res noderpc.Response) bool {
	return res.Status == http.StatusBadRequest && strings.Contains(decodeStatusError(res).Text, ErrUnsupported.Error())
}
