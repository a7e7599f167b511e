package nodes

import (
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/storage/position"
	"github.com/narad-mq/narad/internal/testing/disktest"
)

// skipped is five messages that a seek has settled, on every copy that is up.
func (w *world) skipped() {
	must(w.t, w.nodes[0].store(5))
	_, err := w.nodes[0].b.Seek(w.t.Context(), w.queue(), model.TimeNewest)
	must(w.t, err)
	pass(3 * time.Second)
}

// hidePosition has the disk refuse reads of the consumer position from the n-th on.
func (n *node) hidePosition(from int) {
	n.fs.Fail(disktest.Rule{Op: disktest.OpRead, Path: position.FileName, N: from, Sticky: true})
}

func TestQ39PositionThatCannotBeReadBackFailsASeekAndIsSentLater(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		w.copies()
		w.skipped()
		n := w.nodes[0]
		n.hidePosition(3) // each copy is flushed once before the seek
		if _, err := n.b.Seek(t.Context(), w.queue(), model.TimeOldest); err == nil {
			t.Error("a seek is answered that no copy has")
		}
		pass(time.Minute)
		n.fs.ClearRules()
		pass(3 * time.Second)
		n.kill(1)
		if w.nodes[1].succeed(); w.nodes[1].ready() != 5 {
			t.Errorf("%d of 5 are ready after a takeover", w.nodes[1].ready())
		}
	})
}

func TestRS10UnreadablePositionHoldsUpNoCommitAndACopyNotForLong(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		w.copies()
		n := w.nodes[0]
		w.nodes[2].kill(1)
		w.skipped()
		n.hidePosition(1)
		w.nodes[2].start()
		w.nodes[2].hear()
		for range 100 {
			if pass(100 * time.Millisecond); w.nodes[2].holdsLog() {
				break
			}
		}
		if pass(time.Second); w.inSync("t") != 2 {
			t.Error("a copy is in sync at once without the seek that it missed")
		}
		for range 10 {
			began := time.Now()
			if err := n.store(1); err != nil || time.Since(began) > 100*time.Millisecond {
				t.Errorf("a commit took %v: %v", time.Since(began), err)
			}
			pass(time.Second)
		}
		if w.inSync("t") != 3 {
			t.Errorf("%d are in sync in the end", w.inSync("t"))
		}
	})
}

func (n *node) holdsLog() bool {
	infos, _ := n.fs.List(logDir)
	return len(infos) > 0
}

func TestBAK3NoExtentWithoutItsPosition(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		w.copies()
		w.skipped()
		w.nodes[0].hidePosition(1)
		if x, err := w.extent(); err == nil {
			t.Errorf("a backup is told %+v", x)
		}
	})
}
