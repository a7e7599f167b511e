package main

import (
	"context"
	"errors"
	"fmt"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"github.com/narad-mq/narad/client"
	"github.com/narad-mq/narad/cmd/narad/internal/loadgen"
	"github.com/narad-mq/narad/internal/base/userfile"
)

// benchFlags are the flags of narad bench, shared by its subcommands.
type benchFlags struct {
	loadgen.Options
	size      int
	file      string // holds the message to send
	consumeAt string // URL of the node to consume from; "" = the node that is produced to
}

func benchCommand(r *app) *cobra.Command {
	var f benchFlags
	c := group("bench", "Measure throughput and latency",
		benchSubcommand(r, &f, loadgen.Produce, "Produce as fast as possible, or at a fixed rate",
			"Each connection sends one message (or batch) at a time. Latency is measured per request."),
		benchSubcommand(r, &f, loadgen.Consume, "Consume and ack a backlog",
			"Fills the topic first (--fill). Each connection then consumes and acks batches until the topic is\nempty or --duration is over. Latency covers one consume and its ack."),
		benchSubcommand(r, &f, loadgen.EndToEnd, "Produce, consume and ack at the same time",
			"Half of the connections produce, and half consume and ack. Latency is measured per message, from\njust before its produce request until the consume response that delivers it."),
	)
	c.Long = "Measure the throughput and latency of a running node. The benchmark creates a temporary topic and\ndeletes it afterwards, unless --topic names an existing one."
	return c
}

func benchSubcommand(r *app, f *benchFlags, use loadgen.Workload, short, long string) *cobra.Command {
	c := &cobra.Command{
		Use: string(use), Short: short, Long: short + ".\n\n" + long, Args: cobra.NoArgs,
		Example: fmt.Sprintf("  narad bench %s --connections 64 --size 1024 --duration 10s --json", use),
		RunE: func(cmd *cobra.Command, _ []string) error {
			f.Workload = use
			if err := f.validate(); err != nil {
				return usageError{err}
			}
			if err := f.load(); err != nil {
				return err
			}
			return f.run(cmd.Context(), r)
		},
	}
	fl := c.Flags()
	fl.StringVar(&f.Topic, "topic", "", "use this existing topic (default: a temporary topic)")
	fl.IntVar(&f.size, "size", 1024, "payload size in bytes")
	fl.IntVarP(&f.Connections, "connections", "c", 64, "requests in flight, each on its own connection")
	fl.IntVarP(&f.Batch, "batch", "b", 1, "messages per request")
	f.Duration = 10 * time.Second
	fl.VarP(durationFlag{&f.Duration}, "duration", "d", "how long to run")
	fl.Float64Var(&f.Rate, "rate", 0, "messages per second over all connections (0 = as fast as possible)")
	fl.IntVar(&f.Partitions, "partitions", 0, "partitions of the new topic (0 = server default)")
	switch use {
	case loadgen.Produce:
		fl.StringVar(&f.file, "file", "", "send this file's content as every message, instead of --size random bytes")
		fl.BoolVar(&f.Batching, "batching", false, "use the Go client's batching Producer, with --batch as its batch size and --connections as its requests in flight")
	case loadgen.EndToEnd:
		fl.StringVar(&f.consumeAt, "consume-at", "", "consume and ack at this node instead of --server, to include the hop between two nodes")
	case loadgen.Consume:
		fl.IntVar(&f.Fill, "fill", 200_000, "messages to produce before measuring")
		fl.BoolVar(&f.Handlers, "handlers", false, "use the Go client's Consume, with --connections handlers and --batch messages leased per handler")
	}
	return c
}

// Bounds of the bench flags.
const (
	benchSizeMax        = 1 << 20
	benchConnectionsMax = 4096
	benchBatchMax       = 1000
)

func (f *benchFlags) validate() error {
	switch {
	case f.size < loadgen.SizeMin || f.size > benchSizeMax:
		return fmt.Errorf("--size %d: want %d to %d", f.size, loadgen.SizeMin, benchSizeMax)
	case f.Connections < 1 || f.Connections > benchConnectionsMax:
		return fmt.Errorf("--connections %d: want 1 to %d", f.Connections, benchConnectionsMax)
	case f.Batch < 1 || f.Batch > benchBatchMax:
		return fmt.Errorf("--batch %d: want 1 to %d", f.Batch, benchBatchMax)
	case f.Duration <= 0:
		return fmt.Errorf("--duration %v: want more than 0", f.Duration)
	case f.Workload == loadgen.EndToEnd && f.Connections < 2:
		return fmt.Errorf("--connections %d: e2e needs at least 2", f.Connections)
	case f.Fill < 0:
		return fmt.Errorf("--fill %d: want 0 or more", f.Fill)
	case f.Rate < 0:
		return fmt.Errorf("--rate %v: want 0 or more", f.Rate)
	case f.Batch*f.size > 12<<20:
		return fmt.Errorf("--batch %d of --size %d is %d bytes: a batch body is at most 16 MiB", f.Batch, f.size, f.Batch*f.size)
	}
	return nil
}

// load reads the message from --file, or generates one.
func (f *benchFlags) load() error {
	if f.file == "" {
		f.Message = loadgen.NewMessage(f.size)
		return nil
	}
	b, err := userfile.ReadBytes(f.file, benchSizeMax)
	if err != nil {
		return fmt.Errorf("--file: %w", err)
	}
	if len(b) == 0 {
		return fmt.Errorf("--file %s: %d bytes, want 1 to %d", f.file, len(b), benchSizeMax)
	}
	f.Message = b
	return nil
}

func (f *benchFlags) run(ctx context.Context, r *app) error {
	opts := []client.Option{client.WithIdleConnections(f.Connections + 8), client.WithTimeout(30 * time.Second), client.WithRetries(1)}
	producer, err := r.open(opts...)
	if err != nil {
		return err
	}
	defer producer.Close()
	consumer := producer
	if f.consumeAt != "" {
		if consumer, err = r.openAt(f.consumeAt, opts...); err != nil {
			return err
		}
		defer consumer.Close()
	}
	if interactive(r.err) {
		f.Terminal = r.err
	}
	result, err := loadgen.Run(ctx, producer, consumer, f.Options)
	if errors.As(err, &loadgen.OptionsError{}) {
		return usageError{err}
	}
	if err != nil {
		return err
	}
	return reportBench(r.stdio, result, r.json)
}

// reportBench prints the result; a run in which nothing succeeded is an error.
func reportBench(io stdio, r loadgen.Result, asJSON bool) error {
	if asJSON {
		if err := printJSON(io.out, r); err != nil {
			return err
		}
	} else {
		tw := tabwriter.NewWriter(io.out, 0, 0, 2, ' ', tabwriter.AlignRight)
		fmt.Fprintln(tw, "BENCH\tCONNS\tBATCH\tSIZE\tSECONDS\tMESSAGES\tMSG/S\tMIB/S\tP50 MS\tP90 MS\tP99 MS\tMAX MS\tERRORS\t")
		fmt.Fprintf(tw, "%s\t%d\t%d\t%d\t%.1f\t%d\t%.0f\t%.1f\t%.2f\t%.2f\t%.2f\t%.2f\t%d\t\n", r.Benchmark, r.Connections,
			r.Batch, r.SizeBytes, r.Seconds, r.Messages, r.PerSecond, r.MiBPerSec, r.P50, r.P90, r.P99, r.Max, r.Errors)
		if err := tw.Flush(); err != nil {
			return err
		}
		if r.LastError != "" {
			fmt.Fprintf(io.err, "last error: %s\n", r.LastError)
		}
	}
	if r.Messages == 0 {
		return fmt.Errorf("bench %s: no message succeeded (%d errors)", r.Benchmark, r.Errors)
	}
	return nil
}
