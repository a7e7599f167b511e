package main

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/narad-mq/narad/client"
)

func serverReport(r *app) *cobra.Command {
	return &cobra.Command{
		Use: "report", Short: "Show each topic's stored messages, size and partition leaders", Args: cobra.NoArgs,
		RunE: r.ask("report", func(ctx context.Context, cl *client.Client, _ []string) (any, error) {
			sums := []topicSummary{}
			for t, err := range cl.Topics(ctx) {
				if err != nil {
					return nil, err
				}
				d, err := cl.DescribeTopic(ctx, t.Name)
				if err != nil {
					return nil, fmt.Errorf("topic %q: %w", t.Name, err)
				}
				sums = append(sums, summarize(d))
			}
			return nil, showAs(r, sums, printReport)
		}),
	}
}

// topicSummary is a row of the report. Partitions that did not respond count only in Missing.
type topicSummary struct {
	Topic      string   `json:"topic"`
	Role       string   `json:"role,omitempty"`
	Partitions int      `json:"partitions"`
	Missing    int      `json:"partitions_unavailable"`
	Messages   int64    `json:"messages"`
	Bytes      int64    `json:"size_bytes"`
	Owners     []string `json:"owners,omitempty"` // in order of first appearance
}

func printReport(w io.Writer, sums []topicSummary) {
	fmt.Fprintln(w, "TOPIC\tPARTS\tSTORED\tSIZE\tOWNERS\tROLE")
	var total topicSummary
	partial := 0
	for _, s := range sums {
		fmt.Fprintf(w, "%s\t%d\t%d\t%s\t%s\t%s%s\n", s.Topic, s.Partitions, s.Messages, sizeText(s.Bytes),
			strings.Join(s.Owners, ","), roleText(s.Role), s.missingText())
		total.Partitions += s.Partitions
		total.Messages += s.Messages
		total.Bytes += s.Bytes
		if s.Missing > 0 {
			partial++
		}
	}
	fmt.Fprintf(w, "total\t%d\t%d\t%s\t\t\n", total.Partitions, total.Messages, sizeText(total.Bytes))
	if partial > 0 {
		fmt.Fprintf(w, "%d of %d topics have unavailable partitions\n", partial, len(sums))
	}
}

func summarize(d client.TopicDetails) topicSummary {
	s := topicSummary{Topic: d.Name, Role: d.Role, Partitions: d.Partitions}
	for _, p := range d.PartitionStats {
		if !p.Answered() {
			s.Missing++
			continue
		}
		s.Messages += p.HighWatermark - p.OldestOffset
		s.Bytes += p.SizeBytes
		if !slices.Contains(s.Owners, p.OwnerNode) {
			s.Owners = append(s.Owners, p.OwnerNode)
		}
	}
	return s
}

func (s topicSummary) missingText() string {
	if s.Missing == 0 {
		return ""
	}
	return fmt.Sprintf(" [%d of %d partitions unavailable]", s.Missing, s.Partitions)
}

// sizeText is a size in binary units with one decimal.
func sizeText(n int64) string {
	if n < 1024 {
		return fmt.Sprintf("%dB", n)
	}
	v, unit := float64(n), ""
	for _, unit = range []string{"KiB", "MiB", "GiB", "TiB"} {
		if v /= 1024; v < 1024 {
			break
		}
	}
	return fmt.Sprintf("%.1f%s", v, unit)
}
