package client

import (
	"context"
	"net/http"
	"net/url"
)

// RedriveOptions are the parameters of a redrive. A zero field is not used.
type RedriveOptions struct {
	To           string `json:"to,omitempty"`             // "" = each dead letter goes back to the topic where it died
	MaxPerSecond int    `json:"max_per_second,omitempty"` // over all partitions
	Limit        int64  `json:"limit,omitempty"`          // move at most this many messages
}

// RedriveTask is a background task that moves the messages of a topic to other topics.
type RedriveTask struct {
	ID        string `json:"id"`
	State     string `json:"state"`         // running, cancelling, completed, cancelled or failed
	StartedAt int64  `json:"started_at_ms"` // Unix milliseconds
	RedriveOptions
	Total       int64  `json:"total"` // messages to move, counted at the start
	Moved       int64  `json:"moved"`
	Left        int64  `json:"left"`
	Failed      int64  `json:"failed"`                 // messages that could not be moved, and stay in the topic
	LastFailure string `json:"last_failure,omitempty"` // why the latest of them failed
	Error       string `json:"error,omitempty"`        // why the whole task failed
}

// Active reports whether the task has not ended.
func (t RedriveTask) Active() bool { return t.State == "running" || t.State == "cancelling" }

// Redrive starts a task that moves the messages that a topic has now back to the topics where they
// died, or to o.To. It needs the consume grant on the topic and the produce grant on each destination.
// It returns ErrConflict while another task of the topic is active. After an Uncertain error, check
// Redrives.
func (c *Client) Redrive(ctx context.Context, topic string, o RedriveOptions) (RedriveTask, error) {
	return fetch[RedriveTask](ctx, c, &request{op: opChange, method: http.MethodPost, path: topicPath(topic, "/redrive"), want: http.StatusAccepted}, o)
}

// Redrives returns a topic's last 10 redrive tasks, newest first. It returns ErrNotFound if there is none.
func (c *Client) Redrives(ctx context.Context, topic string) ([]RedriveTask, error) {
	h, err := fetch[struct {
		RedriveTask
		Earlier []RedriveTask
	}](ctx, c, getRequest(topicPath(topic, "/redrive"), nil), nil)
	if err != nil {
		return nil, err
	}
	return append([]RedriveTask{h.RedriveTask}, h.Earlier...), nil
}

// CancelRedrive stops the topic's active task, which must have the given id unless that is "". Moved
// messages stay moved. It returns ErrNotFound if no such task is active.
func (c *Client) CancelRedrive(ctx context.Context, topic, id string) error {
	path := topicPath(topic, "/redrive")
	if id != "" {
		path += "?id=" + url.QueryEscape(id)
	}
	return c.doJSON(ctx, &request{op: opChange, method: http.MethodDelete, path: path, want: http.StatusNoContent}, nil, nil)
}
