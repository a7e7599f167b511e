package ingress

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/testing/disktest"
)

// A node that is cut off from four others goes on committing to its own partitions.
func TestCutOffNodeServesItsOwnPartitions(t *testing.T) {
	for _, silent := range []int{1, 4} {
		t.Run(fmt.Sprint(silent, " silent"), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld()
				const good = 50
				for i := range good {
					w.create(fmt.Sprint("good", i), idB, 1)
				}
				for n := range silent {
					id := fmt.Sprint("n", n+1)
					w.node(id).set(func(n *node) { n.silent = true })
					for i := range 100 {
						name := fmt.Sprint("bad", n, "-", i)
						w.create(name, idA, 1)
						w.own(name, 0, id)
					}
				}
				in := mustOpen(t, w.options(disktest.NewSim(1), clock.Real()))
				defer func() { mustClose(t, in) }()
				for n := range silent {
					for i := range 100 {
						batches(t, in, fmt.Sprint("bad", n, "-", i), 1, 10, text("b"))
					}
				}
				worst := time.Duration(0)
				for i := range 60 {
					after(time.Second)
					if i == 20 { // membership has noticed
						for n := range silent {
							w.node(fmt.Sprint("n", n+1)).set(func(n *node) { n.alive = false })
						}
					}
					for j := range good {
						mustAccept(t, in, fmt.Sprint("good", j), Message{Content: model.Content{Payload: text("g%d", i)}})
					}
					began := time.Now()
					for w.all()[fmt.Sprint("g", i)] < good && time.Since(began) < time.Minute {
						after(10 * time.Millisecond)
					}
					worst = max(worst, time.Since(began))
				}
				if worst > hungAfter+time.Second/2 {
					t.Errorf("a record for a partition of this node took %v", worst)
				}
				for n := range silent {
					w.node(fmt.Sprint("n", n+1)).set(func(n *node) { n.silent, n.alive = false, true })
				}
			})
		})
	}
}
