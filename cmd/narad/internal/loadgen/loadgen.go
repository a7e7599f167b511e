// Package loadgen is the load generator of narad bench: it drives a running node through the Go
// client, as any program would, and measures throughput and latency by the wall clock.
package loadgen

import (
	"context"
	"errors"
	"io"
	"math"
	"time"

	"github.com/narad-mq/narad/client"
)

// Workload is what the connections of a run do.
type Workload string

// The workloads. The comments say what each one's latency covers.
const (
	Produce  Workload = "produce" // one request
	Consume  Workload = "consume" // one consume and its ack
	EndToEnd Workload = "e2e"     // one message, from before its produce until its consume response
)

// Options describe a run.
type Options struct {
	Workload    Workload
	Topic       string        // an existing topic; "" = a temporary one
	Partitions  int           // of a new topic; 0 = the server's default
	Message     []byte        // the payload; for EndToEnd it must come from NewMessage
	Connections int           // requests in flight: at least 1, for EndToEnd 2
	Batch       int           // messages per request, at least 1
	Duration    time.Duration // at most
	Rate        float64       // messages per second over all connections; 0 = as fast as possible
	Batching    bool          // Produce goes through the client's Producer
	Fill        int           // messages that Consume stores before it measures
	Handlers    bool          // Consume goes through the client's Consume
	Terminal    io.Writer     // receives a progress line that is redrawn in place; nil = none
}

// OptionsError reports that the client rejects the Options.
type OptionsError struct{ error }

// Run runs one benchmark. The two clients may be the same. Requests that fail during the measurement are
// counted in the result and do not fail the run.
func Run(ctx context.Context, producer, consumer *client.Client, o Options) (Result, error) {
	b := &run{Options: o, producer: producer, consumer: consumer, senders: o.Connections}
	cleanup, err := b.prepare(ctx)
	if err != nil {
		return Result{}, err
	}
	switch o.Workload {
	case Produce:
		err = b.produce(ctx)
	case Consume:
		err = b.consume(ctx)
	case EndToEnd:
		err = b.e2e(ctx)
	}
	if err := errors.Join(err, cleanup()); err != nil {
		return Result{}, err
	}
	return b.result(), nil
}

// Result is the report of a run; durations in milliseconds.
type Result struct {
	Benchmark   Workload `json:"benchmark"`
	Connections int      `json:"connections"`
	Batch       int      `json:"batch"`
	SizeBytes   int      `json:"size_bytes"`
	Seconds     float64  `json:"seconds"`
	Messages    int64    `json:"messages"`
	Produced    int64    `json:"produced,omitempty"` // e2e only
	PerSecond   float64  `json:"messages_per_second"`
	MiBPerSec   float64  `json:"mib_per_second"`
	P50         float64  `json:"p50_ms"`
	P90         float64  `json:"p90_ms"`
	P99         float64  `json:"p99_ms"`
	Max         float64  `json:"max_ms"`
	Errors      int64    `json:"errors"`
	LastError   string   `json:"last_error,omitempty"`
}

func (b *run) result() Result {
	ms := func(d time.Duration) float64 { return math.Round(float64(d)/1e3) / 1e3 }
	sec := b.took.Seconds()
	n := b.messages.Load()
	r := Result{
		Benchmark: b.Workload, Connections: b.Connections, Batch: b.Batch, SizeBytes: len(b.Message),
		Seconds: math.Round(sec*1e3) / 1e3, Messages: n, Produced: b.produced.Load(),
		PerSecond: math.Round(float64(n) / sec), MiBPerSec: math.Round(float64(n)*float64(len(b.Message))/sec/(1<<20)*10) / 10,
		P50: ms(b.latency.quantile(0.5)), P90: ms(b.latency.quantile(0.9)), P99: ms(b.latency.quantile(0.99)),
		Max: ms(b.latency.longest), Errors: b.failed.Load(),
	}
	if err := b.lastErr.Load(); err != nil {
		r.LastError = (*err).Error()
	}
	return r
}
