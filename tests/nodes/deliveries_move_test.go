package nodes

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
)

// The partition moves to a node that had no replica, with one message in each state.
func TestQ1LeasesCountsDelaysAndDeathsMoveToANewNode(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		w.late = rand.New(rand.NewPCG(1, 1))
		w.createCopied("t", 1)
		w.wish(0, "n0")
		w.settled(time.Minute)
		n0, n1 := w.nodes[0], w.nodes[1]
		n1.restart(n1.wipe)
		w.create("dead", "n2")
		w.sendDeadLetters("t", "dead", 5)
		w.alter(func(v *model.Topic) { v.VisibilityTimeoutMS = 600_000 })
		all := n0.leased(4)
		w.loseCommits.Store(true)
		n0.settleAll(all[1:2], model.Settlement{Op: model.Nack})
		n0.settleAll(all[2:3], model.Settlement{Op: model.Nack, Timed: true, After: time.Hour})
		n0.settleAll(all[3:], model.Settlement{Op: model.Nack, Dead: true})
		pass(time.Second)

		w.wish(0, "n1")
		w.settled(time.Minute)
		w.loseCommits.Store(false)
		pass(2 * time.Second)
		n1.settleAll(all[:1], model.Settlement{Op: model.Ack})
		n1.settleAll(w.wantCount("after the move", all[1:2], 2), model.Settlement{Op: model.Ack})

		pass(2 * time.Second)
		n1.kill(1)
		n1.restart(func() {})
		w.wantCount("before its delay ends", nil, 0)
		pass(time.Hour)
		n1.settleAll(w.wantCount("after its delay", all[2:3], 2), model.Settlement{Op: model.Ack})
		if letters := w.stored("dead", 0); len(letters) != 1 {
			t.Errorf("dead letters: %q, want one", letters)
		}
		w.isSettled("t", 0)
	})
}

// The former leader's only attempt reaches the target after its successor has stored the letter.
func TestQ5ALateCommitOfTheFormerLeaderIsNoSecondLetter(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		w.copies()
		w.wish(0, "n0", "n1")
		w.settled(time.Minute)
		w.create("dead", "n2")
		w.sendDeadLetters("t", "dead", 1)
		w.commit("t", 0, "m")
		w.link("n0", "n2", fault{delay: 4 * time.Second})
		w.nackAll("t", 0)
		pass(500 * time.Millisecond)
		w.wish(0, "n1", "n0")
		pass(3 * time.Second)
		w.hasEach("dead", []string{"m"}, 1)
		pass(time.Minute)
		w.hasEach("dead", []string{"m"}, 1)
	})
}
