package peer

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/noderpc"
)

// Identity distinguishes nodes that use the same member id. A field is zero if it is not known yet
// or the sender runs an older release.
type Identity struct {
	Cluster  model.ID // the cluster that the data directory belongs to
	Instance model.ID // the data directory; a copy of the directory has the same id
	Process  model.ID // made at every start, and kept in memory only
}

func (i Identity) encode(e *noderpc.Encoder) {
	e.AppendID(i.Cluster)
	e.AppendID(i.Instance)
	e.AppendID(i.Process)
}

func decodeIdentity(d *noderpc.Decoder) Identity {
	return Identity{Cluster: d.ID(), Instance: d.ID(), Process: d.ID()}
}

// MemberReport is the heartbeat in which a member describes itself.
type MemberReport struct {
	ID, APIAddr, RaftAddr string
	Build                 string // release; "" = not reported
	EntryTypes            int    // newest Raft entry type it applies; 0 = not reported
	Identity
	Zone    string // "" = not reported
	Secured bool   // it runs with security on
}

// JoinRequest asks to be admitted, or to be made a voter.
type JoinRequest struct {
	ID, RaftAddr string
	Empty        bool   // the data directory holds no metastore, so the node is new
	EntryTypes   int    // newest Raft entry type it applies; 0 = not reported
	APIAddr      string // "" = not reported
	Identity
}

// JoinAnswer is a node's response to a JoinRequest.
type JoinAnswer struct {
	Status               int    // 200, 400, 409, 412, 421 or 503
	Admission            string // in a 200: staged, deferred, promoted or voter; joined from an older leader
	Reason               string // in a 200, why the join is deferred; otherwise the error text
	Code                 string // the error code
	LeaderID, LeaderAddr string // set in a 421; either may be empty
	Body                 string // as received; a server leaves it empty
}

// Members admits nodes and receives their heartbeats on the Raft leader. On any other node,
// Register fails with model.ErrNotLeader and Join responds with 421, or with 412 if no cluster has
// admitted that node.
type Members interface {
	Register(ctx context.Context, m MemberReport) error
	Join(ctx context.Context, j JoinRequest) JoinAnswer
}

// encode returns the shapes in which the report can be sent, the newest first.
func (m *MemberReport) encode(e *noderpc.Encoder) []shape {
	e.AppendStr(m.ID)
	e.AppendStr(m.APIAddr)
	e.AppendStr(m.RaftAddr)
	shapes := []shape{{0, len(*e)}}
	told := m.Identity != (Identity{}) || m.Zone != "" || m.Secured
	if m.Build != "" || m.EntryTypes != 0 || told {
		e.AppendStr(m.Build)
		e.AppendU32(uint32(m.EntryTypes))
		shapes = append([]shape{{featureReport, len(*e)}}, shapes...)
	}
	if told {
		m.Identity.encode(e)
		shapes = append([]shape{{featureIdentity, len(*e)}}, shapes...)
	}
	if m.Zone != "" || m.Secured {
		e.AppendStr(m.Zone)
		shapes = append([]shape{{featureZone, len(*e)}}, shapes...)
	}
	if m.Secured {
		e.AppendBool(true)
		shapes = append([]shape{{featureSecured, len(*e)}}, shapes...)
	}
	return shapes
}

func decodeReport(d *noderpc.Decoder, level model.ReleaseLevel) (m MemberReport, err error) {
	m.ID, m.APIAddr, m.RaftAddr = d.Str(), d.Str(), d.Str()
	var types uint32
	if supports(level, featureReport) && d.More() {
		m.Build = d.Str()
		if d.More() {
			types = d.U32()
		}
	}
	if supports(level, featureIdentity) && d.More() {
		m.Identity = decodeIdentity(d)
	}
	if supports(level, featureZone) && d.More() {
		m.Zone = d.Str()
	}
	if supports(level, featureSecured) && d.More() {
		m.Secured = d.Bool()
	}
	if err := d.Done(); err != nil {
		return m, err
	}
	if m.EntryTypes, err = entryTypes(types); err != nil {
		return m, err
	}
	return m, errors.Join(memberID(m.ID), address("api address", m.APIAddr), address("raft address", m.RaftAddr),
		bounded("build", m.Build, buildBytesMax), bounded("zone", m.Zone, nameBytesMax))
}

// encode returns the shapes in which the request can be sent, the newest first.
func (j *JoinRequest) encode(e *noderpc.Encoder) []shape {
	e.AppendStr(j.ID)
	e.AppendStr(j.RaftAddr)
	e.AppendBool(j.Empty)
	shapes := []shape{{0, len(*e)}}
	told := j.APIAddr != "" || j.Identity != (Identity{})
	if j.EntryTypes != 0 || told {
		e.AppendU32(uint32(j.EntryTypes))
		shapes = append([]shape{{featureReport, len(*e)}}, shapes...)
	}
	if told {
		e.AppendStr(j.APIAddr)
		j.Identity.encode(e)
		shapes = append([]shape{{featureIdentity, len(*e)}}, shapes...)
	}
	return shapes
}

func decodeJoin(d *noderpc.Decoder, level model.ReleaseLevel) (j JoinRequest, err error) {
	j.ID, j.RaftAddr, j.Empty = d.Str(), d.Str(), d.Bool()
	var types uint32
	if supports(level, featureReport) && d.More() {
		types = d.U32()
	}
	if supports(level, featureIdentity) && d.More() {
		j.APIAddr = d.Str()
		j.Identity = decodeIdentity(d)
	}
	if err := d.Done(); err != nil {
		return j, err
	}
	if j.EntryTypes, err = entryTypes(types); err != nil {
		return j, err
	}
	if j.APIAddr != "" {
		err = address("api address", j.APIAddr)
	}
	return j, errors.Join(memberID(j.ID), address("raft address", j.RaftAddr), err)
}

// entryTypesMax bounds a reported entry type: they are numbered by a byte.
const entryTypesMax = 255

func entryTypes(n uint32) (int, error) {
	if n > entryTypesMax {
		return 0, fmt.Errorf("%w: entry type %d, at most %d", model.ErrInvalid, n, entryTypesMax)
	}
	return int(n), nil
}

func memberID(id string) error {
	if id == "" {
		return fmt.Errorf("%w: no member id", model.ErrInvalid)
	}
	return bounded("member id", id, nameBytesMax)
}

// Register sends a heartbeat to the Raft leader. It returns ErrMemberRemoved if the id was
// decommissioned. Any other node returns ErrNotLeader with a leader hint.
func (c *Client) Register(ctx context.Context, addr string, m MemberReport) error {
	ctx, cancel := context.WithTimeout(ctx, registerBudget)
	defer cancel()
	var e noderpc.Encoder
	shapes := m.encode(&e)
	_, err := accepted(c.sendCompatible(ctx, addr, noderpc.OpRegisterMember, e, shapes))
	return err
}

// joinAnswer is the JSON of a 200 to op 21.
type joinAnswer struct {
	Status string `json:"status"`
	Reason string `json:"reason,omitempty"`
}

// Join asks a node to admit this one. An error status is returned in the JoinAnswer; the error is
// only for a call that got no readable response.
func (c *Client) Join(ctx context.Context, addr string, j JoinRequest) (JoinAnswer, error) {
	ctx, cancel := context.WithTimeout(ctx, joinBudget)
	defer cancel()
	var e noderpc.Encoder
	shapes := j.encode(&e)
	res, err := c.sendCompatible(ctx, addr, noderpc.OpJoinCluster, e, shapes)
	if err != nil {
		return JoinAnswer{}, err
	}
	if len(res.Body) > errorBytesMax {
		res.Body = nil
	}
	a := JoinAnswer{Status: res.Status, Body: string(res.Body)}
	if res.Status == http.StatusOK {
		var ok joinAnswer
		if err := json.Unmarshal(res.Body, &ok); err != nil {
			return JoinAnswer{}, fmt.Errorf("%s at %s: response: %w", noderpc.OpJoinCluster, addr, err)
		}
		a.Admission, a.Reason = ok.Status, ok.Reason
		return a, nil
	}
	r := decodeStatusError(res)
	a.Reason, a.Code, a.LeaderID, a.LeaderAddr = r.Text, r.Code, r.LeaderID, r.LeaderAddr
	return a, nil
}

// response encodes a.
func (a *JoinAnswer) response(leader func() (id, addr string)) noderpc.Response {
	if a.Status == http.StatusOK {
		return jsonResponse(a.Status, joinAnswer{a.Admission, a.Reason})
	}
	e := StatusError{Status: a.Status, Text: a.Reason, Code: a.Code, LeaderID: a.LeaderID, LeaderAddr: a.LeaderAddr}
	e.Text = cmp.Or(e.Text, joinText(a.Status))
	if a.Status == http.StatusMisdirectedRequest {
		e.Code = codeNotLeader
		if e.LeaderID == "" && e.LeaderAddr == "" && leader != nil {
			e.LeaderID, e.LeaderAddr = leader()
		}
	}
	return e.response()
}

func joinText(status int) string {
	switch status {
	case http.StatusMisdirectedRequest:
		return "not the metastore leader"
	case http.StatusPreconditionFailed:
		return "this node has no raft configuration"
	case http.StatusConflict:
		return model.ErrMemberRemoved.Error()
	}
	return model.ErrUnavailable.Error()
}

// ServeMembers serves ops 9 and 21.
func (s Server) ServeMembers(m Members) {
	handle(s, noderpc.OpRegisterMember, nil, atLevel(s.Level, decodeReport), func(ctx context.Context, r MemberReport) (any, error) {
		return nil, m.Register(ctx, r)
	})
	handle(s, noderpc.OpJoinCluster, nil, atLevel(s.Level, decodeJoin), func(ctx context.Context, j JoinRequest) (any, error) {
		a := m.Join(ctx, j)
		return a.response(s.Leader), nil
	})
}
