package backup

import (
	"cmp"
	"context"
	"encoding/hex"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/catalog"
	"github.com/narad-mq/narad/internal/cluster/peer"
)

// probeTimeout is how long a member that is to be left out gets to show that it is running.
const probeTimeout = time.Second

// Metadata is this node's replica of the metadata.
type Metadata interface {
	Topic(name string) (*model.TopicView, bool)
	Members() []model.Member
	Contents() (all catalog.Contents, remoteChildren []string, err error)
	Reach(ctx context.Context, index uint64) bool
}

// Options configures a Service.
type Options struct {
	Metadata Metadata
	Cluster  func() (model.ID, error) // fails while this node follows no leader
	Format   func() model.DataFormat  // the newest that this node has seen in metadata, or in a request or response
	Source   func(model.Member) peer.BackupSource
	Clock    clock.Clock
	Logger   *slog.Logger
	Registry prometheus.Registerer // nil = unregistered
}

// Service takes backups of the cluster through this node, one at a time.
type Service struct {
	opts      Options
	busy      sync.Mutex
	succeeded prometheus.Gauge
	failures  prometheus.Counter
}

// New returns a Service. It does no work in the background.
func New(o Options) *Service {
	source, calls := o.Source, make(chan struct{}, callsMax)
	o.Source = func(m model.Member) peer.BackupSource { return limited{source(m), calls} }
	f := promauto.With(o.Registry)
	return &Service{
		opts: o,
		succeeded: f.NewGauge(prometheus.GaugeOpts{
			Name: "narad_backup_last_success_timestamp_seconds", Help: "Start time of the last backup that this process sent completely; 0 = none.",
		}),
		failures: f.NewCounter(prometheus.CounterOpts{Name: "narad_backup_failures_total", Help: "Backups that were started and not sent completely."}),
	}
}

// Take writes an archive and returns its digest. It does not read the WALs of the members in
// without. A rejection (model.ErrInvalid, ErrConflict, ErrUnavailable) is returned before the first byte
// is written. A later error is also written as the archive's last entry.
func (s *Service) Take(ctx context.Context, to io.Writer, without []string) (digest string, err error) {
	cluster, err := s.opts.Cluster()
	if err := cmp.Or(err, s.checkMembers(ctx, without)); err != nil {
		return "", err
	}
	if !s.busy.TryLock() {
		return "", fmt.Errorf("%w: this node is sending another backup: wait until it has finished", model.ErrConflict)
	}
	defer s.busy.Unlock()
	head := Head{Cluster: cluster, Began: s.opts.Clock.Now().UTC(), EntryTypes: catalog.NewestTypeOf(s.opts.Format()), Without: without}
	t := taker{Options: s.opts, out: newWriter(to), extents: map[peer.LogRange]peer.Extent{}, starts: map[peer.LogRange]int64{}, volumes: map[string]model.ID{}}
	if err = t.take(ctx, head); err != nil {
		err = cmp.Or(context.Cause(ctx), err)
		_ = t.out.put(kindFailed, []byte(err.Error())) // the receiver may be gone
	}
	if err := cmp.Or(err, t.out.to.Flush()); err != nil {
		s.failures.Inc()
		s.opts.Logger.Error("backup failed", "err", err)
		return "", err
	}
	s.succeeded.Set(float64(head.Began.Unix()))
	return hex.EncodeToString(t.out.sum.Sum(nil)), nil
}

func (s *Service) checkMembers(ctx context.Context, without []string) error {
	members := s.opts.Metadata.Members()
	for _, id := range without {
		if !slices.ContainsFunc(members, func(m model.Member) bool { return m.ID == id }) {
			return fmt.Errorf("%w: without: there is no member %q", model.ErrInvalid, id)
		}
	}
	for _, m := range members {
		switch dead, named := m.Status == model.MemberDead, slices.Contains(without, m.ID); {
		case named && !dead && s.responds(ctx, m):
			return fmt.Errorf("%w: member %s is responding, so its accepted messages can be read: drop --without %[2]s", model.ErrConflict, m.ID)
		case dead && !named:
			return fmt.Errorf("%w: %s", model.ErrConflict, missing(m.ID))
		}
	}
	return nil
}

// responds reports whether a member's WAL can be read. A member that has just died still counts as alive.
func (s *Service) responds(ctx context.Context, m model.Member) bool {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	_, err := s.opts.Source(m).Backlog(ctx, 0)
	return err == nil
}

func missing(member string) string {
	return fmt.Sprintf("cannot read what member %s has accepted and not yet committed: bring it back, or leave those messages out (--without %[1]s)", member)
}
