package replica

import (
	"testing"

	"github.com/narad-mq/narad/internal/testing/disktest"
)

// The mark is in the directory from its rename on, and a power cut may still take it away.
func TestRS15MarkThatWasNotSyncedDoesNotCount(t *testing.T) {
	inBubble(t, []string{"a"}, []string{"a"}, func(p *pair) {
		p.lead()
		p.sim.Fail(disktest.Rule{Op: disktest.OpSyncDir, Path: "p00000"})
		for try := range 2 {
			if p.leader.markRecovered(5) == nil {
				p.t.Fatalf("try %d: the directory counts as marked, and cannot be synced", try+1)
			}
		}
		p.sim.ClearRules()
		p.must(p.leader.markRecovered(5))
	})
}
