package queue

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/narad-mq/narad/internal/base/memory"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/base/telemetry"
	"github.com/narad-mq/narad/internal/queue/router"
	"github.com/narad-mq/narad/internal/service/request"
)

const (
	// StreamWindowDefault is the window of a stream that names none.
	StreamWindowDefault = 100

	// A stream without messages shows that it is alive, and checks its caller, once in http.max_consume_wait, but
	// within these bounds (C-32).
	streamIdleMin = 100 * time.Millisecond
	streamIdleMax = 5 * time.Second

	// streamsPart is the part of the memory for requests that all streams together may hold. Clients that
	// read slowly then leave room for produces.
	streamsPart = 4
)

// ErrStalled is for a front end to end a stream with, if its client has stopped reading.
var ErrStalled = errors.New("the client stopped reading")

// streams is what the streams of a node share.
type streams struct {
	memory *memory.Pool // what is taken here is also counted in Options.Memory
	open   prometheus.Gauge
	ended  *prometheus.CounterVec
}

func newStreams(o Options) streams {
	s := streams{
		memory: memory.NewPool("streams", o.Memory.Size()/streamsPart),
		open:   telemetry.Gauge(o.Registry, "narad_consume_streams", "Consume streams that are open."),
		ended:  telemetry.CounterVec(o.Registry, "narad_consume_streams_ended_total", "Consume streams that have ended.", "reason"),
	}
	for _, reason := range [...]string{"stalled", "shutdown", "closed", "denied", "topic_deleted", "error"} { // those of endReason
		s.ended.WithLabelValues(reason)
	}
	return s
}

// StreamWriter is the front end's side of a stream.
type StreamWriter interface {
	// WriteDeliveries sends deliveries to the client, and returns how many it has sent; fewer than all only with
	// an error. The first call begins the response. Any later call without deliveries asks for a keep-alive.
	WriteDeliveries(ds []model.Delivery) (n int, err error)
}

// stream is the state of one call of Consumer.Stream.
type stream struct {
	*Consumer
	req     model.ConsumeRequest
	topicID model.Incarnation
	window  int
	// held has every lease that was written and is not known to have ended. The leaders are asked about them only
	// when it fills the window, so an ack costs nothing extra, and a stream with room only waits for messages.
	held  []router.Held
	batch int   // the most messages to take next: fewer after a batch did not fit in the cap or in memory
	bytes int64 // held of streams.memory
	needs int64 // memory to wait for before the next take; 0 = none
}

// Stream leases messages of the admitted topic and writes them to w, so that at most window of them are leased at
// any time (C-31 to C-36). req.Max and req.Wait are ignored. It returns only with the reason why the stream has ended;
// for ctx that is its cause. What was written stays leased, and what was not is released.
func (c *Consumer) Stream(ctx context.Context, req model.ConsumeRequest, window int, w StreamWriter) (err error) {
	view, err := c.s.topic(c.topic)
	if err != nil {
		return err
	}
	s := stream{Consumer: c, req: req, topicID: view.ID, window: window, batch: model.ScanMessagesMax}
	defer s.releaseMemory()
	got, err := s.take(ctx, 0) // whatever fails a plain consume fails here, before the response begins
	if err != nil {
		return cmp.Or(context.Cause(ctx), err)
	}
	c.s.streams.open.Inc()
	defer c.s.streams.open.Dec()
	idle := min(max(c.s.MaxWait(), streamIdleMin), streamIdleMax)
	for err == nil {
		if err = s.write(ctx, w, got); err == nil {
			got, err = s.next(ctx, c.s.opts.Clock.Now().Add(idle))
		}
	}
	if !errors.Is(err, ErrStalled) { // a failed write also ends the request's context
		err = cmp.Or(context.Cause(ctx), err)
	}
	c.s.streams.ended.WithLabelValues(endReason(err)).Inc()
	return err
}

// endReason is the metric label for a stream that ended with err.
func endReason(err error) string {
	switch status := request.Translate("consume", err).Status; {
	case errors.Is(err, ErrStalled):
		return "stalled"
	case errors.Is(err, model.ErrShuttingDown):
		return "shutdown"
	case status == request.ErrClientGone.Status:
		return "closed"
	case status == 401, status == 403:
		return "denied"
	case status == 404:
		return "topic_deleted"
	}
	return "error"
}

// write hands got to w, and then returns what it held of the cap and of memory.
func (s *stream) write(ctx context.Context, w StreamWriter, got []model.Delivery) error {
	n, err := w.WriteDeliveries(got)
	s.Release(ctx, got[n:])
	for i := range got[:n] {
		s.held = append(s.held, router.Held{Handle: got[i].Handle, Count: got[i].Count})
	}
	s.share.lower(1)
	s.releaseMemory()
	return err
}

// next waits for room in the window, for memory and for messages. It returns nothing if that takes until the given time.
func (s *stream) next(ctx context.Context, until time.Time) (got []model.Delivery, err error) {
	for len(got) == 0 && err == nil {
		var view *model.TopicView
		if view, err = s.check(ctx); err != nil {
			break
		}
		switch left := until.Sub(s.s.opts.Clock.Now()); {
		case left <= 0:
			return nil, nil
		case len(s.held) >= s.window:
			length := max(s.req.Terms.Length, time.Duration(view.VisibilityTimeoutMS)*time.Millisecond)
			s.held, err = s.s.opts.Router.AwaitLeases(ctx, s.topic, s.held, length, until)
		case s.needs > 0:
			if s.awaitMemory(ctx, left) {
				got, err = s.take(ctx, 0) // without a wait, during which the memory would lie unused
			}
		default:
			got, err = s.take(ctx, left)
		}
	}
	return got, err
}

// check returns the stream's topic, or why the stream must end.
func (s *stream) check(ctx context.Context) (*model.TopicView, error) {
	if err := cmp.Or(ctx.Err(), s.stillAllowed()); err != nil {
		return nil, err
	}
	return s.sameTopic()
}

// sameTopic fails if the topic was deleted, even if another has its name by now.
func (s *stream) sameTopic() (*model.TopicView, error) {
	view, err := s.s.topic(s.topic)
	if err == nil && view.ID != s.topicID {
		return nil, model.ErrTopicNotFound
	}
	return view, err
}

// take leases as many messages as the window, the caller's cap and the memory allow.
func (s *stream) take(ctx context.Context, wait time.Duration) ([]model.Delivery, error) {
	s.req.Max, s.req.Wait = min(s.window-len(s.held), s.batch), wait
	got, err := s.Poll(ctx, s.req)
	if len(got) == 0 {
		s.releaseMemory()
		return nil, err
	}
	if _, err := s.sameTopic(); err != nil {
		s.Release(ctx, got)
		return nil, err
	}
	n := len(got)
	for n > 0 && !s.reserve(got[:n]) {
		n /= 2
	}
	s.Release(ctx, got[n:])
	if s.batch = min(2*s.batch, model.ScanMessagesMax); n < len(got) || s.capped {
		s.batch = max(n, 1)
	}
	if s.share.lower(max(n, 1)); n == 0 {
		s.releaseMemory()
		s.needs = writeCost(got[:1])
	}
	return got[:n], nil
}

// writeCost estimates the memory that deliveries take until they are written.
func writeCost(ds []model.Delivery) (cost int64) {
	for i := range ds {
		cost += int64(bodyCopies*ds[i].Size() + messageOverhead)
	}
	return cost
}

// reserve takes the memory for ds if it is free now. Like a small produce, a small write needs none (LIM-16).
func (s *stream) reserve(ds []model.Delivery) bool {
	cost := writeCost(ds)
	if cost <= max(bodyFree, s.bytes) {
		return true
	}
	s.releaseMemory() // a pool grants more than its size only while it is empty
	if !s.s.streams.memory.TryAcquire(cost) {
		return false
	}
	s.holdMemory(cost)
	return true
}

// awaitMemory waits for the memory that the last take lacked, and reports whether it got it.
func (s *stream) awaitMemory(ctx context.Context, wait time.Duration) bool {
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	s.s.opts.Memory.CountWait()
	if s.s.streams.memory.Acquire(ctx, s.needs) != nil {
		return false
	}
	s.holdMemory(s.needs)
	s.needs = 0
	return true
}

func (s *stream) holdMemory(cost int64) {
	s.bytes = cost
	s.s.opts.Memory.Force(cost)
}

func (s *stream) releaseMemory() {
	s.s.streams.memory.Release(s.bytes)
	s.s.opts.Memory.Release(s.bytes)
	s.bytes = 0
}
