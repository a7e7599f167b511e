package cluster

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/narad-mq/narad/client"
	"github.com/narad-mq/narad/internal/testing/testutil"
)

const (
	jobTopic, deadJobTopic = "jobs", "jobs.dead"
	jobDeliveries          = 3
)

// attempt is one delivery of a job, and what its worker did.
type attempt struct {
	client.Delivery
	action string // "ack", "crash", or the reason of a nack
	err    error  // of the ack or nack
	// exposed says that a kill may have undone the delivery and its ack or nack.
	exposed bool
}

// jobs is a topic with a producer, and with workers that ack, nack and crash at random.
type jobs struct {
	*cluster
	clients  []*client.Client
	killsEnd atomic.Bool  // no node is killed from here on, and all have recovered
	produced atomic.Int64 // job n has the payload n and the header "job: n"

	mu       sync.Mutex // guards attempts
	attempts map[string][]attempt
}

func (j *jobs) produce(ctx context.Context, rng *rand.Rand) {
	for n := 0; ctx.Err() == nil; n++ {
		name := strconv.Itoa(n)
		m := client.Message{Payload: []byte(name), Headers: map[string]string{"job": name}, IdempotencyKey: name}
		for j.clients[rng.IntN(len(j.clients))].Produce(j.t.Context(), jobTopic, m) != nil && j.t.Context().Err() == nil {
			<-time.After(50 * time.Millisecond)
		}
		j.produced.Add(1)
		<-time.After(5 * time.Millisecond)
	}
}

func (j *jobs) work(ctx context.Context, rng *rand.Rand) {
	for ctx.Err() == nil {
		exposed := !j.killsEnd.Load()
		got, err := j.clients[rng.IntN(len(j.clients))].Receive(j.t.Context(), jobTopic, client.ReceiveOptions{Max: 4, Wait: 100 * time.Millisecond})
		if err != nil {
			<-time.After(20 * time.Millisecond)
		}
		for _, d := range got {
			a, via := attempt{Delivery: d, exposed: exposed}, j.clients[rng.IntN(len(j.clients))]
			switch dice := rng.IntN(10); {
			case dice < 3:
				a.action, a.err = "ack", via.Ack(j.t.Context(), jobTopic, d.Handle)
			case dice < 5:
				a.action = "crash"
			default:
				a.action = fmt.Sprintf("job %s failed: %d", d.Payload, rng.Uint32())
				a.err = via.NackWith(j.t.Context(), jobTopic, d.Handle, client.NackOptions{Reason: a.action})
			}
			j.mu.Lock()
			j.attempts[string(d.Payload)] = append(j.attempts[string(d.Payload)], a)
			j.mu.Unlock()
		}
	}
}

// goOn waits until n more jobs are produced.
func (j *jobs) goOn(n int64) {
	j.t.Helper()
	until := j.produced.Load() + n
	testutil.Eventually(j.t, patience, func() bool { return j.produced.Load() >= until }, "more jobs")
}

// ends returns the log ends of a topic, once everything below the given offsets is settled. nil stands
// for the ends themselves.
func (j *jobs) ends(topic string, settled []int64) (ends []int64) {
	j.t.Helper()
	testutil.Eventually(j.t, patience, func() bool {
		d, err := j.living()[0].client().DescribeTopic(j.t.Context(), topic)
		ends = nil
		for i, p := range d.PartitionStats {
			ends = append(ends, p.HighWatermark)
			if p.Messages == nil || settled == nil && p.FirstUnsettled < p.HighWatermark || settled != nil && p.FirstUnsettled < settled[i] {
				return false
			}
		}
		return err == nil && !d.Partial
	}, "the messages of "+topic+" to be settled")
	return ends
}

// stored reads a topic between two offsets of each partition, and wants each job there once at most.
func (j *jobs) stored(topic string, from, to []int64) map[string]client.Delivery {
	j.t.Helper()
	all, via := map[string]client.Delivery{}, j.living()[0].client()
	for p := range to {
		for offset := from[p]; offset < to[p]; offset++ {
			var d client.Delivery
			testutil.Eventually(j.t, patience, func() (ok bool) {
				d, ok, _ = via.Read(j.t.Context(), topic, p, offset)
				return ok
			}, "a message of "+topic)
			if first, twice := all[string(d.Payload)]; twice {
				j.t.Errorf("job %s is in %s twice: %+v and %+v", d.Payload, topic, first, d)
			}
			all[string(d.Payload)] = d
		}
	}
	return all
}

// judge checks the history of one job against its dead letter, if it has one.
func (j *jobs) judge(job, letter client.Delivery, died bool) {
	history := j.attempts[string(job.Payload)]
	fail := func(what string) { j.t.Errorf("job %+v %s\nattempts: %+v\nletter: %+v", job, what, history, letter) }
	slices.SortStableFunc(history, func(a, b attempt) int { return a.DeliveryCount - b.DeliveryCount })
	maybeAcked, reasons, counts := false, []string{""}, map[int]bool{}
	exposed := slices.ContainsFunc(history, func(a attempt) bool { return a.exposed })
	for _, a := range history {
		if a.ID != job.ID || a.Headers["job"] != string(job.Payload) || a.DeliveryCount < 1 || a.DeliveryCount > jobDeliveries {
			fail("was delivered with a wrong id, header or count")
		}
		if !a.exposed && counts[a.DeliveryCount] {
			fail("was delivered twice with one count")
		}
		counts[a.DeliveryCount] = counts[a.DeliveryCount] || !a.exposed
		switch {
		case a.action == "crash" || errors.Is(a.err, client.ErrLeaseLost):
		case a.action == "ack":
			if maybeAcked = true; died && a.err == nil && !a.exposed {
				fail("died although it was acked")
			}
		case a.err == nil && !exposed:
			reasons = []string{a.action}
		default:
			reasons = append(reasons, a.action)
		}
	}
	h := letter.Headers
	switch {
	case !died && !maybeAcked:
		fail("is neither acked nor dead")
	case !died:
	case letter.ID != job.ID || h["job"] != string(job.Payload) || h["narad-died-at"] == "" || h["narad-source-topic"] != jobTopic ||
		h["narad-source-partition"] != fmt.Sprint(job.Partition) || h["narad-source-offset"] != fmt.Sprint(job.Offset):
		fail("has a letter with a wrong id or header")
	case h["narad-deliveries"] != fmt.Sprint(jobDeliveries):
		fail("died with a wrong count")
	case !slices.Contains(reasons, h["narad-reason"]):
		fail("died with a reason other than " + strings.Join(reasons, ", "))
	}
}

// Workers ack, nack and crash while nodes are killed, stopped and added. Every job ends up acked or
// dead, none is dead twice, and a redrive, during which a node is killed too, brings each back once.
func TestQ5Q8JobsEndAckedOrDeadAndComeBack(t *testing.T) {
	const partitions, workers = 4, 4
	j := &jobs{cluster: formCopied(t, 3), attempts: map[string][]attempt{}}
	for _, n := range j.initial {
		j.clients = append(j.clients, n.client())
	}
	if _, err := j.clients[0].CreateTopic(t.Context(), client.CreateTopic{
		Name: jobTopic, Partitions: partitions, MaxDeliveries: jobDeliveries, VisibilityTimeout: time.Second,
	}); err != nil {
		t.Fatal(err)
	}
	var producer, working sync.WaitGroup
	t.Cleanup(func() { producer.Wait(); working.Wait() })
	producing, stopProducing := context.WithCancel(t.Context())
	consuming, stopConsuming := context.WithCancel(t.Context())
	defer stopProducing()
	defer stopConsuming()
	seed := j.rng.Uint64()
	producer.Go(func() { j.produce(producing, rand.New(rand.NewPCG(seed, workers))) })
	for i := range uint64(workers) {
		working.Go(func() { j.work(consuming, rand.New(rand.NewPCG(seed, i))) })
	}
	leader := func(topic string) *node { return j.owners(topic)[j.rng.IntN(partitions)] }

	for range testutil.Rounds(1) {
		j.goOn(60)
		n := leader(jobTopic)
		over := j.kill(n) // a failover
		j.ledByOthers(jobTopic, n)
		j.goOn(40)
		j.revive(over, n)
		j.whole(jobTopic)
		j.goOn(40)
		j.revive(j.kill(j.initial...), j.initial...)
		j.whole(jobTopic)
	}
	j.killsEnd.Store(true)
	j.goOn(40)
	n := leader(jobTopic)
	over := j.stop(n) // a leadership transfer, which forgets nothing
	j.goOn(40)
	j.revive(over, n)
	added := j.join()
	testutil.Eventually(t, patience, func() bool {
		return slices.Contains(j.owners(jobTopic), added) || slices.Contains(j.owners(deadJobTopic), added)
	}, "a partition to move")
	j.goOn(40)
	stopProducing()
	producer.Wait()
	zero := make([]int64, partitions)
	before := j.ends(jobTopic, nil)
	stopConsuming()
	working.Wait()

	dead := j.ends(deadJobTopic, zero)
	all, letters := j.stored(jobTopic, zero, before), j.stored(deadJobTopic, zero, dead)
	t.Logf("%d jobs, %d dead letters", len(all), len(letters))
	if int64(len(all)) != j.produced.Load() || len(letters) == 0 {
		t.Fatalf("%d jobs were produced", j.produced.Load())
	}
	for name, job := range all {
		letter, died := letters[name]
		j.judge(job, letter, died)
	}
	j.redrive(letters, leader(deadJobTopic))
	j.ends(deadJobTopic, dead)
	j.wantBack(letters, before)
}

// redrive moves the letters back, and kills a node meanwhile.
func (j *jobs) redrive(letters map[string]client.Delivery, victim *node) {
	var task client.RedriveTask
	reaches := func(what string, state func() bool) {
		testutil.Eventually(j.t, patience, func() bool {
			if tasks, err := j.living()[0].client().Redrives(j.t.Context(), deadJobTopic); err == nil {
				task = tasks[0]
			}
			return state()
		}, "the redrive to "+what)
	}
	reaches("start", func() bool {
		if task.ID == "" {
			task, _ = j.clients[0].Redrive(j.t.Context(), deadJobTopic, client.RedriveOptions{MaxPerSecond: len(letters)/3 + 1})
		}
		return task.ID != ""
	})
	reaches("move a message", func() bool { return task.Moved > 0 })
	j.kill(victim)
	reaches("end", func() bool { return !task.Active() })
	if task.State != "completed" || task.Moved != int64(len(letters)) || task.Total != task.Moved || task.Failed != 0 {
		j.t.Errorf("%+v, want %d moved", task, len(letters))
	}
}

// wantBack wants each letter stored and delivered once more, beyond the given offsets.
func (j *jobs) wantBack(letters map[string]client.Delivery, from []int64) {
	back := j.stored(jobTopic, from, j.ends(jobTopic, make([]int64, len(from))))
	for name, d := range back {
		if d.ID != letters[name].ID || len(d.Headers) != 1 || d.Headers["job"] != name {
			j.t.Errorf("the letter %+v came back as %+v", letters[name], d)
		}
	}
	if len(back) != len(letters) {
		j.t.Errorf("%d of %d letters came back", len(back), len(letters))
	}
	via, firsts := j.living()[0].client(), 0
	testutil.Eventually(j.t, patience, func() bool {
		got, _ := via.Receive(j.t.Context(), jobTopic, client.ReceiveOptions{Max: client.ReceiveMax})
		for _, d := range got {
			if delete(back, string(d.Payload)); d.Offset >= from[d.Partition] && d.DeliveryCount == 1 {
				firsts++
			}
			_ = via.Ack(j.t.Context(), jobTopic, d.Handle) // a second delivery does no harm
		}
		return len(back) == 0
	}, "every letter to be delivered again")
	if firsts == 0 { // a lost response can hide some first deliveries
		j.t.Error("no redriven message counts its deliveries from 1")
	}
}
