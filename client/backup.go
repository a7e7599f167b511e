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

// backupSilenceMax is how long a node may send nothing of a backup. It looks at every partition
// before it sends the first.
const backupSilenceMax = 10 * time.Minute

var errBackupSilent = errors.New("narad client: the node sends nothing of the backup")

// Backup takes a backup of the whole cluster, for "narad restore"; admins only. The caller reads
// the archive and closes it: it is whole if reading ends with io.EOF. The client's timeout bounds
// the wait for its beginning alone.
//
// A member that is down fails the backup, unless without names it: then what it has accepted and
// not handed on is left out.
func (c *Client) Backup(ctx context.Context, without ...string) (io.ReadCloser, error) {
	r := &request{op: opRead, method: http.MethodPost, path: "/v1/cluster/backup", want: http.StatusOK}
	if len(without) > 0 {
		r.query = url.Values{"without": {strings.Join(without, ",")}}
	}
	var n *node
	for attempt := 1; !c.closed.Load(); attempt++ {
		n = c.nodes.pick(time.Now(), n)
		stream, cancel := context.WithCancelCause(ctx)
		silence := time.AfterFunc(c.opt.timeout, func() { cancel(errBackupSilent) })
		resp, err := c.open(stream, n.base, r)
		if silence.Stop(); err == nil {
			return &archive{resp.Body, silence, cancel}, nil
		}
		cancel(nil)
		d, ok := c.delay(err, r.op, n, attempt)
		if !ok || attempt >= c.opt.retries || !safeToRepeat(err, r.op, false) || !pause(ctx, d) {
			return nil, wrap(err, r.op, attempt, false)
		}
	}
	return nil, ErrClosed
}

// archive is the body of a backup.
type archive struct {
	body    io.ReadCloser
	silence *time.Timer // runs during a read
	cancel  context.CancelCauseFunc
}

// Read implements io.Reader.
func (a *archive) Read(b []byte) (int, error) {
	a.silence.Reset(backupSilenceMax)
	defer a.silence.Stop()
	return a.body.Read(b)
}

// Close implements io.Closer.
func (a *archive) Close() error {
	defer a.cancel(nil)
	return a.body.Close()
}
