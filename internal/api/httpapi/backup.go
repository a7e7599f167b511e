package httpapi

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
)

// backupStallMax is how long the client of a backup may take to read one part.
const backupStallMax = time.Minute

var errBackupStopped = fmt.Errorf("%w: take the backup again, through another node or once this one is back", model.ErrShuttingDown)

func (a *API) backup(c *call, be *Backends) error {
	ctx, cancel := context.WithCancelCause(c.req.Context())
	defer cancel(nil)
	defer context.AfterFunc(a.stopping, func() { cancel(errBackupStopped) })()
	out := c.longResponse("application/octet-stream", backupStallMax)
	err := be.Admin.Backup(ctx, c.by(), func(without *[]string) error {
		names := [...]string{"without"}
		var p [len(names)]param
		err := onceEach(c.query, names[:], p[:])
		*without = strings.FieldsFunc(p[0].value, func(r rune) bool { return r == ',' })
		if err == nil && a.stopping.Err() != nil {
			return errBackupStopped
		}
		return err
	}, out)
	if err != nil && c.status != 0 { // too late for an error response: break off, so that no client takes the archive as complete
		_ = out.control.SetWriteDeadline(time.Unix(1, 0))
		return nil
	}
	return err
}
