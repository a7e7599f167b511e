package client

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"
)

// backupStallMax is how long a backup stream may stall. The node inspects every partition before it sends
// the first one.
const backupStallMax = 10 * time.Minute

var errBackupStalled = errors.New("narad client: timed out waiting for backup data")

// Backup streams a backup of the whole cluster, in the format that "narad restore" reads. The caller must
// close the stream. The backup is complete only if reading ends with io.EOF. The client's timeout applies only
// to the start of the response. Admins only.
//
// The backup fails if a member is down, unless without lists that member. The backup then omits the messages
// that the member accepted but has not forwarded.
func (c *Client) Backup(ctx context.Context, without ...string) (io.ReadCloser, error) {
	r := &request{op: opRead, method: http.MethodPost, path: "/v1/cluster/backup", want: http.StatusOK}
	if len(without) > 0 {
		r.query = url.Values{"without": {strings.Join(without, ",")}}
	}
	var n *node
	for attempt := 1; !c.closed.Load(); attempt++ {
		n = c.nodes.pick(time.Now(), n)
		stream, cancel := context.WithCancelCause(ctx)
		stall := time.AfterFunc(c.opt.timeout, func() { cancel(errBackupStalled) })
		resp, err := c.open(stream, n.base, r)
		if stall.Stop(); err == nil {
			return &archive{resp.Body, stall, cancel}, nil
		}
		cancel(nil)
		d, ok := c.delay(err, r.op, n, attempt)
		if !ok || attempt >= c.opt.retries || !safeToRetry(err, r.op, false) || !pause(ctx, d) {
			return nil, wrap(err, r.op, attempt, false)
		}
	}
	return nil, ErrClosed
}

// archive is the body of a backup.
type archive struct {
	body   io.ReadCloser
	stall  *time.Timer // runs during a read
	cancel context.CancelCauseFunc
}

// Read implements io.Reader.
func (a *archive) Read(b []byte) (int, error) {
	a.stall.Reset(backupStallMax)
	defer a.stall.Stop()
	return a.body.Read(b)
}

// Close implements io.Closer.
func (a *archive) Close() error {
	defer a.cancel(nil)
	return a.body.Close()
}
