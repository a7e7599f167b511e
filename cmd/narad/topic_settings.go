package main

import (
	"cmp"
	"fmt"
	"io"
	"reflect"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/narad-mq/narad/client"
)

// topicSettings lists the flags of "topic create" and "topic alter" that fill a field of
// client.CreateTopic or client.AlterTopic. A command has the flags whose fields its type has.
var topicSettings = []struct {
	flag, field       string
	usage, alterUsage string // alterUsage "" = usage
	label             string // of the line that shows a value other than zero; "" = printTopic shows it
}{
	{flag: "partitions", field: "Partitions", usage: "number of partitions (0 = server default)", alterUsage: "new number of partitions; can only grow"},
	{flag: "visibility", field: "VisibilityTimeout", label: "Visibility timeout", usage: "visibility timeout: how long a received message stays leased (0 = server default)", alterUsage: "visibility timeout of leases taken or extended from now on"},
	{flag: "max-age", field: "MaxAge", label: "Max age", usage: "drop a message instead of delivering it this long after its produce; at least 1m (0 = no limit)"},
	{flag: "backoff", field: "RetryBackoff", label: "Retry backoff", usage: "delays before the redelivery after a message's 1st, 2nd, ... nack, such as 1s,10s,5m; the last one repeats (none = no delay)"},
	{flag: "max-in-flight", field: "MaxInFlight", usage: "maximum leased messages per partition (0 = server default)"},
	{flag: "max-acked-ahead", field: "MaxAckedAhead", usage: "maximum gaps between the acked messages of a partition (0 = server default)"},
	{flag: "replicas", field: "Replicas", usage: "replicas of each partition, each on a different node (0 = server default)"},
	{flag: "min-in-sync", field: "MinInSync", usage: "replicas that must store a message before it is visible (0 = a majority)"},
	{flag: "dedup-window", field: "DedupWindow", label: "Dedup window", usage: "how long idempotency keys are remembered, 1s to 24h (0 = 10m)", alterUsage: "how long idempotency keys are remembered, 1s to 24h"},
	{flag: "paused", field: "Paused", label: "Paused", usage: "deliver no messages until 'narad topic resume'"},
	{flag: "max-deliveries", field: "MaxDeliveries", label: "Max deliveries", usage: "move a message to the dead-letter topic after this many deliveries without an ack (0 = no limit)"},
	{flag: "dead-letter-topic", field: "DeadLetterTopic", label: "Dead-letter topic", usage: "existing topic for dead letters (with --max-deliveries, the default is to create <topic>.dead)"},
	{flag: "ordering", field: "Ordering", label: "Ordering", usage: "'key' delivers the messages of each key in order (FIFO); cannot be changed later"},
	{flag: "default-delay", field: "DefaultDelay", label: "Default delay", usage: "deliver each message this long after it arrives, unless it has a delay of its own (0 = none)"},
	{flag: "parent", field: "Parent", usage: "create it as a child of this topic; it receives a copy of each message produced there from now on"},
	{flag: "delay", field: "FanoutDelay", usage: "with --parent: copy each message this long after the parent committed it"},
}

// bindSettings adds the flags that fill a *client.CreateTopic or a *client.AlterTopic. A pointer field
// stays nil unless its flag is given.
func bindSettings(c *cobra.Command, request any) {
	_, alter := request.(*client.AlterTopic)
	pointers := map[string]reflect.Value{}
	for _, s := range topicSettings {
		field := reflect.ValueOf(request).Elem().FieldByName(s.field)
		if !field.IsValid() {
			continue
		}
		if field.Kind() == reflect.Pointer {
			field.Set(reflect.New(field.Type().Elem()))
			pointers[s.flag], field = field, field.Elem()
		}
		if alter {
			s.usage = cmp.Or(s.alterUsage, s.usage)
		}
		switch to := field.Addr().Interface().(type) {
		case *int:
			c.Flags().IntVar(to, s.flag, 0, s.usage)
		case *bool:
			c.Flags().BoolVar(to, s.flag, false, s.usage)
		case *string:
			c.Flags().StringVar(to, s.flag, "", s.usage)
		case *map[string]string:
			c.Flags().StringToStringVar(to, s.flag, nil, s.usage)
		case *[]time.Duration:
			c.Flags().Var((*durationList)(to), s.flag, s.usage)
		default:
			durationVar(c, to.(*time.Duration), s.flag, 0, s.usage)
		}
	}
	c.PreRun = func(c *cobra.Command, _ []string) {
		for flag, field := range pointers {
			if !c.Flags().Changed(flag) {
				field.SetZero()
			}
		}
	}
}

// printSettings prints the settings that have a label.
func printSettings(w io.Writer, t client.Topic) {
	for _, s := range topicSettings {
		field := reflect.ValueOf(t).FieldByName(s.field)
		if s.label == "" || field.IsZero() {
			continue
		}
		value := field.Interface()
		switch v := value.(type) {
		case time.Duration:
			value = durationText(v)
		case []time.Duration:
			value = (*durationList)(&v)
		}
		fmt.Fprintf(w, "%s:\t%v\n", s.label, value)
	}
}

// durationList is a flag that takes durations with commas between them, or "none".
type durationList []time.Duration

func (l *durationList) Type() string { return "durations" }

func (l *durationList) String() string {
	texts := make([]string, len(*l))
	for i, d := range *l {
		if texts[i] = "0s"; d != 0 {
			texts[i] = durationText(d)
		}
	}
	return strings.Join(texts, ",")
}

func (l *durationList) Set(text string) error {
	if text == "none" || text == "" {
		*l = nil
		return nil
	}
	for part := range strings.SplitSeq(text, ",") {
		var d time.Duration
		if err := (durationFlag{&d}).Set(strings.TrimSpace(part)); err != nil {
			return err
		}
		*l = append(*l, d)
	}
	return nil
}
