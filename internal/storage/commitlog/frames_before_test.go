package commitlog

import (
	"testing"

	"github.com/narad-mq/narad/internal/testing/disktest"
)

func TestFramesBeforeLeavesOutWhatCameLater(t *testing.T) {
	l := openTest(t, disktest.NewSim(1), copied)
	advanced(t, l, 10, 2, 3, 4)
	c, err := l.FramesBefore(nil, 0, 5, 1<<20)
	if records, bad := c.Check(l.opt.Incarnation, l.opt.Partition, 0); err != nil || bad != nil || records != 5 || c.Next != 5 {
		t.Errorf("%d records up to %d, %v, %v", records, c.Next, err, bad)
	}
	closeLog(t, l)
}
