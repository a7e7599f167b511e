package httpapi

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/base/access"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/membership"
	"github.com/narad-mq/narad/internal/cluster/metastore"
	"github.com/narad-mq/narad/internal/cluster/peer"
	"github.com/narad-mq/narad/internal/service/admin"
	"github.com/narad-mq/narad/internal/service/request"
)

// roster is a cluster with everything a listing tells apart.
type roster struct {
	members []model.Member
	servers []metastore.Server
	topics  []*model.TopicView
	alone   bool // it sees no leader
}

func (r *roster) Members() []model.Member     { return r.members }
func (r *roster) Servers() []metastore.Server { return r.servers }

func (r *roster) Leader() (id, addr string) {
	if r.alone {
		return "", ""
	}
	return "n2", "h2:7943"
}

func (r *roster) OwnedPartitions(member string) (n int) {
	for _, v := range r.topics {
		for _, o := range v.Owners {
			if o == member {
				n++
			}
		}
	}
	return n
}

func (r *roster) Topic(string) (*model.TopicView, bool) { return nil, false }

// ListTopics answers one topic at a time, so that a listing has to page.
func (*roster) ConfirmGone(context.Context, string, model.Incarnation) (metastore.Confirmation, error) {
	return metastore.Live, nil
}

func (r *roster) ListTopics(after string, _ int) ([]*model.TopicView, bool) {
	for i, v := range r.topics {
		if v.Name > after {
			return []*model.TopicView{v}, i < len(r.topics)-1
		}
	}
	return nil, false
}

// nodes answers NodeStatus by address, and Forget.
type nodes struct {
	admin.Nodes // backups are taken of real ones

	status map[string]func(ctx context.Context) (peer.NodeStatus, error)
	forget func(id string, caller access.Identity) (bool, error)

	unreachable    []string
	unreachableErr error
}

func (n *nodes) Unreachable(context.Context) ([]string, error) {
	return n.unreachable, n.unreachableErr
}

func (n *nodes) NodeStatus(ctx context.Context, addr string) (peer.NodeStatus, error) {
	if n.status[addr] == nil {
		return peer.NodeStatus{}, peer.ErrUnreached
	}
	return n.status[addr](ctx)
}

func (n *nodes) Forget(_ context.Context, id string, caller access.Identity) (bool, error) {
	return n.forget(id, caller)
}

func newRoster() *roster {
	topic := func(name string, owners, targets []string) *model.TopicView {
		v := &model.TopicView{Topic: model.Topic{Name: name, Partitions: 3}, Owners: owners, Sets: make([]*model.ReplicaSet, 3)}
		for p, to := range targets {
			if to != "" {
				v.Sets[p] = &model.ReplicaSet{Epoch: 7, Leader: owners[p], Replicas: []string{to}, InSync: []model.Volume{{Node: owners[p]}}, Reason: model.MoveDrain, Since: 1_700_000_000_000}
			}
		}
		return v
	}
	now := time.Now().UnixMilli()
	return &roster{
		members: []model.Member{
			{ID: "n3", Addr: "h3:7942", Status: model.MemberDead, HeartbeatAt: now - 90_000},
			{ID: "n1", Addr: "h1:7942", Status: model.MemberAlive, HeartbeatAt: now + 60_000}, // its clock is ahead
			{ID: "n2", Addr: "h2:7942", Status: model.MemberAlive, Draining: true, HeartbeatAt: now},
		},
		servers: []metastore.Server{{ID: "n1", Voter: true}, {ID: "n2", Voter: true}, {ID: "n3"}, {ID: "stray", Voter: true}},
		topics: []*model.TopicView{
			topic("a", []string{"n1", "n2", "n3"}, nil),
			topic("b", []string{"n2", "n3", "n1"}, []string{"n1", "n1", ""}),
			topic("c", []string{"n1", "n1", "n1"}, []string{"", "n3", "gone"}),
			topic("d", []string{"n1", "n1", "n1"}, []string{"n2", "", ""}),
		},
	}
}

func serveRoster(t *testing.T, n *nodes) *server {
	t.Helper()
	r := newRoster()
	s := serve(t, nil)
	be := (&fake{}).backends()
	be.Directory, be.Members, be.Duties = r, r, &duties{}
	if n != nil {
		be.Nodes = n
	}
	s.open(be)
	return s
}

// Only a leader finds out who is alive: a node that sees none does not say that the dead are.
func TestMembersWithoutALeader(t *testing.T) {
	r := newRoster()
	r.alone = true
	s := serve(t, nil)
	be := (&fake{}).backends()
	be.Directory, be.Members, be.Duties = r, r, &duties{}
	s.open(be)
	if got := s.do(t, "GET", "/v1/cluster/members", "").body; strings.Count(got, `"status":"unknown"`) != len(r.members) || strings.Contains(got, `"leader":true`) {
		t.Errorf("%s", got)
	}
}

// FG-10 without detail: every member record, by id, and nothing that is no member.
func TestListMembers(t *testing.T) {
	s := serveRoster(t, nil)
	got := s.do(t, "GET", "/v1/cluster/members", "")
	got.expect(t, 200, "members")
	var list struct{ Members []admin.Member }
	if err := json.Unmarshal([]byte(got.body), &list); err != nil || len(list.Members) != 3 {
		t.Fatalf("%v: %s", err, got.body)
	}
	for i, want := range []admin.Member{
		{ID: "n1", Addr: "h1:7942", Status: "alive", OwnedPartitions: 8, OutboundMoves: 3, Voter: true},
		{ID: "n2", Addr: "h2:7942", Status: "alive", Draining: true, OwnedPartitions: 2, OutboundMoves: 1, Voter: true, Leader: true,
			Blocked: []membership.Blocker{{Code: "no_receivers", Message: "h2"}}},
		{ID: "n3", Addr: "h3:7942", Status: "dead", OwnedPartitions: 2, OutboundMoves: 1},
	} {
		m := list.Members[i]
		if age := m.HeartbeatAge; age < 0 || m.ID == "n1" && age != 0 || m.ID == "n3" && (age < 90 || age > 120) {
			t.Errorf("%s: heartbeat_age_seconds %v", m.ID, age)
		}
		if m.HeartbeatAge = 0; !reflect.DeepEqual(m, want) {
			t.Errorf("got %+v, want %+v", m, want)
		}
	}
	if strings.Contains(got.body, "status_error") || strings.Contains(got.body, "node_status") {
		t.Errorf("detail that was not asked for: %s", got.body)
	}
	s.do(t, "GET", "/v1/cluster/members?detail=yes", "").expect(t, 400, "invalid argument: detail")
	s.do(t, "GET", "/v1/cluster/members?detail=true", "").expect(t, 200, `"status_error":"no connection to the member`)
}

func TestFG10UnreachableMembersAreMarked(t *testing.T) {
	for name, c := range map[string]struct {
		nodes nodes
		want  string
	}{
		"all respond":                   {nodes{}, ""},
		"the leader does not reach one": {nodes{unreachable: []string{"n1", "stray"}}, "n1 alive"},
		"the leader is not reached":     {nodes{unreachableErr: peer.ErrUnreached}, "n2 alive"},
		"the leader is an old release":  {nodes{unreachableErr: peer.ErrUnsupported}, ""},
	} {
		got := serveRoster(t, &c.nodes).do(t, "GET", "/v1/cluster/members", "")
		var list struct{ Members []admin.Member }
		if err := json.Unmarshal([]byte(got.body), &list); err != nil || len(list.Members) != 3 {
			t.Fatalf("%s: %v: %s", name, err, got.body)
		}
		marked := ""
		for _, m := range list.Members {
			if m.Unreachable {
				marked += m.ID + " " + m.Status
			}
		}
		if marked != c.want || strings.Contains(got.body, `"unreachable":false`) {
			t.Errorf("%s: want %q marked: %s", name, c.want, got.body)
		}
	}
}

// With detail all members are asked at once, and one that hangs costs 2 s in all.
func TestListMembersDetail(t *testing.T) {
	hang := func(ctx context.Context) (peer.NodeStatus, error) {
		<-ctx.Done()
		return peer.NodeStatus{}, fmt.Errorf("h3: %w", ctx.Err())
	}
	s := serveRoster(t, &nodes{status: map[string]func(context.Context) (peer.NodeStatus, error){
		"h1:7942": func(context.Context) (peer.NodeStatus, error) {
			return peer.NodeStatus{Node: "n1", DispatchBacklog: 7}, nil
		},
		"h2:7942": func(context.Context) (peer.NodeStatus, error) {
			return peer.NodeStatus{}, &peer.StatusError{Status: 400, Text: peer.ErrUnsupported.Error()}
		},
		"h3:7942": hang,
	}})
	const statusWait = 2 * time.Second
	start := time.Now()
	got := s.do(t, "GET", "/v1/cluster/members?detail=true", "")
	got.expect(t, 200, `"node_status":{"node":"n1","draining":false,"produce_in_flight":0,"dispatch_backlog":7,`)
	for _, want := range []string{`"status_error":"the member runs a release that reports no status"`, `"status_error":"no answer within 2s"`} {
		if !strings.Contains(got.body, want) {
			t.Errorf("%s lacks %s", got.body, want)
		}
	}
	if took := time.Since(start); took < statusWait || took > statusWait+3*time.Second {
		t.Errorf("took %s, want about %s", took, statusWait)
	}
}

func TestCPT5NodeStatusListsTheMovesToTheMember(t *testing.T) {
	status := func(id string) func(context.Context) (peer.NodeStatus, error) {
		return func(context.Context) (peer.NodeStatus, error) { return peer.NodeStatus{Node: id}, nil }
	}
	r, s := newRoster(), serve(t, nil)
	be := (&fake{stats: []model.PartitionStats{{SizeBytes: 100, BehindBytes: map[string]int64{"n1": 30}}}}).backends()
	be.Directory, be.Members, be.Duties = r, r, &duties{}
	be.Nodes = &nodes{status: map[string]func(context.Context) (peer.NodeStatus, error){"h1:7942": status("n1"), "h2:7942": status("n2"), "h3:7942": status("n3")}}
	s.open(be)
	s.do(t, "GET", "/v1/cluster/members?detail=true", "").expect(t, 200, `"moves":[`+
		`{"topic":"b","partition":0,"source":"n2","target":"n1","started_at":"2023-11-14T22:13:20Z","phase":"moving","attempts":1,"copied_bytes":70},`+
		`{"topic":"b","partition":1,"source":"n3","target":"n1","started_at":"2023-11-14T22:13:20Z","phase":"blocked","attempts":1,"copied_bytes":0,"blocked":"source_dead"}]`)
}

// The transport's words for it say nothing to an operator.
func TestListMembersDetailOfOneThatTakesNoRequests(t *testing.T) {
	busy := func(context.Context) (peer.NodeStatus, error) {
		return peer.NodeStatus{}, fmt.Errorf("%w: Application error 0x2 (remote)", peer.ErrNotAccepting)
	}
	s := serveRoster(t, &nodes{status: map[string]func(context.Context) (peer.NodeStatus, error){"h1:7942": busy, "h2:7942": busy, "h3:7942": busy}})
	s.do(t, "GET", "/v1/cluster/members?detail=true", "").expect(t, 200, `"status_error":"the member takes no requests now: it is stopping or busy"`)
}

func TestListMembersDetailOfOneThatWasKilled(t *testing.T) {
	fails := func(err error) func(context.Context) (peer.NodeStatus, error) {
		return func(context.Context) (peer.NodeStatus, error) { return peer.NodeStatus{}, err }
	}
	lost := fails(errors.New("Application error 0x3 (local): no pong"))
	s := serveRoster(t, &nodes{status: map[string]func(context.Context) (peer.NodeStatus, error){
		"h1:7942": lost, "h2:7942": lost, "h3:7942": fails(&peer.StatusError{Status: 503, Text: "its own words"}),
	}})
	got := s.do(t, "GET", "/v1/cluster/members?detail=true", "")
	got.expect(t, 200, `"status_error":"no connection to the member: it is down or cannot be reached"`)
	got.expect(t, 200, `"status_error":"its own words"`)
}

// What another node tells at a member's address is not told of the member.
func TestListMembersDetailOfAnother(t *testing.T) {
	other := func(context.Context) (peer.NodeStatus, error) {
		return peer.NodeStatus{Node: "n1"}, nil
	}
	s := serveRoster(t, &nodes{status: map[string]func(context.Context) (peer.NodeStatus, error){
		"h1:7942": other, "h2:7942": other, "h3:7942": other,
	}})
	got := s.do(t, "GET", "/v1/cluster/members?detail=true", "")
	got.expect(t, 200, `"node_status":{"node":"n1"`)
	const want = `"status_error":"another member answers at its address"`
	if strings.Count(got.body, `"node_status"`) != 1 || strings.Count(got.body, want) != 2 {
		t.Errorf("%s, want one status and twice %s", got.body, want)
	}
}

// MV-1: everything on its way, by topic and partition, and what stops it.
func TestMV1ListMoves(t *testing.T) {
	got := serveRoster(t, nil).do(t, "GET", "/v1/cluster/moves", "")
	const want = `{"moves":[` +
		`{"topic":"b","partition":0,"from":"n2","to":"n1","from_status":"draining","to_status":"alive","reason":"drain","started_at":"2023-11-14T22:13:20Z"},` +
		`{"topic":"b","partition":1,"from":"n3","to":"n1","from_status":"dead","to_status":"alive","reason":"drain","started_at":"2023-11-14T22:13:20Z","blocked":"source_dead"},` +
		`{"topic":"c","partition":1,"from":"n1","to":"n3","from_status":"alive","to_status":"dead","reason":"drain","started_at":"2023-11-14T22:13:20Z","blocked":"target_dead"},` +
		`{"topic":"c","partition":2,"from":"n1","to":"gone","from_status":"alive","to_status":"not_a_member","reason":"drain","started_at":"2023-11-14T22:13:20Z","blocked":"target_not_member"},` +
		`{"topic":"d","partition":0,"from":"n1","to":"n2","from_status":"alive","to_status":"draining","reason":"drain","started_at":"2023-11-14T22:13:20Z"}` +
		"]}\n"
	if got.status != 200 || got.body != want {
		t.Errorf("%d %s\nwant %s", got.status, got.body, want)
	}
	s := serveRoster(t, nil)
	be := (&fake{stats: []model.PartitionStats{{SizeBytes: 10, BehindBytes: map[string]int64{"n1": 4}, Stuck: []string{"n1"}}}}).backends()
	be.Directory, be.Members, be.Duties = newRoster(), newRoster(), &duties{}
	s.open(be)
	if got := s.do(t, "GET", "/v1/cluster/moves?detail=true", ""); strings.Count(got.body, `"blocked":"target_stuck","copied_bytes":6,"remaining_bytes":4}`) != 1 {
		t.Errorf("%s, want the progress of the one to n1 whose members live, and that it is stuck", got.body)
	}
	n := newNode(t, nil)
	n.create(t, "t")
	n.do(t, "GET", "/v1/cluster/moves", "").expect(t, 200, `{"moves":[]}`)
	n.do(t, "GET", "/v1/cluster/moves?detail=1", "").expect(t, 400, "invalid argument: detail")
	n.do(t, "GET", "/v1/cluster/members", "").expect(t, 200, `{"members":[{"id":"n1","addr":"`)
}

// AZ-11: every cluster route, reads included, is for admins, whatever else is wrong.
func TestAZ11_ClusterRoutes(t *testing.T) {
	n := newSecuredNode(t, nil)
	for _, r := range []struct{ method, path string }{
		{"GET", "/v1/cluster/members?detail=x"}, {"GET", "/v1/cluster/moves?detail=x"}, {"POST", "/v1/cluster/members/n9/forget"},
		{"GET", "/v1/cluster/partitions?limit=x"}, {"POST", "/v1/cluster/rebalance?dry_run=x"},
		{"POST", "/v1/cluster/members/n9/decommission?dry_run=x"}, {"DELETE", "/v1/cluster/members/n9/decommission"},
	} {
		n.do(t, r.method, r.path, "").expect(t, 401, "authentication required")
		n.do(t, r.method, r.path, "", as("alice")).expect(t, 403, "admin privileges required")
	}
	n.do(t, "GET", "/v1/cluster/members", "", as("ops")).expect(t, 200, `"leader":true`)
	n.do(t, "POST", "/v1/cluster/members/n9/forget", "", as("ops"), "-"+clientHeader).expect(t, 415, "state-changing")
	if log := n.log.String(); strings.Contains(log, "cluster.forget") {
		t.Errorf("an audit line of a request that was refused at the door: %s", log)
	}
}

// FG-1 to FG-9 as the node the client called answers them; who decides is the leader
// (internal/cluster/membership).
func TestForget(t *testing.T) {
	refusedBy := func(status int, code, text string) error {
		return &peer.StatusError{Status: status, Code: code, Text: text}
	}
	for _, tc := range []struct {
		name    string
		err     error
		status  int
		text    string
		outcome string
	}{
		{"FG-1", nil, 200, "{\"id\":\"n 9\",\"voter\":true}\n", "ok"},
		{"FG-2 here", fmt.Errorf("%w: the leader itself", model.ErrInvalid), 400, "invalid argument: the leader itself", "rejected"},
		{"FG-3 here", fmt.Errorf("%w: no raft server", model.ErrMemberNotFound), 404, "member_not_found", "rejected"},
		{"FG-4 elsewhere", refusedBy(409, "conflict", "conflict: it has a member record"), 409, "{\"error\":\"conflict: it has a member record\",\"code\":\"conflict\"}\n", "rejected"},
		{"FG-8", &peer.StatusError{Status: 501, Code: "not_implemented", Text: "upgrade it first"}, 501, `{"error":"upgrade it first","code":"not_implemented"}`, "failed"},
		{"FG-9 no leader", fmt.Errorf("%w: no raft leader known", model.ErrUnavailable), 503, "control_plane_unavailable", "failed"},
		{"FG-9 not reached", peer.ErrUnreached, 503, "control_plane_unavailable", "failed"},
		{"FG-9 no answer", errors.New("quic: 10.0.0.3 closed"), 503, "the metastore leader did not answer\",\"code\":\"outcome_unknown\"", "unknown"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			s := serveRoster(t, nil)
			be := s.parts
			if !strings.HasSuffix(tc.name, " here") {
				be.Leader = &hop{}
			}
			be.Nodes = &nodes{forget: func(id string, caller access.Identity) (bool, error) {
				if id != "n 9" || caller != (access.Identity{}) {
					t.Errorf("forget %q for %+v", id, caller)
				}
				return true, tc.err
			}}
			s.open(be)
			s.do(t, "POST", "/v1/cluster/members/n%209/forget", "").expect(t, tc.status, tc.text)
			lines := s.auditLines("cluster.forget")
			if len(lines) != 1 || !strings.Contains(lines[0], fmt.Sprintf(`"target":"n 9","status":%d,"outcome":%q`, tc.status, tc.outcome)) {
				t.Errorf("audit: %v, want outcome %s", lines, tc.outcome)
			}
		})
	}
}

// What clients read when the owner of a partition cannot do its part, alone and in a
// batch.
func TestOwnerTexts(t *testing.T) {
	for _, tc := range []struct {
		id         string
		err        error
		status     int
		text, code string
		retryAfter string
	}{
		{"E-OWN1", model.ErrOwnerDown, 503, "partition owner is down; retry later", "owner_down", "1"},
		{"E-OWN2", model.ErrAckNotDelivered, 503, "the ack did not reach the partition owner and was not applied; retry", "ack_not_delivered", "1"},
		{"E-502A", model.ErrAckUnanswered, 502, "the partition owner did not answer; the ack may have been applied; retry", "ack_unanswered", ""},
		{"C-14", model.ErrOwnerUnreachable, 502, "the partition owner did not answer; retry", "owner_unreachable", ""},
	} {
		t.Run(tc.id, func(t *testing.T) {
			s := serveFake(t, &fake{err: fmt.Errorf("n3 at 10.0.0.3: %w", tc.err)}, nil)
			for _, got := range []answer{
				s.do(t, "GET", "/v1/topics/t/consume?partition=1", ""),
				s.do(t, "GET", "/v1/topics/t/consume?partition=1&offset=0", ""),
				s.do(t, "POST", "/v1/topics/t/ack?receipt_handle=1:2:3", ""),
			} {
				if got.status != tc.status || got.body != tc.text+"\n" || got.header.Get("Content-Type") != request.TypeText ||
					got.header.Get("X-Content-Type-Options") != "nosniff" || got.header.Get("Retry-After") != tc.retryAfter {
					t.Errorf("%d %v %q", got.status, got.header, got.body)
				}
			}
			want := fmt.Sprintf(`{"results":[{"status":%d,"error":%q,"code":%q}]}`+"\n", tc.status, tc.text, tc.code)
			if got := s.do(t, "POST", "/v1/topics/t/ack", `{"receipt_handles":["1:2:3"]}`); got.status != 200 || got.body != want {
				t.Errorf("batch: %d %s, want %s", got.status, got.body, want)
			}
			if s.idle(t); !strings.Contains(s.log.String(), "10.0.0.3") {
				t.Errorf("the log does not say which owner: %s", s.log.String())
			}
		})
	}
}

// E-421: the one of these answers that is JSON.
func TestE421_Text(t *testing.T) {
	s := serveFake(t, &fake{err: fmt.Errorf("n3: %w", model.ErrNotOwner)}, nil)
	const want = `{"error":"this node does not own the requested partition","code":"not_owner"}` + "\n"
	for _, got := range []answer{
		s.do(t, "GET", "/v1/topics/t/consume?partition=1", ""), s.do(t, "POST", "/v1/topics/t/ack?receipt_handle=1:2:3", ""),
	} {
		if got.status != 421 || got.body != want {
			t.Errorf("%d %s, want 421 %s", got.status, got.body, want)
		}
	}
}

// What another node refuses is said as this one would, but for what only that one knows: a
// code of a later release. Who leads is no client's business.
func TestRefusalsOfOtherNodes(t *testing.T) {
	for _, tc := range []struct {
		name   string
		err    *peer.StatusError
		status int
		body   string
	}{
		{"of a later release", &peer.StatusError{Status: 409, Code: "frozen", Text: "x"}, 409, `{"error":"x","code":"frozen"}`},
		{"without code", &peer.StatusError{Status: 410, Text: "gone"}, 410, `{"error":"gone","code":"lease_gone"}`},
		{"without anything", &peer.StatusError{Status: 500, Text: "boom"}, 500, `{"error":"boom","code":"internal"}`},
		{"not leader", &peer.StatusError{Status: 421, Code: "not_leader", Text: "x", LeaderAddr: "10.0.0.3:1"}, 503,
			`{"error":"control plane temporarily unavailable","code":"control_plane_unavailable"}`},
		{"aged out", &peer.StatusError{Status: 410, Code: "offset_aged_out", Text: "offset 1 aged out of retention (oldest retained: 9)"}, 410,
			`{"error":"offset 1 aged out of retention (oldest retained: 9)","code":"offset_aged_out"}`},
	} {
		t.Run(tc.name, func(t *testing.T) {
			s := serveFake(t, &fake{err: fmt.Errorf("n3 at 10.0.0.3: %w", tc.err)}, nil)
			got := s.do(t, "GET", "/v1/topics/t/consume?partition=1&offset=1", "")
			if got.status != tc.status || got.body != tc.body+"\n" || got.header.Get("Content-Type") != typeJSON {
				t.Errorf("%d %q %v, want %d %q", got.status, got.body, got.header, tc.status, tc.body)
			}
		})
	}
}
