// Package admin is the control plane as front ends call it: topics, children, users, remotes and the
// cluster. Each method takes a caller and a typed request, and applies all policy: it checks grants
// and limits, has the Raft leader make the change, writes the audit line, and waits until the other
// nodes show the change. Reads use this node's copy of the metastore.
//
// A change is authorized twice (AZ-20). The node that the client called checks the caller against its
// own metadata. The leader then checks the password and the grants again, against the metadata that
// the change applies to. change.go has the one path between the two.
//
// The JSON form of requests and results is that of the native API. Nodes use it for forwarding too,
// and a leader rejects unknown fields, so a new request field needs omitempty.
package admin

import (
	"cmp"
	"log/slog"
	"sync"
	"time"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/base/telemetry"
	"github.com/narad-mq/narad/internal/queue/stats"
	"github.com/narad-mq/narad/internal/remote/remote"
)

// Options are the parts of a node that the service works on.
type Options struct {
	Directory Directory
	Schemas   Schemas
	Topics    Topics
	Links     Links
	Children  Children
	Stats     Stats
	Figures   *stats.Collector
	Users     UserStore
	Passwords Passwords
	Sessions  Sessions
	Remotes   *remote.Registry
	Members   Members
	Nodes     Nodes
	Duties    Duties
	Leader    Leader
	Redrives  Redrives

	AccessKeys AccessKeys

	// FormatHeldBack returns a model.HeldBackError while a member is too old for a data format; nil = none is.
	FormatHeldBack func(model.DataFormat) error

	Secured bool          // security.enabled; without it every caller counts as root (AUTH-13)
	Timeout time.Duration // of one change; after it the outcome is unknown (SRV-2)
	Clock   clock.Clock
	Logger  *slog.Logger
}

// Service is safe for concurrent use, and starts no goroutine that outlives a call.
type Service struct {
	Options
	errorLog  *telemetry.Limiter
	usersLock chan struct{} // held while the leader checks and applies a change of users

	redriveSteps sync.Mutex // held while the leader applies a step of a redrive
}

// New returns the service of one node.
func New(o Options) *Service {
	return &Service{Options: o, errorLog: telemetry.NewLimiter(o.Clock, time.Second), usersLock: make(chan struct{}, 1)}
}

// Input fills in a request. A method that takes one calls it only after it has checked the caller's
// grants, so that no body is read for a caller who may not ask, and a 403 comes before a 400 (PIPE-6).
type Input[T any] func(*T) error

// read returns the request, unless the grant check failed with denied.
func (in Input[T]) read(denied error) (req T, err error) {
	if denied != nil {
		return req, denied
	}
	err = in(&req)
	return req, err
}

// Sizes of a page of topics (TL-1).
const (
	pageDefault = 100
	pageMax     = 1000
)

// Page selects topics in the byte order of their names.
type Page struct {
	Token string // the NextPageToken of the previous page; "" = from the start
	Limit int    // 0 = 100; more than 1,000 counts as 1,000
}

// page returns a page of topics and the token of the next one, which is "" after the last.
func (s *Service) page(p Page) (views []*model.TopicView, next string) {
	views, more := s.Directory.ListTopics(p.Token, min(cmp.Or(p.Limit, pageDefault), pageMax))
	if more && len(views) > 0 {
		next = views[len(views)-1].Name
	}
	return views, next
}
