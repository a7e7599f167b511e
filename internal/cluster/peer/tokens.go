package peer

import (
	"context"
	"fmt"
	"math"
	"net"
	"slices"
	"strconv"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/noderpc"
)

// Token asks a partition leader to notify this node when a topic has a record for a consumer that
// is waiting here (WAIT-3).
type Token struct {
	Topic string
	TTL   time.Duration // whole milliseconds from arrival, by each side's own clock
	Drop  bool          // remove the existing token
}

// Tokens stores tokens on a partition leader, and receives notifications on the node that
// registered them. Notify reports whether a consumer will claim the record.
type Tokens interface {
	RegisterTokens(node, callback string, tokens []Token)
	Notify(topic, owner string) bool
}

// tokensMessage is op 30.
type tokensMessage struct {
	node, callback string
	tokens         []Token
}

// tokenBytesMin is the encoded size of a token without its topic name.
const tokenBytesMin = 4 + 4 + 1

func (m *tokensMessage) encode(e *noderpc.Encoder) {
	e.AppendStr(m.node)
	e.AppendStr(m.callback)
	e.AppendU32(uint32(len(m.tokens)))
	for _, t := range m.tokens {
		ttl := (max(t.TTL, 0) + time.Millisecond - 1) / time.Millisecond
		e.AppendStr(t.Topic)
		e.AppendU32(uint32(min(ttl, math.MaxUint32)))
		e.AppendBool(t.Drop)
	}
}

func decodeTokens(d *noderpc.Decoder) (m tokensMessage, err error) {
	m.node, m.callback = d.Str(), d.Str()
	n := d.Count(tokenBytesMin)
	for range n {
		t := Token{Topic: d.Str(), TTL: time.Duration(d.U32()) * time.Millisecond, Drop: d.Bool()}
		if len(m.tokens) < tokensMax {
			m.tokens = append(m.tokens, t)
		}
	}
	if err := d.Done(); err != nil {
		return m, err
	}
	return m, m.check(n)
}

func (m *tokensMessage) check(n int) error {
	if n > tokensMax {
		return fmt.Errorf("%w: %d tokens, at most %d", model.ErrInvalid, n, tokensMax)
	}
	if m.node == "" {
		return fmt.Errorf("%w: tokens without a node", model.ErrInvalid)
	}
	if err := bounded("node id", m.node, nameBytesMax); err != nil {
		return err
	}
	if err := address("callback", m.callback); err != nil {
		return err
	}
	for i := range m.tokens {
		if err := topicName(m.tokens[i].Topic); err != nil {
			return err
		}
	}
	return nil
}

// Dialable reports whether addr is a host:port of at most 261 bytes, with a host and a port from 1
// to 65535.
func Dialable(addr string) bool {
	host, port, err := net.SplitHostPort(addr)
	if err != nil || host == "" || len(addr) > addrBytesMax {
		return false
	}
	n, err := strconv.ParseUint(port, 10, 16)
	return err == nil && n > 0
}

// address checks a host:port that will be dialled.
func address(field, s string) error {
	if !Dialable(s) {
		return fmt.Errorf("%w: %s %.*q is not host:port", model.ErrInvalid, field, addrBytesMax, s)
	}
	return nil
}

// RegisterTokens registers this node's tokens with a partition leader, replacing any existing token
// for the same topic. Notifications go to callback, this node's API address.
func (c *Client) RegisterTokens(ctx context.Context, addr, callback string, tokens []Token) error {
	ctx, cancel := context.WithTimeout(ctx, tokenBudget)
	defer cancel()
	for some := range slices.Chunk(tokens, tokensMax) {
		m := tokensMessage{node: c.self, callback: callback, tokens: some}
		var e noderpc.Encoder
		m.encode(&e)
		if _, err := accepted(c.send(ctx, addr, noderpc.OpTokenRegister, e)); err != nil {
			return err
		}
	}
	return nil
}

// notifyMessage is op 31.
type notifyMessage struct{ topic, owner string }

func (m *notifyMessage) encode(e *noderpc.Encoder) {
	e.AppendStr(m.topic)
	e.AppendStr(m.owner)
}

func decodeNotify(d *noderpc.Decoder) (m notifyMessage, err error) {
	m.topic, m.owner = d.Str(), d.Str()
	if err := d.Done(); err != nil {
		return m, err
	}
	if err := bounded("owner", m.owner, nameBytesMax); err != nil {
		return m, err
	}
	return m, topicName(m.topic)
}

// NotifyToken tells the node that registered a token that this node has a record for it. It reports
// whether a consumer there will claim the record.
func (c *Client) NotifyToken(ctx context.Context, addr, topic string) (claim bool, err error) {
	var e noderpc.Encoder
	(&notifyMessage{topic, c.self}).encode(&e)
	res, err := c.call(ctx, addr, noderpc.OpTokenNotify, tokenBudget, e)
	if err != nil {
		return false, err
	}
	d := noderpc.NewDecoder(res.Body)
	claim = d.Bool()
	if err := d.Err(); err != nil {
		return false, fmt.Errorf("%s at %s: response: %w", noderpc.OpTokenNotify, addr, err)
	}
	return claim, nil
}

// ServeTokens serves ops 30 and 31.
func (s Server) ServeTokens(t Tokens) {
	handle(s, noderpc.OpTokenRegister, nil, decodeTokens, func(_ context.Context, m tokensMessage) (any, error) {
		t.RegisterTokens(m.node, m.callback, m.tokens)
		return nil, nil
	})
	handle(s, noderpc.OpTokenNotify, nil, decodeNotify, func(_ context.Context, m notifyMessage) (any, error) {
		var e noderpc.Encoder
		e.AppendBool(t.Notify(m.topic, m.owner))
		return e, nil
	})
}
