package lease

import (
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
)

func TestRS9StateWithAHiddenRecordAfterTheLastLeaseResumes(t *testing.T) {
	caps := Caps{MaxInFlight: 10, MaxAckedAhead: 10, Visibility: time.Minute}
	nonce := func() int64 { return 7 }
	from := New(caps, model.NoPosition(), nonce)
	from.Hide([]int64{1})
	from.Reserve(nil, 0, 2, 1)
	to, ok := Resume(caps, from.State(0), 0, nonce)
	if _, acked := to.Settle(0, model.Settlement{Op: model.Ack, Handle: model.Handle{Nonce: 7}}); !ok || !acked {
		t.Errorf("resumed %t, acked %t", ok, acked)
	}
}
