package peer

import (
	"context"
	"errors"

	"github.com/narad-mq/narad/internal/cluster/noderpc"
)

// RemoteQuestion is op 36. It has a node check a topic of a remote as the target of a source, which may
// be "". The zero value asks how the node has its remotes.
type RemoteQuestion struct{ Remote, Topic, Source string }

func (q RemoteQuestion) encode() (e noderpc.Encoder) {
	e.AppendStr(q.Remote)
	e.AppendStr(q.Topic)
	e.AppendStr(q.Source)
	return e
}

func decodeRemoteQuestion(d *noderpc.Decoder) (RemoteQuestion, error) {
	q := RemoteQuestion{Remote: d.Str(), Topic: d.Str(), Source: d.Str()}
	return q, errors.Join(d.Done(), bounded("remote", q.Remote, nameBytesMax), bounded("topic", q.Topic, nameBytesMax), bounded("source", q.Source, nameBytesMax))
}

// AskOfRemotes reads a node's answer, which is JSON of package remote. ErrUnsupported from a node of an
// older release.
func (c *Client) AskOfRemotes(ctx context.Context, addr string, q RemoteQuestion, answer any) error {
	budget := targetBudget
	if q.Remote == "" {
		budget = statusBudget
	}
	return c.ask(ctx, addr, noderpc.OpRemoteCheck, budget, q.encode(), answer)
}

// ServeRemotes serves op 36.
func (s Server) ServeRemotes(answer func(context.Context, RemoteQuestion) (any, error)) {
	handle(s, noderpc.OpRemoteCheck, nil, decodeRemoteQuestion, answer)
}
