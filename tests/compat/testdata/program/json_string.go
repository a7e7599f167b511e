// This program receives a batch in which one payload is a JSON string. It builds against the client
// of every release. Usage: program URL CLIENT_NAME TOPIC
package main

import (
	"context"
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

func main() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	c, topic := must(client.New(os.Args[1], client.WithName(os.Args[2]))), os.Args[3]
	must(c.CreateTopic(ctx, client.CreateTopic{Name: topic}))
	for _, payload := range []string{`1`, `"hi"`, `3`} {
		must(0, c.Produce(ctx, topic, client.Message{Payload: []byte(payload), Pin: client.Partition(0)}))
	}
	for must(c.DescribeTopic(ctx, topic)).PartitionStats[0].HighWatermark < 3 {
		<-time.After(10 * time.Millisecond)
	}
	ds, err := c.Receive(ctx, topic, client.ReceiveOptions{Max: 3, Wait: 5 * time.Second, Pin: client.Partition(0)})
	var payloads []string
	for _, d := range ds {
		payloads = append(payloads, string(d.Payload))
	}
	fmt.Println("received", payloads, "failed", err != nil)
	d, _, err := c.Read(ctx, topic, 0, 1)
	fmt.Println("read", string(d.Payload), "failed", err != nil)
}
