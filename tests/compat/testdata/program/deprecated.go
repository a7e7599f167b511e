// This program is written against the first release, and uses every name that is deprecated since.
// Usage: program URL
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"log"
	"os"
	"time"

	"github.com/narad-mq/narad/client"
)

func must[T any](v T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return v
}

func show(t client.Topic) {
	var back client.Topic
	literal := client.Topic{RetentionMS: t.RetentionMS, VisibilityTimeoutMS: t.VisibilityTimeoutMS, FanoutDelayMS: t.FanoutDelayMS}
	must(0, json.Unmarshal(must(json.Marshal(literal)), &back))
	fmt.Println(t.Name, t.RetentionMS, t.VisibilityTimeoutMS, t.FanoutDelayMS, "through JSON", back.RetentionMS, back.VisibilityTimeoutMS, back.FanoutDelayMS)
}

func main() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	c := must(client.New(os.Args[1]))
	day, forever, negative := int64(86_400_000), int64(0), int64(-1)
	show(must(c.CreateTopic(ctx, client.CreateTopic{Name: "orders", RetentionMS: &day, VisibilityTimeoutMS: 45_000})))
	show(must(c.CreateTopic(ctx, client.CreateTopic{Name: "later", RetentionMS: &forever, Parent: "orders", FanoutDelayMS: 60_000})))
	show(must(c.AlterTopic(ctx, "orders", client.AlterTopic{RetentionMS: &forever})))
	show(must(c.AlterTopic(ctx, "orders", client.AlterTopic{RetentionMS: &day})))
	_, err := c.AlterTopic(ctx, "orders", client.AlterTopic{RetentionMS: &negative})
	fmt.Println("negative retention rejected:", err != nil)
	details := must(c.DescribeTopic(ctx, "later"))
	fmt.Println(details.RetentionMS, details.VisibilityTimeoutMS, details.FanoutDelayMS, details.Partial)
	for t, err := range c.Topics(ctx) {
		show(must(t, err))
	}
	fmt.Println("delay", must(c.Children(ctx, "orders")).Children[0].DelayMS)

	for _, payload := range []string{`{"a": 1}`, "text", "\xff\x00"} {
		must(0, c.Produce(ctx, "orders", client.Message{Payload: []byte(payload)}))
		var ds []client.Delivery
		for len(ds) == 0 {
			ds = must(c.Receive(ctx, "orders", client.ReceiveOptions{Wait: 5 * time.Second}))
		}
		fmt.Printf("payload %q raw %s binary %t\n", ds[0].Payload, ds[0].Raw, ds[0].Binary)
		must(0, c.Ack(ctx, "orders", ds[0].Handle))
	}

	var moves []client.Worker = must(c.Members(ctx, true))[0].NodeStatus.Moves
	fmt.Println("moves", string(must(json.Marshal(moves))))
}
