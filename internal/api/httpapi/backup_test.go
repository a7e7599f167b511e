package httpapi

import (
	"context"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/narad-mq/narad/internal/service/admin"
	"github.com/narad-mq/narad/internal/testing/testutil"
)

// endless is a cluster whose backup ends only when both its writer and its context do.
type endless struct{ admin.Nodes }

func (endless) Backup(ctx context.Context, to io.Writer, _ []string) (_ string, err error) {
	for part := make([]byte, 16<<20); err == nil; {
		_, err = to.Write(part)
	}
	<-ctx.Done()
	return "", context.Cause(ctx)
}

func TestBK3AStopEndsABackupThatNobodyReads(t *testing.T) {
	s := serveRoster(t, &nodes{Nodes: endless{}})
	resp, err := http.Post("http://"+s.addr+"/v1/cluster/backup", "application/json", nil)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	s.api.Stop()
	testutil.Eventually(t, backupStallMax/2, func() bool { return strings.Contains(s.log.String(), `"event":"cluster.backup",`) }, "the backup to end")
	s.do(t, "POST", "/v1/cluster/backup", "").expect(t, 503, "shutting_down")
}
