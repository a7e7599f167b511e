package remote

import (
	"context"
	"encoding/json"
	"net/http"
	"strings"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/base/schema"
)

// olderBatchMax is how many messages a batch may have at older releases.
const olderBatchMax = 100

// Capabilities are the features of a remote's batch produce.
type Capabilities struct {
	MaxMessages int  `json:"max_messages"`
	Zstd        bool `json:"zstd"`
	Origins     bool `json:"origins"` // it deduplicates records that come with an origin
}

// Capabilities probes the remote with batches that it must reject, and caches the result for one check interval. No
// caller waits for another's probe, whose topic may hang.
func (c *Client) Capabilities(ctx context.Context, topic string) (Capabilities, error) {
	can, err := c.capabilities(ctx, topic)
	if err != nil {
		return can, c.note(err)
	}
	return can, nil
}

func (c *Client) capabilities(ctx context.Context, topic string) (Capabilities, error) {
	c.mu.Lock()
	can, until := c.can, c.canUntil
	c.mu.Unlock()
	if c.registry.opts.Clock.Now().Before(until) {
		return can, nil
	}
	return c.probe(ctx, topic, c.record.Limits.Compression == "zstd")
}

// probe sends messages without payloads. A remote that reports the first missing payload has understood everything
// else, and its user may produce. This release needs one request, and one more to probe for zstd. Only Narad's own
// error shows that it lacks origins or large batches (RC-26); any other rejection is a failure.
func (c *Client) probe(ctx context.Context, topic string, zstd bool) (can Capabilities, err error) {
	takes := func(fields string, messages int) bool {
		if err != nil {
			return false
		}
		var a *response
		if a, err = c.do(ctx, request{path: batchPath(topic), body: emptyBatch(fields, messages)}); err != nil {
			return false
		}
		understood := a.rejectsWith("message 0:")
		lacks := fields != "" && a.rejectsWith("invalid json") || messages > olderBatchMax && a.rejectsWith("too many messages")
		if !understood && !lacks {
			err = c.batchFailure(ctx, topic, a, 0)
		}
		return understood
	}
	const origin = `"origin":"probe",`
	can = Capabilities{MaxMessages: model.BatchMessagesMax, Origins: true}
	if !takes(origin, olderBatchMax+1) {
		can.Origins = takes(origin, 1)
		if !takes("", olderBatchMax+1) {
			can.MaxMessages = olderBatchMax
		}
	}
	if err == nil && zstd {
		can.Zstd, err = c.readsZstd(ctx, topic)
	}
	if err != nil {
		return Capabilities{}, err
	}
	c.remember(can, millis(c.record.Limits.CheckIntervalMS))
	return can, nil
}

// readsZstd runs once plain batches have got through, so anything that stops this batch objects to its encoding,
// unless Narad itself is rate limiting.
func (c *Client) readsZstd(ctx context.Context, topic string) (bool, error) {
	a, err := c.doBriefly(ctx, request{path: batchPath(topic), body: c.registry.zstd.EncodeAll(emptyBatch("", 1), nil), zstd: true})
	if err != nil {
		if ctx.Err() != nil {
			return false, err
		}
		return false, nil
	}
	if f := a.failure(0); !f.ByProxy && (f.Class == AuthFailed || f.Class == Throttled) {
		return false, f
	}
	return a.rejectsWith("message 0:"), nil
}

func emptyBatch(fields string, messages int) []byte {
	return []byte("{" + fields + `"messages":[{}` + strings.Repeat(",{}", messages-1) + "]}")
}

func (c *Client) remember(can Capabilities, d time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.can, c.canUntil = can, c.registry.opts.Clock.Now().Add(d)
}

// expireCapabilities makes the next call probe the remote again. Until it responds, its release is assumed to be unchanged.
func (c *Client) expireCapabilities() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if now := c.registry.opts.Clock.Now(); now.Before(c.canUntil) {
		c.canUntil = now
	}
}

// knownOlder reports whether the remote was of an older release when it was last asked.
func (c *Client) knownOlder() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return !c.canUntil.IsZero() && !c.can.Origins
}

// described is a topic with its schema, of this cluster or another.
type described struct {
	model.Topic
	Schema json.RawMessage `json:"schema"`
}

func (d *described) hasSchema() bool { return d.Schema != nil && string(d.Schema) != schema.Removed }

func (d *described) targetID() string { return model.TargetID(d.ID, d.RestoreID) }

// listing is the part of a topic's list of children that checks need.
type listing struct {
	Parent   string
	ParentID *model.Incarnation `json:"parent_id"` // older releases have none
	Restore  model.ID           `json:"parent_restore_id"`
	Children []struct{ Remote *struct{} }
}

// read gets a document about a topic; name is where that says which.
func (c *Client) read(ctx context.Context, path string, into any, name *string) error {
	a, err := c.do(ctx, request{path: path})
	if err == nil && (a.status != http.StatusOK || !a.decode(into) || *name == "") {
		return a.failure(0)
	}
	return err
}

func (c *Client) describe(ctx context.Context, topic string) (d described, err error) {
	err = c.read(ctx, topicPath(topic), &d, &d.Name)
	return d, err
}

func (c *Client) children(ctx context.Context, topic string) (l listing, err error) {
	err = c.read(ctx, topicPath(topic)+"/children", &l, &l.Parent)
	return l, err
}

// usersPath names no topic, needs credentials, and is cheap for a Narad to reject.
const usersPath = "/v1/users"

// Ping sends a request that no topic can block. nil means that a Narad accepted the credentials.
func (c *Client) Ping(ctx context.Context) error {
	a, err := c.do(ctx, request{path: usersPath})
	if err != nil {
		return c.note(err)
	}
	if f := a.failure(0); f.Class != Forbidden && !a.served() {
		return c.note(f)
	}
	return nil
}

// Verify is the check of a running link: the topic still has this id and has no remote child itself.
func (c *Client) Verify(ctx context.Context, topic, targetID string) error {
	return c.note(c.verify(ctx, topic, targetID))
}

func (c *Client) verify(ctx context.Context, topic, targetID string) error {
	l, err := c.children(ctx, topic)
	if err != nil {
		return err
	}
	for _, child := range l.Children {
		if child.Remote != nil {
			return failure(TargetHasRemoteChildren)
		}
	}
	return c.identify(ctx, l, topic, targetID)
}

// Identify only checks, with the remote's Raft leader, that the topic still has this id.
func (c *Client) Identify(ctx context.Context, topic, targetID string) error {
	var l listing
	err := c.read(ctx, topicPath(topic)+"/children?confirmed=true", &l, &l.Parent)
	if err == nil {
		err = c.identify(ctx, l, topic, targetID)
	}
	return c.note(err)
}

func (c *Client) identify(ctx context.Context, l listing, topic, targetID string) error {
	if l.ParentID == nil {
		d, err := c.describe(ctx, topic)
		if err != nil {
			return err
		}
		l.ParentID = &d.ID
	}
	if model.TargetID(*l.ParentID, l.Restore) != targetID {
		return failure(TargetReplaced)
	}
	return nil
}

// inspect checks a target (REM-9), except for noAdmin. It stores nothing there. source may be zero.
func (c *Client) inspect(ctx context.Context, topic string, source described) (target described, can Capabilities, err error) {
	// First, so that the password is never sent to a server that does not ask for one.
	if err := c.wantsPassword(ctx, topic); err != nil {
		return target, can, err
	}
	if target, err = c.describe(ctx, topic); err != nil {
		return target, can, err
	}
	if class := checkTarget(source, target); class != "" {
		return target, can, failure(class)
	}
	if err := c.verify(ctx, topic, target.targetID()); err != nil {
		return target, can, err
	}
	can, err = c.probe(ctx, topic, true) // so that the operator learns whether compression would work
	return target, can, err
}

// wantsPassword sends a request without credentials, which must be rejected for that reason.
func (c *Client) wantsPassword(ctx context.Context, topic string) error {
	a, err := c.do(ctx, request{path: topicPath(topic), anonymous: true})
	if err != nil {
		return err
	}
	switch f := a.failure(0); {
	case f.Class == AuthFailed:
		return nil
	case f.Class == TargetMissing, a.served():
		return failure(TargetSecurityOff)
	default:
		return f
	}
}

// doBriefly is do with a short timeout, for an optional request that a proxy may never respond to.
func (c *Client) doBriefly(ctx context.Context, r request) (*response, error) {
	brief, cancel := context.WithCancel(ctx)
	defer cancel()
	timer := c.registry.opts.Clock.NewTimer(briefTimeMax)
	defer timer.Stop()
	go func() {
		select {
		case <-timer.C():
			cancel()
		case <-brief.Done():
		}
	}()
	return c.do(brief, r)
}

// noAdmin requests something that only an admin may read. The result is uncertain if a proxy responds instead of the
// remote, or nothing does.
func (c *Client) noAdmin(ctx context.Context) (sure bool, err error) {
	a, err := c.doBriefly(ctx, request{path: usersPath})
	if ClassOf(err) == Unavailable && ctx.Err() == nil && c.life.Err() == nil {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	switch f := a.failure(0); {
	case a.served():
		return false, failure(AdminCredential)
	case f.ByProxy, f.Class == TargetMissing:
		return false, nil
	case f.Class == Forbidden:
		return true, nil
	default:
		return false, f
	}
}

// checkTarget returns why a topic cannot accept the records of another, or "" if it can.
func checkTarget(source, target described) Class {
	_, malformed := model.ParseIncarnation(string(target.ID))
	switch {
	case target.ID != "" && malformed != nil: // it would be stored here
		return Edge
	case target.ID != "" && target.targetID() == source.targetID():
		return TargetIsSource
	case target.Remote != nil:
		return TargetIsStub
	case target.FanoutDelayMS > 0:
		return TargetIsDelayChild
	case source.hasSchema() && target.hasSchema() && !schema.Equivalent(source.Schema, target.Schema):
		return SchemaMismatch
	}
	return ""
}
