package peer

import (
	"context"
	"errors"
	"fmt"
	"net/http"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/noderpc"
)

// Metadata reads the Raft leader's metadata after a barrier. On any other node the error is
// model.ErrNotLeader.
type Metadata interface {
	LeaderTopic(ctx context.Context, name string) (t model.Topic, exists bool, err error)
	LeaderAssignment(ctx context.Context, topic string, partition int) (model.Assignment, error)
	// Stalled reports whether this node's metadata has stalled: it lacks entries that a leader
	// announced as committed.
	Stalled() bool
}

// decodeTopic reads a request that holds only a topic name: ops 20 and 59.
func decodeTopic(d *noderpc.Decoder) (string, error) {
	name := d.Str()
	if err := d.Done(); err != nil {
		return "", err
	}
	return name, topicName(name)
}

func decodeAssignment(d *noderpc.Decoder) (k model.PartitionKey, err error) {
	k.Topic, k.Partition = d.Str(), int(d.I32())
	if err := d.Done(); err != nil {
		return k, err
	}
	if k.Partition < 0 {
		return k, fmt.Errorf("%w: partition %d", model.ErrInvalid, k.Partition)
	}
	return k, topicName(k.Topic)
}

func decodeNothing(d *noderpc.Decoder) (struct{}, error) { return struct{}{}, d.Done() }

// Topic reads a topic from the Raft leader. Only a 404, returned as exists == false with a nil
// error, proves that the topic does not exist. After any error the topic may exist.
func (c *Client) Topic(ctx context.Context, addr, name string) (t model.Topic, exists bool, err error) {
	var e noderpc.Encoder
	e.AppendStr(name)
	err = c.callJSON(ctx, addr, noderpc.OpGetTopic, confirmBudget, e, &t)
	var refused *StatusError
	switch {
	case errors.As(err, &refused) && refused.Status == http.StatusNotFound:
		return model.Topic{}, false, nil
	case err != nil:
		return model.Topic{}, false, err
	case t.Name != name:
		return model.Topic{}, false, fmt.Errorf("%s at %s: response names topic %q, want %q", noderpc.OpGetTopic, addr, t.Name, name)
	}
	return t, true, nil
}

// assignmentAnswer is the JSON of op 28.
type assignmentAnswer struct {
	Owner      string `json:"owner"`
	Target     string `json:"target"`
	LeaderRead bool   `json:"leader_read"` // read behind the leader's barrier

	Set *model.ReplicaSet `json:"set,omitempty"`
}

// Assignment reads a partition's assignment from the Raft leader. It returns ErrUnavailable unless
// the response says that it was read after the barrier.
func (c *Client) Assignment(ctx context.Context, addr, topic string, partition int) (model.Assignment, error) {
	var e noderpc.Encoder
	e.AppendStr(topic)
	if err := e.AppendPartition(partition); err != nil {
		return model.Assignment{}, err
	}
	var a assignmentAnswer
	if err := c.callJSON(ctx, addr, noderpc.OpGetAssignment, confirmBudget, e, &a); err != nil {
		return model.Assignment{}, err
	}
	if !a.LeaderRead {
		return model.Assignment{}, fmt.Errorf("%w: %s at %s: not read behind a barrier", model.ErrUnavailable, noderpc.OpGetAssignment, addr)
	}
	return model.Assignment{Topic: topic, Partition: partition, Owner: a.Owner, Target: a.Target, Set: a.Set}, nil
}

// CatchUp synchronizes metadata with the node at addr. It returns nil once that node has applied
// every change that this node has and every change its leader announced, and this node has applied
// every change that the other has. It returns model.ErrBehind if the other node responded but this
// one is still behind. The request is empty, because noderpc does this waiting for every request
// and response. CatchUp retries once, in case the connection was to an earlier process.
func (c *Client) CatchUp(ctx context.Context, addr string) error {
	ctx, cancel := context.WithTimeout(ctx, catchUpBudget)
	defer cancel()
	for again := false; ; again = true {
		res, err := c.send(ctx, addr, noderpc.OpAppliedIndex, nil)
		if err != nil && !again && ctx.Err() == nil {
			continue
		}
		if _, err = accepted(res, err); err == nil && res.Ahead {
			err = model.ErrBehind
		}
		return err
	}
}

// ServeMetadata serves ops 20, 28 and 29.
func (s Server) ServeMetadata(m Metadata) {
	handle(s, noderpc.OpGetTopic, nil, decodeTopic, func(ctx context.Context, name string) (any, error) {
		t, exists, err := m.LeaderTopic(ctx, name)
		if err == nil && !exists {
			err = fmt.Errorf("%w: %q", model.ErrTopicNotFound, name)
		}
		return t, err
	})
	handle(s, noderpc.OpGetAssignment, nil, decodeAssignment, func(ctx context.Context, k model.PartitionKey) (any, error) {
		a, err := m.LeaderAssignment(ctx, k.Topic, k.Partition)
		return assignmentAnswer{a.Owner, a.Target, true, a.Set}, err
	})
	handle(s, noderpc.OpAppliedIndex, nil, decodeNothing, func(ctx context.Context, _ struct{}) (any, error) {
		if noderpc.Behind(ctx) || m.Stalled() {
			return nil, model.ErrUnavailable
		}
		return nil, nil
	})
}

// Purger removes this node's data of a deleted topic incarnation; see reclaim.Reclaimer. The id is
// empty if the sender's release does not send incarnations.
type Purger interface {
	Purge(ctx context.Context, topic string, id model.Incarnation) error
}

// purgeRequest is op 7.
type purgeRequest struct {
	topic       string
	incarnation model.Incarnation
}

func decodePurge(d *noderpc.Decoder) (r purgeRequest, err error) {
	r.topic = d.Str()
	var life string
	if d.More() {
		life = d.Str()
	}
	if err := d.Done(); err != nil {
		return r, err
	}
	if r.incarnation, err = parseIncarnation(life); err != nil {
		return r, err
	}
	return r, topicName(r.topic)
}

// Purge tells a member that a topic incarnation was deleted. A member whose release predates
// incarnations gets only the name. The error is ErrPurgeDeferred while the member's metadata still
// contains the incarnation.
func (c *Client) Purge(ctx context.Context, addr, topic string, id model.Incarnation) error {
	var e noderpc.Encoder
	e.AppendStr(topic)
	shapes := []shape{{0, len(e)}}
	if id != "" {
		e.AppendStr(string(id))
		shapes = []shape{{featurePurgeIncarnation, len(e)}, shapes[0]}
	}
	ctx, cancel := context.WithTimeout(ctx, purgeBudget)
	defer cancel()
	_, err := accepted(c.sendCompatible(ctx, addr, noderpc.OpPurgeTopic, e, shapes))
	return err
}

// ServePurge serves op 7.
func (s Server) ServePurge(p Purger) {
	handle(s, noderpc.OpPurgeTopic, nil, decodePurge, func(ctx context.Context, r purgeRequest) (any, error) {
		return nil, p.Purge(ctx, r.topic, r.incarnation)
	})
}
