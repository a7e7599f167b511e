package admin

import (
	"cmp"
	"context"
	"io"
	"log/slog"

	"github.com/narad-mq/narad/internal/service/request"
)

// Backup writes an archive of the cluster, without the ingress WALs of the named members (BK-1).
func (s *Service) Backup(ctx context.Context, by request.Caller, in Input[[]string], to io.Writer) error {
	const event = "cluster.backup"
	if err := by.MayAdminister(); err != nil {
		return request.Audit(s.Logger, by, event, "", 0, err)
	}
	without, err := in.read(nil)
	if err != nil {
		return err
	}
	w := &backupWriter{to: to, by: by, log: s.Logger}
	digest, err := s.Nodes.Backup(ctx, w, without)
	return request.Audit(s.Logger, by, event, "", 200, err, slog.Int("bytes", w.bytes), slog.String("digest", digest))
}

// backupWriter authorizes each write again, because the client decides how long a backup takes.
type backupWriter struct {
	to    io.Writer
	by    request.Caller
	log   *slog.Logger
	begun bool
	bytes int
}

func (w *backupWriter) Write(b []byte) (int, error) {
	now, err := w.by.Reauthenticate()
	if err := cmp.Or(err, now.MayAdminister()); err != nil {
		return 0, err
	}
	if !w.begun {
		w.begun = true
		request.AuditStatus(w.log, w.by, "cluster.backup.begin", "", 200, nil)
	}
	n, err := w.to.Write(b)
	w.bytes += n
	return n, err
}
