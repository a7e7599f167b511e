package peer

import (
	"context"
	"fmt"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/noderpc"
)

// leaseBytes is the encoded size of a handle in a leasesMessage.
const leaseBytes = 4 + 8 + 8

// leasesMessage is op 69.
type leasesMessage struct {
	topic   string
	wait    time.Duration // travels as whole milliseconds, rounded up
	handles []model.Handle
}

func (m leasesMessage) encode(e *noderpc.Encoder) {
	e.AppendStr(m.topic)
	e.AppendU32(uint32((min(max(m.wait, 0), MaxWait) + time.Millisecond - 1).Milliseconds()))
	e.AppendU32(uint32(len(m.handles)))
	for _, h := range m.handles {
		e.AppendI32(int32(h.Partition))
		e.AppendI64(h.Offset)
		e.AppendI64(h.Nonce)
	}
}

func decodeLeases(d *noderpc.Decoder) (m leasesMessage, err error) {
	m.topic, m.wait = d.Str(), time.Duration(d.U32())*time.Millisecond
	n := d.Count(leaseBytes)
	if n > model.StreamWindowMax {
		return m, fmt.Errorf("%w: %d handles, at most %d", model.ErrInvalid, n, model.StreamWindowMax)
	}
	m.handles = make([]model.Handle, n)
	for i := range m.handles {
		h := model.Handle{Partition: int(d.I32()), Offset: d.I64(), Nonce: d.I64()}
		if h.Partition < 0 || h.Offset < 0 || h.Nonce < 0 {
			return m, model.ErrBadHandle
		}
		m.handles[i] = h
	}
	if err := d.Done(); err != nil {
		return m, err
	}
	return m, topicName(m.topic)
}

// decodeLeaseStates reads the response to a request with n handles.
func decodeLeaseStates(d *noderpc.Decoder, n int) ([]model.LeaseState, error) {
	raw := d.Bytes()
	if d.Err() != nil || len(raw) != n {
		return nil, fmt.Errorf("%w: %d lease states for %d handles", model.ErrCorrupt, len(raw), n)
	}
	states := make([]model.LeaseState, n)
	for i, s := range raw {
		if s <= byte(model.LeaseEnded) { // a state of a later release stays unknown
			states[i] = model.LeaseState(s)
		}
	}
	return states, nil
}

// AwaitLeases returns the state of each handle's lease at a leader. While all are live, the leader waits for at
// most wait. It returns ErrUnsupported for a leader that runs an older release.
func (c *Client) AwaitLeases(ctx context.Context, addr, topic string, handles []model.Handle, wait time.Duration) ([]model.LeaseState, error) {
	if !c.canUse(addr, featureLeases) {
		return nil, ErrUnsupported
	}
	budget := probeBudget
	if wait > 0 {
		budget = wait + pollMargin
	}
	ctx, cancel := context.WithTimeout(ctx, budget)
	defer cancel()
	e := c.encoder()
	defer c.recycle(e)
	leasesMessage{topic, wait, handles}.encode(e)
	res, err := c.send(ctx, addr, noderpc.OpAwaitLeases, *e)
	if err == nil && unsupported(res) {
		c.unsupported.remember(addr, featureLeases)
		return nil, ErrUnsupported
	}
	if res, err = accepted(res, err); err != nil {
		return nil, err
	}
	return decodeLeaseStates(noderpc.NewDecoder(res.Body), len(handles))
}

// ServeLeases serves op 69. await returns one state for each handle.
func (s Server) ServeLeases(await func(ctx context.Context, topic string, handles []model.Handle, wait time.Duration) []model.LeaseState) {
	handle(s, noderpc.OpAwaitLeases, nil, decodeLeases, func(ctx context.Context, m leasesMessage) (any, error) {
		e := make(noderpc.Encoder, 0, lengthBytes+len(m.handles))
		e.AppendU32(uint32(len(m.handles)))
		behind := noderpc.Behind(ctx) // it may not know the partition yet
		for _, state := range await(ctx, m.topic, m.handles, m.wait) {
			if behind && state == model.LeaseEnded {
				state = model.LeaseUnknown
			}
			e.AppendU8(uint8(state))
		}
		return e, nil
	})
}
