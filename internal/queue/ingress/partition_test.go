package ingress

import (
	"testing"
	"time"
)

// Every partition's turn has the same length, which grows with the produces in progress, within bounds.
func TestACC5_TurnsGrowWithTheProducesInProgress(t *testing.T) {
	for produces, turn := range map[int64]time.Duration{1: stickyFor, 5: stickyFor, 20: 20 * time.Millisecond, 50: stickyMax, 51: stickyMax} {
		w := newWorld()
		w.withCopies("t", 3, 3, 3)
		run(t, w, func(t *testing.T, in *Ingress) {
			in.accepting.Add(produces)
			defer in.accepting.Add(-produces)
			view, _ := w.Topic("t")
			choose := func() int {
				p, err := in.choosePartition(view, Message{Partition: AnyPartition})
				if err != nil {
					t.Fatal(err)
				}
				return p
			}
			first := choose()
			for i := range 4 {
				after(turn - 1)
				last := choose()
				after(1)
				if next := choose(); last != (first+i)%3 || next != (last+1)%3 {
					t.Fatalf("%d produces, turn %d from partition %d: %d just before %v, then %d", produces, i, first, last, turn, next)
				}
			}
		})
	}
}
