package client

import "context"

// PauseTopic stops deliveries from a topic until ResumeTopic. Consumers wait as if it were empty.
// Produces, acks of messages that are already leased, and fan-out continue, and so does retention.
func (c *Client) PauseTopic(ctx context.Context, topic string) (Topic, error) {
	return c.AlterTopic(ctx, topic, AlterTopic{Paused: new(true)})
}

// ResumeTopic ends a pause. Waiting consumers get messages at once.
func (c *Client) ResumeTopic(ctx context.Context, topic string) (Topic, error) {
	return c.AlterTopic(ctx, topic, AlterTopic{Paused: new(false)})
}
