package cluster

import (
	"cmp"
	"fmt"
	"os"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/narad-mq/narad/client"
	"github.com/narad-mq/narad/internal/testing/testutil"
	"github.com/narad-mq/narad/tests/ledger"
)

const (
	// stageAcks is how many messages of the load each topic must get acked in every stage.
	stageAcks = 100
	// probeTopic takes the messages with idempotency keys, apart from the load.
	probeTopic      = "probes"
	probePartitions = 3
	// keyRetryAge is how long a key is retried: safely less than the 10 minutes that it is kept.
	keyRetryAge = 5 * time.Minute
)

// rollout is a cluster under load whose nodes get another binary one at a time.
type rollout struct {
	*steady
	t      *testing.T
	probes []probe
	topics []string // one is created in each stage
}

// probe is a committed message with an idempotency key.
type probe struct {
	message client.Message
	place   client.Place
	sent    time.Time
}

// A cluster of the released commit is upgraded node by node under load. Then one node is rolled
// back and upgraded again. No message is lost, stored twice or delivered after its ack, and an upgraded
// node that is not restarting rejects no request.
func TestUPG3RollingUpgradeAndRollback(t *testing.T) {
	c := newCluster(t, 3, "NARAD_TOPIC_DEFAULT_REPLICAS=3")
	c.copied = true
	released, current := testutil.ReleaseBinary(t, testutil.ReleaseFormat2), testutil.Binary(t)
	for _, n := range c.initial {
		n.Binary = released
		n.released.Store(true)
	}
	c.start(c.initial...)
	r, finish := startRollout(c)
	r.serves("all nodes on the release")

	// The Raft leader goes second, so that it first leads an upgraded node and then leaves a mixed cluster.
	order := slices.Insert(c.followers(), 1, c.leader())
	for _, n := range order {
		r.replace(n, current, "upgraded")
	}
	n := c.leader()
	r.replace(n, released, "rolled back")
	r.replace(n, current, "upgraded again")
	finish()
}

// startRollout creates the topics and starts the load. finish ends the load and checks the ledgers.
func startRollout(c *cluster) (r *rollout, finish func()) {
	t := c.t
	s := &steady{c: c, books: map[string]*ledger.Ledger{}, halt: make(chan struct{}), done: make(chan struct{})}
	r = &rollout{steady: s, t: t}
	r.create(c.initial[0], client.CreateTopic{Name: probeTopic, Partitions: probePartitions, VisibilityTimeout: visibility})
	for _, in := range []client.CreateTopic{{Name: "orders", Partitions: 6}, {Name: "orders-copy", Partitions: 5, Parent: "orders"}} {
		r.create(c.initial[0], in)
		s.books[in.Name] = ledger.New(ledger.Windows{Copy: time.Nanosecond})
	}
	r.inSync()
	for _, n := range c.initial {
		s.clients = append(s.clients, n.client())
	}
	for i := range s.clients {
		s.senders.Go(func() { s.produce(i, "orders") })
		for topic, book := range s.books {
			s.takers.Go(func() { s.consume(i, topic, book) })
		}
	}
	stopProducers := sync.OnceFunc(func() { close(s.halt); s.senders.Wait() })
	stopConsumers := sync.OnceFunc(func() { close(s.done); s.takers.Wait() })
	t.Cleanup(func() { stopProducers(); stopConsumers() })
	return r, func() {
		stopProducers()
		for topic, book := range s.books {
			r.await(topic+": every accepted message to be acked", func() error {
				if lost := book.Undelivered(); len(lost) > 0 || book.Unacked() > 0 {
					return fmt.Errorf("%d are not acked and %d were never delivered", book.Unacked(), len(lost))
				}
				return nil
			})
		}
		stopConsumers()
		for topic, book := range s.books {
			book.Histories()
			t.Logf("%s: %+v", topic, book.Counts())
		}
		r.checkLedgers("at the end")
	}
}

// replace restarts a node with another binary. The cluster must serve while the node is down and
// once it is back.
func (r *rollout) replace(n *node, binary, what string) {
	r.c.stop(n)
	r.serves(n.ID + " down to be " + what)
	n.Binary = binary
	n.released.Store(binary != testutil.Binary(r.t))
	r.c.start(n)
	want, _ := os.Stat(binary)
	if got, err := os.Stat(fmt.Sprintf("/proc/%d/exe", n.Pid())); err != nil || !os.SameFile(got, want) {
		r.t.Fatalf("%s does not run %s: %v", n.ID, binary, err)
	}
	r.inSync()
	r.serves(n.ID + " " + what)
}

// inSync waits for what an operator waits for before the next node.
func (r *rollout) inSync() {
	r.c.agree()
	r.c.whole(probeTopic)
	for topic := range r.books {
		r.c.whole(topic)
	}
}

// serves checks one stage: the load makes progress, the metadata can be changed, and every node
// that is up serves every partition and knows the idempotency keys of all earlier stages.
func (r *rollout) serves(stage string) {
	began, acked := time.Now(), map[string]int{}
	for topic, book := range r.books {
		acked[topic] = book.Counts().Acked
	}
	living := r.c.living()
	name := fmt.Sprint("stage-", len(r.topics))
	r.create(living[len(r.topics)%len(living)], client.CreateTopic{Name: name, Replicas: 1})
	r.topics = append(r.topics, name)
	for _, n := range living {
		cl, what := n.client(), stage+": through "+n.ID
		for p := range probePartitions {
			r.roundTrip(cl, what, p)
		}
		r.retryProbes(cl, what)
		for _, topic := range r.topics {
			r.await(what+": "+topic+" to exist", func() error {
				_, err := cl.Schemas(r.t.Context(), topic)
				return err
			})
		}
	}
	for topic, book := range r.books {
		r.await(stage+": the load on "+topic+" to make progress", func() error {
			if n := book.Counts().Acked - acked[topic]; n < stageAcks {
				return fmt.Errorf("%d of %d messages were acked", n, stageAcks)
			}
			return nil
		})
	}
	r.t.Logf("%s: %v, %+v", stage, time.Since(began).Round(time.Millisecond), r.books["orders"].Counts())
}

func (r *rollout) create(n *node, in client.CreateTopic) {
	cl := n.client()
	r.await("create "+in.Name+" through "+n.ID, func() error {
		_, err := cl.EnsureTopic(r.t.Context(), in)
		return err
	})
}

// roundTrip produces a message with a new idempotency key to a partition, consumes it and acks it.
func (r *rollout) roundTrip(cl *client.Client, what string, partition int) {
	id, pin := fmt.Sprint("probe-", len(r.probes)), client.Partition(partition)
	p := probe{message: client.Message{Payload: []byte(id), IdempotencyKey: id, Pin: pin}, sent: time.Now()}
	r.await(what+": produce "+id, func() (err error) {
		p.place, err = cl.ProduceCommitted(r.t.Context(), probeTopic, p.message)
		return err
	})
	r.probes = append(r.probes, p)
	r.await(what+": consume "+id, func() error {
		ds, err := cl.Receive(r.t.Context(), probeTopic, client.ReceiveOptions{Pin: pin, Max: client.ReceiveMax, Wait: time.Second})
		i := slices.IndexFunc(ds, func(d client.Delivery) bool { return string(d.Payload) == id })
		if i < 0 {
			return cmp.Or(err, fmt.Errorf("got %d other messages", len(ds)))
		}
		// After an ack that may have been applied, the message need not come again.
		if err := cl.Ack(r.t.Context(), probeTopic, ds[i].Handle); err != nil && !client.Uncertain(err) {
			return err
		}
		return nil
	})
}

// retryProbes produces the earlier probes again. Each must still be where it was first stored.
func (r *rollout) retryProbes(cl *client.Client, what string) {
	var messages []client.Message
	var want, got []client.Place
	for _, p := range r.probes {
		if time.Since(p.sent) < keyRetryAge {
			messages, want = append(messages, p.message), append(want, p.place)
		}
	}
	r.await(what+": retry the idempotency keys", func() (err error) {
		got, err = cl.ProduceBatchCommitted(r.t.Context(), probeTopic, messages)
		return err
	})
	if !slices.Equal(got, want) {
		r.t.Fatalf("%s: retries with idempotency keys are stored at %v, want %v", what, got, want)
	}
}

// await repeats try until it succeeds. It fails at once if a ledger has found a problem.
func (r *rollout) await(what string, try func() error) {
	r.t.Helper()
	var err error
	defer func() {
		if err != nil {
			r.t.Logf("the last attempt: %v", err)
		}
	}()
	testutil.Eventually(r.t, drainTimeout, func() bool {
		r.checkLedgers(what)
		err = try()
		return err == nil
	}, what)
}

func (r *rollout) checkLedgers(when string) {
	r.t.Helper()
	for topic, book := range r.books {
		if problems := book.Problems(); len(problems) > 0 {
			r.t.Fatalf("%s: %s: %q", when, topic, problems)
		}
	}
}
