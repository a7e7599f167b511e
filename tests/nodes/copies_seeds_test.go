//go:build !race

package nodes

import (
	"fmt"
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/testing/testutil"
)

// busyPause is the longest between two commits of a busy producer.
const busyPause = 5 * time.Millisecond

// TestRS2CommittedMessagesSurviveRandomFaults with few messages and very many orders of faults.
// Under the race detector that would take minutes.
func TestRS2ManySeeds(t *testing.T) {
	seeds := 10
	if testutil.LongRun() {
		seeds = testutil.Rounds(200)
	}
	for seed := 100; seed < 100+seeds; seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) { copiesUnderFaults(t, uint64(seed), 500*time.Millisecond) })
	}
}
