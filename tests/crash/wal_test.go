package crash

import (
	"bytes"
	"encoding/hex"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/narad-mq/narad/client"
	"github.com/narad-mq/narad/internal/testing/testutil"
	"github.com/narad-mq/narad/tests/ledger"
)

// F20 with O1: a record in the middle of the ingress WAL is damaged. The node starts, names
// file and position, counts the record, and dispatches all the others; nothing that was in
// its partition before is lost.
func TestF20DamagedWALRecordHoldsUpNothing(t *testing.T) {
	l := newLoad(t, t.TempDir())
	l.boot()
	l.create(client.CreateTopic{})
	l.mustSend("m", 50, ledger.BodyMin, client.AnyPartition)
	testutil.Eventually(t, patience, func() bool {
		left, ok := l.node.Metric("narad_ingress_dispatch_backlog_records")
		return ok && left == 0
	}, "all messages to be in their partitions")
	l.crash()
	segment := l.walSegment()
	// Without a checkpoint all of the WAL is dispatched again.
	if err := os.Remove(filepath.Join(l.node.Dir, "ingress", "produce", "dispatch.checkpoint")); err != nil {
		t.Fatal(err)
	}
	b := read(t, segment)
	at := bytes.Index(b, []byte(ledger.Body("m-20", ledger.BodyMin)))
	salt, err := hex.DecodeString(strings.TrimSuffix(segment[strings.LastIndex(segment, "-")+1:], ".wal"))
	frame := bytes.LastIndex(b[:at], salt) // each begins with it
	if err != nil || at < 0 || frame < 0 {
		t.Fatal("the WAL does not hold the message")
	}
	damage(t, segment, flip(at, 0))
	l.boot()
	if !l.node.Logged("accepted records are damaged", filepath.Base(segment), fmt.Sprintf(`"position":%d,`, frame)) {
		t.Errorf("no line names the damaged record at position %d", frame)
	}
	testutil.Eventually(t, patience, func() bool {
		n, ok := l.node.Metric("narad_ingress_unreadable_records")
		return ok && n == 1
	}, "the damaged record to be counted")
	l.drain()
}
