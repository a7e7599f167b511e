package ingress

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/model"
)

// P-28: a message with an idempotency key waits 5 s for the one partition that knows the key, whether its
// owner hangs, is dead, or has a disk that does not answer, and goes to no other.
func TestP28OwnerOfTheKeyIsSilent(t *testing.T) {
	for name, fault := range map[string]func(*node){
		"silent": func(n *node) { n.silent = true },
		"dead":   func(n *node) { n.alive = false },
		"hung": func(n *node) {
			n.block = func(context.Context, string, int) { clock.Sleep(bg, clock.Real(), time.Minute) }
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld()
			w.create("t", idA, 2)
			m := Message{Content: model.Content{Payload: text("m")}, Partition: AnyPartition, IdempotencyKey: "k"}
			p := model.KeyPartition([]byte("k"), 2)
			w.node("n1")
			w.own("t", p, "n1")
			run(t, w, func(t *testing.T, in *Ingress) {
				w.node("n1").set(fault)
				began := time.Now()
				err := in.Accept(t.Context(), "t", m)
				if took := time.Since(began); !errors.Is(err, model.ErrKeyUnsettled) || took != commitWaitMax {
					t.Errorf("%v after %v", err, took)
				}
				if n := len(w.node(self).stored("t", 1-p)); n > 0 {
					t.Error("another partition has the message")
				}
				after(time.Hour)
			})
		})
	}
}
