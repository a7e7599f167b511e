package controller

import (
	"context"
	"log/slog"
	"sync/atomic"
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
)

// An heir that answers every heartbeat, and misses one question for its volume, keeps what it leads.
func TestRS7SlowHeirKeepsItsOwnPartitions(t *testing.T) {
	r, leader, quiet, next := ofThree(t)
	r.copied("t", 1, 0, model.ReplicaSet{Leader: quiet, Replicas: []string{quiet, next, leader.id}, InSync: volumes(quiet, next, leader.id)})
	r.copied("own", 1, 0, model.ReplicaSet{Leader: next, Replicas: []string{next, quiet, leader.id}, InSync: volumes(next, quiet, leader.id)})
	var missed atomic.Bool
	leader.duties = New(Options{Store: leader.seam, Self: leader.id, Clock: r.clk, Logger: slog.New(slog.NewTextHandler(&r.log, nil)),
		VolumeOf: func(ctx context.Context, addr string) (model.ID, error) {
			if !missed.Swap(true) {
				return model.ID{}, context.DeadlineExceeded
			}
			return r.volumeOf(ctx, addr)
		}})
	leader.duties.Start()
	defer leader.duties.Close()
	r.pass(time.Second)
	r.hush(quiet)
	r.pass(4 * time.Second)
	if got := r.set("own", 0); got.Leader != next {
		t.Errorf("%s never was silent (%s is): %+v", next, quiet, got)
	}
}
