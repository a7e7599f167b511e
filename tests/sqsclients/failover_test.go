package sqsclients

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/aws/aws-sdk-go-v2/service/sqs/types"

	"github.com/narad-mq/narad/internal/testing/testutil"
	"github.com/narad-mq/narad/tests/ledger"
)

const (
	producers    = 3 // per queue; each has a message group of its own
	consumers    = 3 // per queue
	sendInterval = 40 * time.Millisecond
	visibility   = 5 * time.Second
	// resendAge is how old a message may be when it is sent again. With stepTimeout for the retries of that
	// send, it stays inside the deduplication window of 5 minutes.
	resendAge = 2 * time.Minute
	// sequenceBase is the sequence number of offset 0 (SQS-72).
	sequenceBase = 10_000_000_000_000_000_000
)

// Producers and consumers of the Go SDK ride out a killed node and a rolling restart: no call fails, no message
// is lost, and the FIFO queue keeps each group's order and stores each message once.
func TestSDKRidesOutAKilledNodeAndARollingRestart(t *testing.T) {
	t.Parallel()
	c := startCluster(t)
	standard, fifo := newWorkload(t, c, "jobs"), newWorkload(t, c, "jobs.fifo")
	c.awaitInSync(t)
	standard.start()
	fifo.start()
	awaitProgress := func() {
		t.Helper()
		standard.awaitProgress()
		fifo.awaitProgress()
	}
	awaitProgress()

	killed := c.leaderOf(t, fifo.queue)
	killed.Kill()
	awaitProgress()
	killed.Start()
	for _, n := range c.nodes {
		c.awaitInSync(t)
		equal(t, "exit code of "+n.ID, n.Stop(), 0)
		awaitProgress()
		n.Start()
	}
	c.awaitInSync(t)
	awaitProgress()

	standard.finish()
	fifo.finish()
	// Any failover may end leases and undo the last deletes, and a busy machine can cause one at any time.
	fifo.order.Failed(time.Time{}, time.Now())
	for _, problem := range fifo.order.Check() {
		t.Error(problem)
	}
	equal(t, "messages stored in the FIFO queue", fifo.stored(), int64(len(fifo.sent)))
}

// workload runs the producers and consumers of one queue, and records what they were told.
type workload struct {
	t       *testing.T
	cluster *cluster
	sdk     *sqs.Client
	queue   string
	url     *string
	fifo    bool
	order   *ledger.OrderHistory

	stopProducers, stopConsumers func() // return when the goroutines have ended

	mu       sync.Mutex
	sent     map[string]bool // bodies whose send succeeded
	received map[string]bool
}

func newWorkload(t *testing.T, c *cluster, queue string) *workload {
	w := &workload{t: t, cluster: c, sdk: c.balancedSDK(), queue: queue, fifo: strings.HasSuffix(queue, ".fifo"),
		order: ledger.NewOrderHistory(0), sent: map[string]bool{}, received: map[string]bool{}}
	attributes := map[string]string{"VisibilityTimeout": fmt.Sprint(visibility.Seconds())}
	if w.fifo {
		attributes["FifoQueue"] = "true"
	}
	w.url = createQueue(t, w.sdk, queue, attributes)
	return w
}

func (w *workload) start() {
	w.stopProducers, w.stopConsumers = w.spawn(producers, w.produce), w.spawn(consumers, w.consume)
}

// spawn runs n loops, each with a name of its own, until stop is called or the test ends.
func (w *workload) spawn(n int, loop func(running context.Context, name string)) (stop func()) {
	running, cancel := context.WithCancel(w.t.Context())
	var loops sync.WaitGroup
	for i := range n {
		loops.Go(func() { loop(running, strconv.Itoa(i)) })
	}
	stop = func() {
		cancel()
		loops.Wait()
	}
	w.t.Cleanup(stop)
	return stop
}

// sentMessage is a send that succeeded.
type sentMessage struct {
	body string
	at   time.Time
	*sqs.SendMessageOutput
}

// produce sends numbered messages, one at a time. On the FIFO queue it follows each with a duplicate of an earlier
// message, which another leader may have stored.
func (w *workload) produce(running context.Context, group string) {
	var history []sentMessage
	for pace := time.Tick(sendInterval); running.Err() == nil; <-pace {
		m, ok := w.send(group, fmt.Sprint(group, "-", len(history)))
		if !ok {
			return
		}
		history = append(history, m)
		w.order.Produced(ledger.Call{Sent: m.at, Answered: time.Now()}, group, m.body, ledger.Applied)
		w.mu.Lock()
		w.sent[m.body] = true
		w.mu.Unlock()

		if first := history[rand.N(len(history))]; w.fifo && time.Since(first.at) < resendAge {
			again, ok := w.send(group, first.body)
			if ok && (*again.MessageId != *first.MessageId || *again.SequenceNumber != *first.SequenceNumber) {
				w.t.Errorf("%s was message %s at %s, but its duplicate is %s at %s",
					first.body, *first.MessageId, *first.SequenceNumber, *again.MessageId, *again.SequenceNumber)
			}
		}
	}
}

func (w *workload) send(group, body string) (m sentMessage, ok bool) {
	in := &sqs.SendMessageInput{QueueUrl: w.url, MessageBody: &body}
	if w.fifo {
		in.MessageGroupId, in.MessageDeduplicationId = &group, &body
	}
	ctx, cancel := context.WithTimeout(w.t.Context(), stepTimeout)
	defer cancel()
	began := time.Now()
	out, err := w.sdk.SendMessage(ctx, in)
	if err != nil {
		w.t.Errorf("%s: send %s: %v", w.queue, body, err)
	}
	return sentMessage{body, began, out}, err == nil
}

// consume receives batches and deletes their messages in order.
func (w *workload) consume(running context.Context, name string) {
	for running.Err() == nil {
		began := time.Now()
		out, err := w.sdk.ReceiveMessage(w.t.Context(), &sqs.ReceiveMessageInput{QueueUrl: w.url, MaxNumberOfMessages: 10, WaitTimeSeconds: 1,
			MessageSystemAttributeNames: []types.MessageSystemAttributeName{types.MessageSystemAttributeNameAll}})
		if err != nil {
			w.t.Errorf("%s: receive: %v", w.queue, err)
			return
		}
		leases := w.noteReceived(ledger.Call{Sent: began, Answered: time.Now()}, name, out.Messages)
		for i, m := range out.Messages {
			began := time.Now()
			_, err := w.sdk.DeleteMessage(w.t.Context(), &sqs.DeleteMessageInput{QueueUrl: w.url, ReceiptHandle: m.ReceiptHandle})
			// A FIFO queue rejects the handle of a lease that has ended (SQS-74). An earlier attempt may still have succeeded.
			if err != nil && (!w.fifo || errorCode(err) != "InvalidParameterValue") {
				w.t.Errorf("%s: delete %s: %v", w.queue, *m.Body, err)
			}
			w.order.Settled(ledger.Call{Sent: began, Answered: time.Now()}, leases[i], ledger.OrderAck, ledger.Unknown)
			if err != nil {
				break
			}
		}
	}
}

func (w *workload) noteReceived(call ledger.Call, consumer string, messages []types.Message) (leases []*ledger.OrderLease) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, m := range messages {
		body := aws.ToString(m.Body)
		w.received[body] = true
		lease := &ledger.OrderLease{Key: m.Attributes["MessageGroupId"], ID: body}
		if w.fifo {
			sequence, err := strconv.ParseUint(m.Attributes["SequenceNumber"], 10, 64)
			if err != nil || !strings.HasPrefix(body, lease.Key+"-") {
				w.t.Errorf("%s has the attributes %v", body, m.Attributes)
			}
			lease.Offset = int64(sequence - sequenceBase)
		}
		leases = append(leases, lease)
	}
	w.order.Delivered(call, consumer, visibility, leases)
	return leases
}

func (w *workload) counts() (sent, received int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(w.sent), len(w.received)
}

// awaitProgress waits until the consumers have received 30 more messages than were sent so far.
func (w *workload) awaitProgress() {
	w.t.Helper()
	sent, _ := w.counts()
	testutil.Eventually(w.t, stepTimeout, func() bool {
		_, received := w.counts()
		return received >= sent+30 || w.t.Failed()
	}, "new messages to pass through "+w.queue)
	if w.t.Failed() {
		w.t.FailNow()
	}
}

// finish stops the producers, drains the queue, and checks that exactly the sent messages were received.
func (w *workload) finish() {
	w.t.Helper()
	w.stopProducers()
	testutil.Eventually(w.t, stepTimeout, func() bool {
		sent, received := w.counts()
		return received >= sent
	}, "every message of "+w.queue+" to be received")
	w.cluster.awaitEmpty(w.t, w.queue)
	w.stopConsumers()
	for body := range w.received {
		if !w.sent[body] {
			w.t.Errorf("%s: %q was received but never sent", w.queue, body)
		}
	}
	w.t.Logf("%s: %d messages sent and received, %d stored", w.queue, len(w.sent), w.stored())
}

// stored returns the number of records in the queue's partitions.
func (w *workload) stored() (n int64) {
	w.t.Helper()
	testutil.Eventually(w.t, stepTimeout, func() bool {
		topic, err := w.cluster.admin.DescribeTopic(w.t.Context(), w.queue)
		n = 0
		for _, p := range topic.PartitionStats {
			n += p.HighWatermark
		}
		return err == nil && !topic.Partial
	}, "every partition of "+w.queue+" to respond")
	return n
}
