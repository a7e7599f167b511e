package remote

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/peer"
)

const (
	checkTimeMax   = 12 * time.Second // of one node's check
	briefTimeMax   = 3 * time.Second  // of its probes for the user API and for zstd, which a proxy may never respond to
	certWarnBefore = 14 * 24 * time.Hour
)

// mayBeAdmin is the only warning that a blind check also gives, because it requires a Narad that accepted the
// password.
const mayBeAdmin = "the remote's user API is not reachable, perhaps because of a proxy: make sure that the remote's user is not an admin there"

// CheckRequest asks whether a topic on a remote can accept records.
type CheckRequest struct {
	Remote, Topic string
	Source        string // the local topic that they come from; "" = none
	Everywhere    bool   // check from every member, even if any host may be a remote
}

// Verdict combines the reports of all members.
type Verdict struct {
	Remote       string        `json:"remote"`
	Result       string        `json:"result"` // pass or fail
	Class        Class         `json:"class,omitempty"`
	Advice       string        `json:"advice,omitempty"`
	Checks       []Report      `json:"checks"`
	Warnings     []string      `json:"warnings,omitempty"`
	Capabilities *Capabilities `json:"capabilities,omitempty"`
	RemoteID     string        `json:"-"`
	TargetID     string        `json:"-"`
}

// Report is what one member found.
type Report struct {
	Node              string `json:"node"`
	Result            string `json:"result"`
	Class             Class  `json:"class,omitempty"`
	CredentialVersion int    `json:"credential_version,omitempty"`
	TargetID          string `json:"target_id,omitempty"`
	Connection
}

// Check makes every member that is not dead check a target, each with its own connection and password. This node
// goes first and alone, so that a wrong password costs only one failed login. A failed check is not an error; the
// errors are model.ErrRemoteNotFound, ErrTopicNotFound for the source, and ErrInvalid.
func (r *Registry) Check(ctx context.Context, req CheckRequest) (Verdict, error) {
	if err := model.ValidateTopicName(req.Topic); err != nil {
		return Verdict{}, invalid("topic: %v", err)
	}
	rec, err := r.record(req.Remote)
	if err != nil {
		return Verdict{}, err
	}
	q := peer.RemoteQuestion{Remote: req.Remote, Topic: req.Topic, Source: req.Source}
	v, err := r.checkHere(ctx, q)
	if err != nil {
		return v, err
	}
	if v.Checks[0].Class == "" && (req.Everywhere || !r.guard.blind()) {
		alive := slices.DeleteFunc(r.others(), func(m model.Member) bool { return m.Status != model.MemberAlive })
		for _, got := range askAll[Report](ctx, r.opts.Peers, alive, q) {
			if got.silent != "" {
				got.value = Report{Node: got.node, Class: got.silent}
			}
			v.Checks = append(v.Checks, got.value)
		}
	}
	v.fold(rec)
	if r.guard.blind() {
		warns := slices.Contains(v.Warnings, mayBeAdmin)
		if v.Warnings, v.Capabilities = nil, nil; warns {
			v.Warnings = []string{mayBeAdmin}
		}
		for i := range v.Checks {
			v.Checks[i].TargetID, v.Checks[i].Connection = "", Connection{}
		}
	}
	return v, nil
}

// fold derives the verdict from its checks.
func (v *Verdict) fold(rec model.Remote) {
	v.Remote, v.RemoteID, v.TargetID = rec.Name, rec.ID, v.Checks[0].TargetID
	for i := range v.Checks {
		c := &v.Checks[i]
		if c.Class == "" && c.CredentialVersion != rec.CredentialVersion {
			c.Class = Stale
		}
		if c.Class != "" && (v.Class == "" || c.Class.rank() < v.Class.rank()) {
			v.Class = c.Class
		}
		c.Result = result(c.Class)
	}
	if v.Class == "" && slices.ContainsFunc(v.Checks, func(c Report) bool { return c.TargetID != v.TargetID }) {
		v.Class = TargetDisagreement
	}
	if v.Result = result(v.Class); v.Class != "" {
		v.Advice = v.Class.Advice()
	}
}

func result(c Class) string {
	if c == "" {
		return "pass"
	}
	return "fail"
}

// checkHere begins a verdict with the check of this node.
func (r *Registry) checkHere(ctx context.Context, q peer.RemoteQuestion) (Verdict, error) {
	source, err := r.source(q.Source)
	if err != nil {
		return Verdict{}, err
	}
	c, err := r.Client(q.Remote)
	if err != nil {
		return Verdict{Checks: []Report{{Node: r.opts.Node, Class: ClassOf(err)}}}, nil
	}
	ctx, cancel := context.WithTimeout(ctx, checkTimeMax)
	defer cancel()
	target, can, err := c.inspect(ctx, q.Topic, source)
	var noAdmin bool
	if err == nil {
		noAdmin, err = c.noAdmin(ctx)
	}
	conn := c.pool.lastConnection()
	v := Verdict{Checks: []Report{{Node: r.opts.Node, Class: ClassOf(c.note(err)), CredentialVersion: c.record.CredentialVersion, Connection: conn}}}
	if err != nil {
		return v, nil
	}
	v.Checks[0].TargetID, v.Capabilities = target.targetID(), &can
	warn := func(applies bool, text string) {
		if applies {
			v.Warnings = append(v.Warnings, text)
		}
	}
	warn(target.ID == "", "the target has no id: it would go unnoticed if it were deleted and created again")
	warn(!noAdmin, mayBeAdmin)
	warn(!can.Origins, "the remote runs an older release: a record that is retried after a failure is stored twice")
	warn(q.Source != "" && !source.hasSchema() && target.hasSchema(), "the target has a schema and the source has none: a record that violates the schema blocks the link")
	warn(!conn.CertNotAfter.IsZero() && conn.CertNotAfter.Sub(r.opts.Clock.Now()) < certWarnBefore, "the remote's certificate expires within 14 days")
	return v, nil
}

// source describes a topic of this cluster, or none.
func (r *Registry) source(name string) (described, error) {
	if name == "" {
		return described{}, nil
	}
	view, ok := r.opts.Store.Topic(name)
	if !ok {
		return described{}, model.ErrTopicNotFound
	}
	doc, _, err := r.opts.Store.LatestSchema(name)
	return described{Topic: view.Topic, Schema: doc}, err
}

// Answer serves another member's request.
func (r *Registry) Answer(ctx context.Context, q peer.RemoteQuestion) (any, error) {
	if q.Remote == "" {
		return r.states(), nil
	}
	v, err := r.checkHere(ctx, q)
	if err != nil {
		return nil, err
	}
	return v.Checks[0], nil
}

func (r *Registry) others() []model.Member {
	return slices.DeleteFunc(slices.Clone(r.opts.Store.Members()), func(m model.Member) bool { return m.ID == r.opts.Node })
}

// reply is a member's response, or why there is none.
type reply[T any] struct {
	node   string
	value  T
	silent Class
}

func askAll[T any](ctx context.Context, peers *peer.Client, members []model.Member, q peer.RemoteQuestion) []reply[T] {
	replies := make([]reply[T], len(members))
	var calls sync.WaitGroup
	for i, m := range members {
		calls.Go(func() {
			replies[i].node = m.ID
			if err := peers.AskOfRemotes(ctx, m.Addr, q, &replies[i].value); errors.Is(err, peer.ErrUnsupported) {
				replies[i].silent = OldRelease
			} else if err != nil {
				replies[i].silent = Unreachable
			}
		})
	}
	calls.Wait()
	return replies
}
