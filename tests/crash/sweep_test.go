package crash

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/narad-mq/narad/client"
	"github.com/narad-mq/narad/internal/testing/testutil"
)

// A node that starts with the data of a deleted topic removes it on the side: neither its
// readiness nor a create waits, however slow the disk is.
func TestCreateDoesNotWaitForDeletions(t *testing.T) {
	testutil.NeedStrace(t)
	dir := t.TempDir()
	l := newLoad(t, dir)
	l.boot() // data without any metadata is refused
	l.crash()
	left := filepath.Join(dir, "topics", "left")
	log := filepath.Join(left, "p00000", "00000000000000000000.log")
	if err := os.MkdirAll(filepath.Dir(log), 0o700); err != nil {
		t.Fatal(err)
	}
	for name, content := range map[string]string{filepath.Join(left, "incarnation"): "00000000000000aa", log: "old"} {
		if err := os.WriteFile(name, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	aside := strings.Replace(log, left, left+".stale-00000000000000aa", 1)
	l.node.Wrap = testutil.Straced(filepath.Join(t.TempDir(), "trace"), "-P", aside, "-e", "trace=unlinkat", "-e", "inject=unlinkat:delay_enter=60000000:when=1+")
	l.boot()
	l.create(client.CreateTopic{})
	l.mustSend("new", 1, 100, 0)
	testutil.Eventually(t, patience, func() bool {
		_, err := os.Stat(aside)
		return err == nil
	}, "the sweep to be at the deleted topic's data, which it cannot have removed by now")
	l.crash()
	l.node.Wrap = nil
	l.boot()
	testutil.Eventually(t, patience, func() bool {
		rest, err := filepath.Glob(left + "*")
		return err == nil && len(rest) == 0
	}, "the deleted topic's data to be removed")
	l.drain()
}
