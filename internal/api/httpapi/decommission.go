package httpapi

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/narad-mq/narad/internal/cluster/membership"
	"github.com/narad-mq/narad/internal/cluster/peer"
)

// decommissionRequest is what the leader is asked for about a member.
type decommissionRequest struct {
	Abort      bool `json:"abort,omitempty"`
	AcceptLoss bool `json:"accept_loss,omitempty"`
}

// decommissionCheck is the answer to a dry run.
type decommissionCheck struct {
	Member  string               `json:"member"`
	Would   bool                 `json:"would_decommission"`
	Reasons []membership.Blocker `json:"reasons"` // against it
	Owned   int                  `json:"owned_partitions"`
	Copies  int                  `json:"copies"`
}

// decommission serves POST /v1/cluster/members/{id}/decommission (DM-1 to DM-9), and on the
// leader what other nodes were asked for.
func (a *API) decommission(c *call, be *Backends) error {
	var ask decommissionRequest
	if c.onBehalf {
		if err := a.readJSON(c, errBodyTooLarge, &ask); err != nil {
			return err
		}
		return withReasons(a.changeMember(c, be, c.topic, ask), be, c.topic)
	}
	if err := c.caller.MayAdminister(); err != nil {
		return err
	}
	dryRun := false
	names := [...]string{"dry_run", "accept_loss"}
	if err := flags(c.query, names[:], &dryRun, &ask.AcceptLoss); err != nil {
		return err
	}
	if dryRun {
		return a.checkDecommission(c, be)
	}
	return withReasons(a.changeMember(c, be, c.user, ask), be, c.user)
}

// withReasons adds the reasons of a dry run to the conflict that rejects a decommission (DM-2). The
// leader's own list is kept; a leader of an older release sends none.
func withReasons(err error, be *Backends, id string) error {
	r, ok := errors.AsType[*refusal](err)
	if !ok || r.Code != "conflict" {
		return err
	}
	var details struct {
		Reasons []membership.Blocker `json:"reasons"`
	}
	if json.Unmarshal([]byte(r.Relayed), &details) == nil && details.Reasons != nil {
		return err
	}
	details.Reasons = append([]membership.Blocker{}, be.Duties.Departure(id).Blocked...)
	return &refusal{Status: r.Status, Code: r.Code, Text: r.Text, Details: details}
}

// abortDecommission serves DELETE /v1/cluster/members/{id}/decommission (DM-6).
func (a *API) abortDecommission(c *call, be *Backends) error {
	if err := c.caller.MayAdminister(); err != nil {
		return err
	}
	return a.changeMember(c, be, c.user, decommissionRequest{Abort: true})
}

// checkDecommission is a dry run, answered from this node's replica.
func (a *API) checkDecommission(c *call, be *Backends) error {
	known := false
	for _, m := range be.Members.Members() {
		known = known || m.ID == c.user
	}
	if !known {
		return &refusal{Status: 404, Code: "member_not_found", Text: fmt.Sprintf("no member %q", c.user)}
	}
	d := be.Duties.Departure(c.user)
	reasons := append([]membership.Blocker{}, d.Blocked...)
	return a.sendJSON(c, 200, decommissionCheck{c.user, len(reasons) == 0, reasons, d.Led, d.Copies})
}

func (a *API) changeMember(c *call, be *Backends, id string, ask decommissionRequest) error {
	event := "cluster.decommission"
	if ask.Abort {
		event = "cluster.decommission.cancel"
	}
	if c.mustForward(be) {
		body, err := json.Marshal(ask)
		if err != nil {
			return fmt.Errorf("encode a decommission: %w", err)
		}
		return a.forward(c, be, forwarded{change: peer.Change{Topic: id, JSON: body}, event: event, target: id})
	}
	ctx, cancel := a.changeContext(c.req)
	defer cancel()
	var err error
	if ask.Abort {
		err = be.Duties.Keep(ctx, c.caller.Identity(), id)
	} else {
		err = be.Duties.Decommission(ctx, c.caller.Identity(), id, ask.AcceptLoss)
	}
	if err := a.audited(c, event, id, 204, err); err != nil {
		return err
	}
	c.empty(204)
	return nil
}

// flags reads parameters that are true or false, each given once at most.
func flags(query string, names []string, into ...*bool) error {
	p := make([]param, len(names))
	err := onceEach(query, names, p)
	for i := range names {
		var problem error
		*into[i], problem = boolParam(names[i], p[i])
		err = cmp.Or(err, problem)
	}
	return err
}
