package main

import (
	"context"
	"time"
)

// The credentials of every system when authentication is on.
const (
	username = "bench"
	password = "bench-password"
)

// consumeWait is how long a server holds a consume when it has no message.
const consumeWait = 5 * time.Second

// A system is a running Narad, Redis or JetStream.
type system interface {
	// create returns a new, empty queue that is ready for use. Its connections close when ctx ends.
	create(ctx context.Context, name string) (queue, error)
	// release frees what a finished queue would cost later runs.
	release(ctx context.Context, name string) error
	version() string
}

// A queue is a topic, or a stream with one group of consumers. The index i of a client spreads the
// connections over the nodes.
type queue interface {
	producer(i int) (producer, error)
	consumer(i int, l load) (consumer, error)
	// consumable returns how many messages the queue has ever made available to consumers.
	consumable() (int64, error)
	// unacked returns 0 if every delivered message is acked, and otherwise a positive number.
	unacked() (int64, error)
}

// A producer sends the payloads and returns when the server has confirmed them all.
type producer func(payloads [][]byte) error

// A consumer waits for one batch, which may be empty, passes each payload to deliver, and acks the batch.
type consumer func(deliver func(payload []byte) error) error
