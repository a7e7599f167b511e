package nodes

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/queue/broker"
	"github.com/narad-mq/narad/internal/queue/reclaim"
)

// copiesOf are the copies on a node; the leader's word is what the metadata says.
type copiesOf struct {
	*broker.Broker
	w *world
}

func (c copiesOf) Assignment(_ context.Context, topic string, p int) (model.Assignment, error) {
	v, ok := c.w.Topic(topic)
	if !ok {
		return model.Assignment{}, model.ErrTopicNotFound
	}
	return model.Assignment{Topic: topic, Partition: p, Owner: v.OwnerOf(p), Set: v.SetOf(p)}, nil
}

// reclaims has every node remove what it is not meant to hold, until the returned function is called.
func (w *world) reclaims() (sweep, end func()) {
	var all []*reclaim.Reclaimer
	for _, n := range w.nodes {
		b := n.running()
		r, err := reclaim.New(reclaim.Options{
			FS: n.fs, DataDir: dataDir, Topics: records{n}, Confirmer: w, Retirer: b, Copies: copiesOf{b, w}, Node: n.id,
			Clock: clock.Real(), Logger: w.log, Registry: prometheus.NewRegistry(),
		})
		must(w.t, err)
		all = append(all, r)
	}
	return func() {
			for _, r := range all {
				r.SweepSoon()
			}
		}, func() {
			for _, r := range all {
				_ = r.Close()
			}
		}
}

// createOn makes a topic of one partition with copies on some nodes, which hear late of it.
func (w *world) createOn(name string, ids ...string) {
	v := *w.create(name, ids[0])
	v.Replicas = len(ids)
	set := &model.ReplicaSet{Epoch: 1, Leader: ids[0], Replicas: slices.Clone(ids)}
	for _, id := range ids {
		set.InSync = append(set.InSync, w.node(id).volume())
	}
	v.Sets = []*model.ReplicaSet{set}
	w.change(func(views map[string]*model.TopicView) { views[name] = &v })
	w.hearLate()
}

// set is the record of partition 0 of t.
func (w *world) set() *model.ReplicaSet {
	v, _ := w.Topic("t")
	return v.Sets[0]
}

// A topic is deleted and made again while its partition is on its way to other nodes. The new life has
// all that was committed to it, and nobody takes the directory of the new life for one of the old.
func TestINV11RecreatedInTheMiddleOfAMove(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		w.late = rand.New(rand.NewPCG(1, 1))
		r := rand.New(rand.NewPCG(1, 2))
		sweep, end := w.reclaims()
		defer end()
		for _, n := range w.nodes {
			w.cut(n, fault{jitter: 30 * time.Millisecond})
		}
		ids := []string{"n0", "n1", "n2"}
		for life := range 300 {
			r.Shuffle(3, func(i, j int) { ids[i], ids[j] = ids[j], ids[i] })
			w.createOn("t", ids[:2]...)
			c := &committed{pause: 5 * time.Millisecond, at: map[model.PartitionKey]map[int64]string{}}
			ctx, stop := context.WithCancel(t.Context())
			var all sync.WaitGroup
			all.Go(func() { c.produce(ctx, w, model.PartitionKey{Topic: "t"}, fmt.Sprint("life", life)) })
			pass(time.Duration(r.IntN(500)) * time.Millisecond)
			w.wish(0, ids[2], ids[r.IntN(2)])
			sweep()
			pass(time.Duration(r.IntN(500)) * time.Millisecond)
			if life%3 > 0 { // else it ends in the middle of the move
				w.settled(time.Minute)
			}
			stop()
			all.Wait()
			if life%3 == 0 {
				continue
			}
			sweep()
			pass(time.Second)
			if c.judge(w); c.all == 0 || t.Failed() {
				t.Fatalf("life %d: %d commits; %+v", life, c.all, w.set())
			}
		}
		w.settled(time.Minute)
		pass(time.Second)
		sweep()
		pass(time.Minute)
		for _, n := range w.nodes {
			_, err := n.fs.Stat(logDir)
			if want := slices.Contains(w.set().Replicas, n.id); (err == nil) != want {
				t.Errorf("%s has the partition's directory: %v, want %v", n.id, err, want)
			}
		}
	})
}
