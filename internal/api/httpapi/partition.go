package httpapi

import (
	"encoding/json"
	"fmt"
	"log/slog"
	"strconv"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/peer"
	"github.com/narad-mq/narad/internal/service/request"
)

// partitionRequest is what the leader is asked for about one partition.
type partitionRequest struct {
	Partition int    `json:"partition"`
	From      string `json:"from,omitempty"` // the member to recover it from; "" = abort its move
}

// recoverPartition serves POST /v1/cluster/partitions/{topic}/{partition}/recover (MV-5), and on
// the leader what other nodes were asked for.
func (a *API) recoverPartition(c *call, be *Backends) error {
	ask, err := a.readPartitionRequest(c)
	if err != nil {
		return err
	}
	if !c.onBehalf {
		names := [...]string{"from", "accept_loss"}
		var p [len(names)]param
		if err := onceEach(c.query, names[:], p[:]); err != nil {
			return err
		}
		if ask.From = p[0].value; ask.From == "" || p[1].value != "true" {
			return request.Invalid("from must name the member whose copy is to lead, and accept_loss=true that what it lacks is given up")
		}
	}
	return a.changePartition(c, be, ask, "cluster.partition.recover", slog.String("from", ask.From))
}

// abortMove serves POST /v1/cluster/moves/{topic}/{partition}/abort (MV-4).
func (a *API) abortMove(c *call, be *Backends) error {
	ask, err := a.readPartitionRequest(c)
	if err != nil {
		return err
	}
	return a.changePartition(c, be, ask, "cluster.move.abort")
}

func (a *API) readPartitionRequest(c *call) (ask partitionRequest, err error) {
	if c.onBehalf { // the leader looks at the caller again
		err = a.readJSON(c, errBodyTooLarge, &ask)
		return ask, err
	}
	if err := c.caller.MayAdminister(); err != nil {
		return ask, err
	}
	names, _ := c.route.match(c.path)
	c.topic = names[0]
	if ask.Partition, err = strconv.Atoi(names[1]); err != nil {
		return ask, request.Invalid(fmt.Sprintf("partition %q is no number", names[1]))
	}
	return ask, nil
}

func (a *API) changePartition(c *call, be *Backends, ask partitionRequest, event string, extra ...slog.Attr) error {
	key := model.PartitionKey{Topic: c.topic, Partition: ask.Partition}
	if c.mustForward(be) {
		body, err := json.Marshal(ask)
		if err != nil {
			return fmt.Errorf("encode a change of %s: %w", key, err)
		}
		return a.forward(c, be, forwarded{change: peer.Change{Topic: c.topic, JSON: body}, event: event, target: key.String(), extra: extra})
	}
	ctx, cancel := a.changeContext(c.req)
	defer cancel()
	var err error
	if ask.From == "" {
		err = be.Duties.AbortMove(ctx, c.caller.Identity(), key)
	} else {
		err = be.Duties.RecoverPartition(ctx, c.caller.Identity(), key, ask.From)
	}
	if err := a.audited(c, event, key.String(), 204, err, extra...); err != nil {
		return err
	}
	c.empty(204)
	return nil
}
