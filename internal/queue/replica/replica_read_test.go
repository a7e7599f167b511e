package replica

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/peer"
	"github.com/narad-mq/narad/internal/storage/commitlog"
	"github.com/narad-mq/narad/internal/testing/disktest"
)

// ReadReplica reads at another node. One that is down takes a second to find so.
func (p *pair) ReadReplica(_ context.Context, to string, r peer.ReplicaRead) (commitlog.Chunk, error) {
	p.mu.Lock()
	c := p.copies[to]
	p.mu.Unlock()
	if c == nil {
		<-time.After(time.Second)
		return commitlog.Chunk{}, errors.New("down")
	}
	return c.ReadForRepair(r.From, r.Until)
}

const firstSegment = partDir + "/00000000000000000000.log"

// twoSegments has a lead two segments of four records each, with a copy on b. None of it is in memory.
func twoSegments(t *testing.T, f func(p *pair)) {
	inBubble(t, []string{"a", "b"}, []string{"a", "b"}, func(p *pair) {
		p.join("b", disktest.NewSim(2), 0)
		for range 2 {
			p.lead()
			p.commit(4)
			pass(2 * sidecarInterval)
			p.leader.End(model.ErrLogClosed)
			p.must(p.log.Close())
			p.open(0)
		}
		p.lead()
		pass(time.Second)
		f(p)
	})
}

func flipLast(b []byte) []byte { b[len(b)-1] ^= 1; return b }

func TestRS4bReadBeginsWithinALostFrame(t *testing.T) {
	for name, harm := range map[string]func(*disktest.Sim) error{
		"damaged":    func(s *disktest.Sim) error { return s.Corrupt(firstSegment, flipLast) },
		"unreadable": func(s *disktest.Sim) error { return s.Remove(firstSegment) },
	} {
		twoSegments(t, func(p *pair) {
			p.must(harm(p.sim))
			if recs, err := p.log.ReadRun(nil, 2, 100, 0); len(recs) != 6 || recs[0].Offset != 2 || recs[0].Payload[99] != '2' {
				p.t.Errorf("%s: %v, %v", name, recs, err)
			}
			p.leave("b")
			if _, err := p.log.Read(3); err != nil {
				p.t.Errorf("%s: what was borrowed is asked for again: %v", name, err)
			}
		})
	}
}

func TestRS4bWaitForASilentCopyIsBounded(t *testing.T) {
	twoSegments(t, func(p *pair) {
		p.must(p.sim.Corrupt(firstSegment, flipLast))
		p.leave("b")
		read := func(after time.Duration, want error, takes time.Duration) {
			p.t.Helper()
			pass(after)
			began := time.Now()
			if _, err := p.log.Read(0); !errors.Is(err, want) || time.Since(began) != takes {
				p.t.Errorf("%v after %v, want %v after %v", err, time.Since(began), want, takes)
			}
		}
		read(0, model.ErrNotEnoughReplicas, time.Second)
		read(replicaReadBackoffFactor*time.Second-1, model.ErrNotEnoughReplicas, 0)
		p.must(p.log.Walk(p.t.Context(), 0, 8, func(*commitlog.Stored) bool { return true })) // commits wait for it
		read(2*replicaWaitMax, model.ErrNotEnoughReplicas, time.Second)                       // it may have been back since
		read(replicaWaitMax-2*time.Second, model.ErrNotEnoughReplicas, time.Second)
		read(0, model.ErrDamaged, 0)
	})
}

// What a copy out of sync has at an offset may never have been committed.
func TestRS4bNothingIsBorrowedFromAnotherHistory(t *testing.T) {
	inBubble(t, []string{"a", "b"}, []string{"a"}, func(p *pair) {
		_, err := p.join("b", disktest.NewSim(2), 0).log.Append([]commitlog.Record{{Content: model.Content{Payload: []byte("other")}}})
		p.must(err)
		p.hear = func(string, *peer.AppendRequest) error { return errors.New("lost") }
		p.lead()
		p.commit(1)
		if c, err := p.leader.ReadFromFollowers(0, 1); len(c.Frames) > 0 || !errors.Is(err, model.ErrNotEnoughReplicas) {
			p.t.Errorf("%q, %v", c.Frames, err)
		}
	})
}
