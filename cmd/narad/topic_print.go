package main

import (
	"cmp"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/narad-mq/narad/client"
	"github.com/narad-mq/narad/internal/base/schema"
)

func printTopics(w io.Writer, topics []client.Topic) {
	fmt.Fprintln(w, "NAME\tPARTITIONS\tRETENTION\tROLE\tREADY\tLEASED\tDELAYED\tOLDEST READY")
	for _, t := range topics {
		if t.Remote != nil {
			fmt.Fprintf(w, "%s\t-\t-\tchild on remote %s\t-\t-\t-\t-\n", t.Name, t.Remote.Name)
			continue
		}
		depth := depthColumns(t.Messages)
		if d := t.Messages; d != nil && t.Partial {
			depth = atLeast(d.Ready) + "\t" + atLeast(d.Leased) + "\t" + atLeast(d.Delayed) + "\t? (some partitions did not respond: see 'narad topic describe " + t.Name + "')"
		}
		if t.Paused {
			depth += " (paused)"
		}
		fmt.Fprintf(w, "%s\t%d\t%s\t%s\t%s\n", t.Name, t.Partitions, durationText(t.Retention), roleText(t.Role), depth+blockedText(t.Messages))
	}
}

// atLeast formats a count that omits some partitions.
func atLeast(n int64) string {
	if n == 0 {
		return "?"
	}
	return fmt.Sprintf("%d+", n)
}

// depthColumns are READY, LEASED, DELAYED and OLDEST READY.
func depthColumns(d *client.Depth) string {
	if d == nil {
		return "?\t?\t?\t?"
	}
	return fmt.Sprintf("%d\t%d\t%d\t%s", d.Ready, d.Leased, d.Delayed, ageText(d.OldestReadyAge))
}

// blockedText names the cap that holds back ready messages, if one does.
func blockedText(d *client.Depth) string {
	if d == nil || d.BlockedBy == "" {
		return ""
	}
	return " (blocked by " + d.BlockedBy + ")"
}

func partialText(t client.Topic) string {
	if t.Partial {
		return " (without partitions that did not respond)"
	}
	return ""
}

// ageText is durationText, truncated to seconds if d is at least one second.
func ageText(d time.Duration) string { return durationText(cmp.Or(d.Truncate(time.Second), d)) }

func roleText(role string) string {
	if role == "" || role == "standalone" {
		return "-"
	}
	return role
}

func printTopic(w io.Writer, t client.Topic) {
	if t.Remote != nil {
		printStub(w, t)
		return
	}
	fmt.Fprintf(w, "Topic:\t%s\n", t.Name)
	fmt.Fprintf(w, "Partitions:\t%d\n", t.Partitions)
	fmt.Fprintf(w, "Replicas:\t%d, at least %d in sync\n", max(t.Replicas, 1), max(t.MinInSync, 1))
	fmt.Fprintf(w, "Retention:\t%s\n", durationText(t.Retention))
	printSettings(w, t)
	fmt.Fprintf(w, "Per partition:\tat most %d in flight, %d acked ahead\n", t.MaxInFlight, t.MaxAckedAhead)
	if t.Owner != "" {
		fmt.Fprintf(w, "Owner:\t%s\n", t.Owner)
	}
	if t.Parent != "" {
		fmt.Fprintf(w, "Parent:\t%s\nDelay:\t%s\n", t.Parent, durationText(t.FanoutDelay))
	}
	if len(t.Children) > 0 {
		fmt.Fprintf(w, "Children:\t%s\n", strings.Join(t.Children, ", "))
	}
}

func printTopicDetails(w io.Writer, t client.TopicDetails) {
	printTopic(w, t.Topic)
	if t.Remote != nil {
		return
	}
	printSchemaVersion(w, t.SchemaVersion, t.Schema)
	if d := t.Messages; d != nil {
		fmt.Fprintf(w, "Messages:\t%d ready, %d leased, %d delayed%s\n", d.Ready, d.Leased, d.Delayed, partialText(t.Topic))
		if d.BlockedBy != "" {
			fmt.Fprintf(w, "Blocked:\tready messages wait because of %s; settle messages, or raise it with 'narad topic alter'\n", d.BlockedBy)
		}
		if d.Pending > 0 {
			fmt.Fprintf(w, "Pending:\t%d accepted, not yet visible to consumers\n", d.Pending)
		}
		fmt.Fprintf(w, "Oldest unsettled:\t%s\n", ageText(d.OldestUnsettledAge))
	}
	fmt.Fprintln(w, "\nPARTITION\tLEADER\tREPLICAS\tIN SYNC\tREADY\tLEASED\tDELAYED\tOLDEST READY\tFIRST\tEND\tSIZE\tSTATUS")
	for _, p := range t.PartitionStats {
		leader := cmp.Or(p.OwnerNode, "-")
		fmt.Fprintf(w, "%d\t%s\t%s\t%s\t", p.Index, leader, cmp.Or(strings.Join(p.Replicas, ","), leader), cmp.Or(strings.Join(p.InSync, ","), leader))
		fmt.Fprintf(w, "%s\t", depthColumns(p.Messages))
		if p.Answered() {
			fmt.Fprintf(w, "%d\t%d\t%s\t%s\n", p.OldestOffset, p.HighWatermark, sizeText(p.SizeBytes), p.Status+blockedText(p.Messages))
		} else {
			fmt.Fprintf(w, "?\t?\t?\t%s (%s)\n", p.Status, p.OwnerLiveness)
		}
	}
}

func printSchemaVersion(w io.Writer, version int, document []byte) {
	if string(document) == schema.Removed {
		fmt.Fprintf(w, "Schema:\tnone (removed by version %d)\n", version)
	} else if version > 0 {
		fmt.Fprintf(w, "Schema:\tversion %d\n", version)
	}
}

func printSchemas(w io.Writer, h client.SchemaHistory) {
	fmt.Fprintln(w, "VERSION\tSCHEMA")
	for _, v := range h.Versions {
		fmt.Fprintf(w, "%d\t%s\n", v.Version, v.Schema)
	}
}
