package ingress

import (
	"errors"
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
)

// A stop waits until what was accepted is with its owner, and no longer than it may where
// the owner does not take it.
func TestDrain(t *testing.T) {
	for _, takes := range []bool{true, false} {
		w := newWorld()
		w.create("t", idA, 3)
		if !takes {
			w.node(self).set(func(n *node) {
				n.refuse = func(string, int, []model.Record) error { return errors.New("takes nothing") }
			})
		}
		run(t, w, func(t *testing.T, in *Ingress) {
			for range 100 {
				mustAccept(t, in, "t", Message{Content: model.Content{Payload: text("m")}, Partition: 0})
			}
			began := time.Now()
			in.Drain(time.Second)
			left, took := in.Backlog(), time.Since(began)
			if takes && (left != 0 || took > 500*time.Millisecond) || !takes && (left != 100 || took != time.Second) {
				t.Errorf("takes %v: %d left after %v", takes, left, took)
			}
		})
	}
}
