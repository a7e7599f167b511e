package peer

import (
	"context"
	"errors"

	"github.com/narad-mq/narad/internal/cluster/noderpc"
)

// RemoteQuestion is op 36. It asks a node to check that Topic on Remote is a valid target for
// Source, which may be empty. The zero value asks for the state of the node's remotes.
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

// AskOfRemotes sends q and decodes the response, a JSON type of package remote, into answer. A node
// that runs an older release returns ErrUnsupported.
func (c *Client) AskOfRemotes(ctx context.Context, addr string, q RemoteQuestion, answer any) error {
	budget := targetBudget
	if q.Remote == "" {
		budget = statusBudget
	}
	return c.callJSON(ctx, addr, noderpc.OpRemoteCheck, budget, q.encode(), answer)
}

// ServeRemotes serves op 36.
func (s Server) ServeRemotes(answer func(context.Context, RemoteQuestion) (any, error)) {
	handle(s, noderpc.OpRemoteCheck, nil, decodeRemoteQuestion, answer)
}
