package httpapi

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/narad-mq/narad/internal/base/access"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/controller"
	"github.com/narad-mq/narad/internal/cluster/membership"
	"github.com/narad-mq/narad/internal/cluster/peer"
	"github.com/narad-mq/narad/internal/service/admin"
)

// duties notes what it is asked for.
type duties struct {
	admin.Duties // what no test here asks for
	err          error
	asked        []string
}

func (d *duties) Rebalance(_ context.Context, caller access.Identity, dryRun bool) ([]controller.Move, error) {
	d.asked = append(d.asked, fmt.Sprintf("rebalance for %q, dry run %v", caller.Username, dryRun))
	return []controller.Move{{Topic: "t", Partition: 2, From: "n1", To: "n3", Reason: model.MoveRebalance}}, d.err
}

func (d *duties) Decommission(_ context.Context, caller access.Identity, id string, lost bool) error {
	d.asked = append(d.asked, fmt.Sprintf("decommission %s for %q, lost %v", id, caller.Username, lost))
	return d.err
}

func (d *duties) Keep(_ context.Context, caller access.Identity, id string) error {
	d.asked = append(d.asked, fmt.Sprintf("keep %s for %q", id, caller.Username))
	return d.err
}

func (d *duties) Departure(id string) membership.Departure {
	return membership.Departure{Led: 4, Copies: 5, Blocked: []membership.Blocker{{Code: "no_receivers", Message: "h" + id[1:]}}}
}

// leads is a node that leads, and one that forwards to it; both count what is decided.
func leads(t *testing.T) (here, there *server, d *duties) {
	here, there, d = serveRoster(t, nil), serveRoster(t, nil), &duties{}
	be := here.parts
	be.Duties = d
	here.open(be)
	be.Leader = &hop{to: here}
	there.open(be)
	return here, there, d
}

// MV-3: the answer is the same through every node; a dry run leaves no line.
func TestMV3Rebalance(t *testing.T) {
	here, there, d := leads(t)
	const want = `{"moves":[{"topic":"t","partition":2,"from":"n1","to":"n3","from_status":"alive","to_status":"dead","reason":"rebalance","blocked":"target_dead"}]}` + "\n"
	for _, s := range []*server{here, there} {
		for _, query := range []string{"", "?dry_run=true"} {
			if got := s.do(t, "POST", "/v1/cluster/rebalance"+query, ""); got.status != 200 || got.body != want {
				t.Errorf("%d %s, want %s", got.status, got.body, want)
			}
		}
		if lines := s.auditLines("cluster.rebalance"); len(lines) != 1 {
			t.Errorf("audit: %v", lines)
		}
		s.do(t, "POST", "/v1/cluster/rebalance?dry_run=1", "").expect(t, 400, "dry_run must be true or false")
	}
	if got := fmt.Sprint(d.asked); strings.Count(got, "dry run true") != 2 || strings.Count(got, "dry run false") != 2 {
		t.Error(got)
	}
	d.err = fmt.Errorf("%w: the controller has not started", model.ErrNotLeader)
	here.do(t, "POST", "/v1/cluster/rebalance", "").expect(t, 503, "control_plane_unavailable")
}

// DM-1, DM-6: a member leaves, or stays, through every node.
func TestDM1Decommission(t *testing.T) {
	here, there, d := leads(t)
	for _, s := range []*server{here, there} {
		d.asked = nil
		s.do(t, "POST", "/v1/cluster/members/n%201/decommission", "").expect(t, 204, "")
		s.do(t, "POST", "/v1/cluster/members/n1/decommission?accept_loss=true", "").expect(t, 204, "")
		s.do(t, "DELETE", "/v1/cluster/members/n1/decommission", "").expect(t, 204, "")
		if got := fmt.Sprint(d.asked); got != `[decommission n 1 for "", lost false decommission n1 for "", lost true keep n1 for ""]` {
			t.Error(got)
		}
		if lines := s.auditLines("cluster.decommission"); len(lines) != 2 || !strings.Contains(lines[0], `"target":"n 1","status":204`) ||
			len(s.auditLines("cluster.decommission.cancel")) != 1 {
			t.Errorf("audit: %v", lines)
		}
		d.err = fmt.Errorf("%w: two voters would be left", model.ErrConflict)
		s.do(t, "POST", "/v1/cluster/members/n1/decommission", "").expect(t, 409, "two voters would be left")
		d.err = nil
	}
}

// DM-2: a dry run asks nobody.
func TestDM2DryRun(t *testing.T) {
	_, there, d := leads(t)
	const want = `{"member":"n2","would_decommission":false,"reasons":[{"code":"no_receivers","message":"h2"}],"owned_partitions":4,"copies":5}` + "\n"
	if got := there.do(t, "POST", "/v1/cluster/members/n2/decommission?dry_run=true", ""); got.status != 200 || got.body != want {
		t.Errorf("%d %s, want %s", got.status, got.body, want)
	}
	there.do(t, "POST", "/v1/cluster/members/n9/decommission?dry_run=true", "").expect(t, 404, "member_not_found")
	if len(d.asked) != 0 || len(there.auditLines("cluster.decommission")) != 0 {
		t.Errorf("asked %v, audit %v", d.asked, there.auditLines("cluster.decommission"))
	}
}

func TestDM2ARejectionHasTheReasonsOfTheDryRun(t *testing.T) {
	here, there, d := leads(t)
	d.err = fmt.Errorf("%w: no", model.ErrConflict)
	const path = "/v1/cluster/members/n2/decommission"
	const old, reasons = `{"error":"conflict: no","code":"conflict"`, `,"reasons":[{"code":"no_receivers","message":"h2"}]}` + "\n"
	here.do(t, "POST", path, "").expect(t, 409, old+reasons)
	there.do(t, "POST", path, "").expect(t, 409, old+reasons)
	const leaders = old + `,"reasons":[{"code":"held_back","message":"x"}]}`
	for sent, want := range map[string]string{old + "}": old + reasons, leaders: leaders} {
		be := there.parts
		be.Leader = &hop{answer: &peer.Answer{Status: 409, ContentType: typeJSON, Body: []byte(sent)}}
		there.open(be)
		there.do(t, "POST", path, "").expect(t, 409, want)
	}
}

// MV-2: every partition with its copies, a page of topics at a time.
func TestMV2ListPartitions(t *testing.T) {
	s := serveRoster(t, nil)
	got := s.do(t, "GET", "/v1/cluster/partitions", "")
	const want = `{"next_page_token":"a","partitions":[{"topic":"a","partition":0,"leader":"n1","replicas":["n1"],"in_sync":["n1"],"epoch":0,"wanted":1},`
	if got.status != 200 || !strings.HasPrefix(got.body, want) {
		t.Errorf("%d %s, want %s", got.status, got.body, want)
	}
	got = s.do(t, "GET", "/v1/cluster/partitions?page_token=a&limit=1", "")
	if !strings.Contains(got.body, `{"topic":"b","partition":0,"leader":"n2","replicas":["n1"],"in_sync":["n2"],"epoch":7,"wanted":1}`) {
		t.Error(got.body)
	}
	s.do(t, "GET", "/v1/cluster/partitions?limit=0", "").expect(t, 400, "limit")
}

// DM-7: a leader of an older release does not know these changes.
func TestDM7OlderLeader(t *testing.T) {
	_, there, _ := leads(t)
	be := there.parts
	be.Leader = &hop{answer: &peer.Answer{Status: 501, ContentType: "application/json", Body: []byte(`{"error":"upgrade it first","code":"not_implemented"}`)}}
	there.open(be)
	for _, line := range []string{"rebalance", "rebalance?dry_run=true", "members/n1/decommission"} {
		there.do(t, "POST", "/v1/cluster/"+line, "").expect(t, 501, "upgrade it first")
	}
}
