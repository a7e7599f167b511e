package crash

import (
	"fmt"
	"net/http"
	"testing"

	"github.com/narad-mq/narad/client"
	"github.com/narad-mq/narad/internal/storage/disk"
	"github.com/narad-mq/narad/internal/testing/testutil"
)

// The run that fills the disk with copies: five times what the parent holds is more than there
// is, and twice is less.
const (
	copiedMessages = 80
	copiedBytes    = 256 << 10
	copyingTopics  = 5
	keptTopics     = 2
)

// F14 O8: copies for child topics leave the reserve alone, as produces do, so that metadata can
// be changed and room be made. What had to wait is copied once there is room.
func TestF14CopiesLeaveTheReserve(t *testing.T) {
	l := newSmallLoad(t)
	l.boot()
	ctx := t.Context()
	if _, err := l.client().CreateTopic(ctx, client.CreateTopic{Name: "parent"}); err != nil {
		t.Fatal(err)
	}
	for i := range copyingTopics {
		if _, err := l.client().CreateTopic(ctx, client.CreateTopic{Name: fmt.Sprint("child-", i), Parent: "parent"}); err != nil {
			t.Fatal(err)
		}
	}
	rng, accepted := random(t), 0
	produce := func(size int) bool {
		payload := make([]byte, size)
		for i := range payload {
			payload[i] = byte(rng.Uint32())
		}
		err := l.client().Produce(ctx, "parent", client.Message{Payload: payload})
		if err != nil {
			refusal(t, "produce on a full disk", err, http.StatusServiceUnavailable, "disk_reserve", diskAlmostFull)
			return false
		}
		accepted++
		return true
	}
	for n := 0; n < copiedMessages && produce(copiedBytes); n++ {
	}
	testutil.Eventually(t, patience, func() bool {
		if !l.node.Logged("fanout: child batch commit failed") {
			produce(copiedBytes / 32) // copies may have kept up, and left just too little for a large one
			return false
		}
		backlog, ok := l.node.Metric("narad_ingress_dispatch_backlog_records")
		return ok && backlog == 0
	}, "copies to find no room")
	room, err := disk.OS{}.Space(l.node.Dir)
	if err != nil {
		t.Fatal(err)
	}
	if want := uint64(volumeBytes / 20 / 2); room.Available < want { // half the reserve: metadata may take of it
		t.Errorf("copies left %d bytes of the disk free, want %d at least", room.Available, want)
	}
	if !l.node.Logged("fanout: child batch commit failed", "disk almost full") {
		t.Error("the log does not say why copies wait")
	}
	for i := range metadataChanges {
		if _, err := l.client().CreateTopic(ctx, client.CreateTopic{Name: fmt.Sprint("more-", i)}); err != nil {
			t.Fatalf("change %d of metadata on a full disk: %v", i, err)
		}
	}
	if !l.node.Ready() {
		t.Error("not ready on a full disk")
	}

	for i := keptTopics; i < copyingTopics; i++ {
		if err := l.client().DeleteTopic(ctx, fmt.Sprint("child-", i)); err != nil {
			t.Fatalf("delete on a full disk: %v", err)
		}
	}
	for i := range keptTopics {
		testutil.Eventually(t, patience, func() bool {
			copied, _ := l.node.Metric(fmt.Sprintf(`narad_fanout_committed_total{child="child-%d",parent="parent"}`, i))
			return int(copied) == accepted
		}, fmt.Sprintf("child-%d to get all %d messages", i, accepted))
	}
}
