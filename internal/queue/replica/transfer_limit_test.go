package replica

import (
	"sync"
	"testing"
	"time"
)

// inLine has n hand-overs to b ask for their turn. Each that gets it sends its end to the answer.
func (p *pair) inLine(n int) (running chan func(), finish func()) {
	running = make(chan func(), n)
	var asking sync.WaitGroup
	for range n {
		asking.Go(func() {
			if done, err := p.leader.AwaitTurn("b"); err == nil {
				running <- done
			}
		})
	}
	return running, func() {
		asking.Wait()
		for len(running) > 0 {
			(<-running)()
		}
	}
}

func (p *pair) wantRunning(running chan func(), after time.Duration, want int, when string) {
	p.t.Helper()
	if pass(after); len(running) != want {
		p.t.Fatalf("%s: %d hand-overs run, want %d", when, len(running), want)
	}
}

// The numbers are those of the rule, so that a changed constant is noticed too.
func TestRS9HandOversAtOnceAreBounded(t *testing.T) {
	for _, c := range []struct {
		name    string
		answers int
		took    time.Duration
		want    int
	}{
		{"at first", 0, 0, 8},
		{"after quick answers", 40, 0, 32},
		{"after slow answers", 10, 2 * time.Second, 1},
	} {
		t.Run(c.name, func(t *testing.T) {
			inBubble(t, []string{"a"}, []string{"a"}, func(p *pair) {
				p.lead()
				done, err := p.leader.AwaitTurn("b")
				p.must(err)
				for range c.answers {
					p.node.link("b").transfers.note(time.Now().Add(-c.took), time.Now(), true)
				}
				done()
				running, finish := p.inLine(c.want + 2)
				defer finish()
				p.wantRunning(running, 0, c.want, "with two too many")
				(<-running)()
				p.wantRunning(running, 0, c.want, "after one has ended")
			})
		})
	}
}

// One may wait for a commit that stays open, and the others must not wait with it.
func TestRS9HandOverThatDoesNotEndGivesUpItsTurn(t *testing.T) {
	inBubble(t, []string{"a"}, []string{"a"}, func(p *pair) {
		p.lead()
		running, finish := p.inLine(2*transfersInitial + 1)
		defer finish()
		p.wantRunning(running, turnMax-time.Nanosecond, transfersInitial, "just before turnMax")
		p.wantRunning(running, time.Nanosecond, 2*transfersInitial, "at turnMax")
		(<-running)()
		p.wantRunning(running, 0, 2*transfersInitial-1, "after one has ended whose turn was over")
	})
}
