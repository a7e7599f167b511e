package httpapi

import (
	"cmp"
	"fmt"
	"strconv"

	"github.com/narad-mq/narad/internal/service/admin"
	"github.com/narad-mq/narad/internal/service/request"
)

func (a *API) listMembers(c *call, be *Backends) error {
	return c.ok(be.Admin.ListMembers(c.req.Context(), c.by(), c.flag("detail", false)))
}

func (a *API) listMoves(c *call, be *Backends) error {
	return c.ok(be.Admin.ListMoves(c.req.Context(), c.by(), c.flag("detail", false)))
}

func (a *API) listPartitions(c *call, be *Backends) error {
	return c.ok(be.Admin.ListPartitions(c.by(), c.page))
}

func (a *API) forgetServer(c *call, be *Backends) error {
	return c.ok(be.Admin.Forget(c.req.Context(), c.by(), c.name))
}

func (a *API) decommission(c *call, be *Backends) error {
	check, err := be.Admin.Decommission(c.req.Context(), c.by(), c.name, func(req *admin.DecommissionRequest) error {
		names := [...]string{"dry_run", "accept_loss"}
		return flags(c.query, names[:], &req.DryRun, &req.AcceptLoss)
	})
	if check == nil {
		return c.done(err)
	}
	return c.ok(check, err)
}

func (a *API) abortDecommission(c *call, be *Backends) error {
	return c.done(be.Admin.CancelDecommission(c.req.Context(), c.by(), c.name))
}

func (a *API) rebalance(c *call, be *Backends) error {
	return c.ok(be.Admin.Rebalance(c.req.Context(), c.by(), func(dryRun *bool) error {
		names := [...]string{"dry_run"}
		return flags(c.query, names[:], dryRun)
	}))
}

func (a *API) abortMove(c *call, be *Backends) error {
	return c.done(be.Admin.ChangePartition(c.req.Context(), c.by(), c.name, c.partition))
}

func (a *API) recoverPartition(c *call, be *Backends) error {
	return c.done(be.Admin.ChangePartition(c.req.Context(), c.by(), c.name, func(req *admin.PartitionChange) error {
		names := [...]string{"from", "accept_loss"}
		var p [len(names)]param
		if err := cmp.Or(c.partition(req), onceEach(c.query, names[:], p[:])); err != nil {
			return err
		}
		if req.From = p[0].value; req.From == "" || p[1].value != "true" {
			return request.Invalid("from must name the member whose replica becomes the leader, and accept_loss=true must confirm that the messages it lacks are lost")
		}
		return nil
	}))
}

// partition reads the partition of the path.
func (c *call) partition(req *admin.PartitionChange) (err error) {
	if req.Partition, err = strconv.Atoi(c.child); err != nil {
		return request.Invalid(fmt.Sprintf("partition %q is not a number", c.child))
	}
	return nil
}

// flag reads a query parameter that is true or false, or absent: then the value is fallback.
func (c *call) flag(name string, fallback bool) admin.Input[bool] {
	return func(into *bool) (err error) {
		var p [1]param
		if *into, err = fallback, queryParams(c.query, []string{name}, p[:]); err == nil && p[0].set {
			*into, err = boolParam(name, p[0])
		}
		return err
	}
}

// flags reads parameters that are true or false, and rejects one that is given twice.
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
