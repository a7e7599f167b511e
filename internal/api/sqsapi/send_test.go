package sqsapi

import (
	"context"
	"fmt"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/config"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/queue/ingress"
	"github.com/narad-mq/narad/internal/service/queue"
)

// failingIngress has every topic, gives each message an id, and ends every commit with err.
type failingIngress struct {
	queue.Ingress
	err error
}

func (failingIngress) Topic(name string) (*model.TopicView, bool) {
	return &model.TopicView{Topic: model.Topic{Name: name}}, true
}

func (f failingIngress) Commit(_ context.Context, _ string, m ingress.Message) (ingress.Position, error) {
	m.ID[0] = 0xab
	return ingress.Position{}, f.err
}

func (f failingIngress) CommitMany(_ context.Context, _ string, ms []ingress.Message) ([]ingress.Position, error) {
	ms[0].ID[0] = 0xab
	return nil, f.err
}

// An error that is not the sender's fails a batch as a whole, because SDKs retry only those.
func TestSQS107WhatASendMakesOfAFailedCommit(t *testing.T) {
	for err, want := range map[error]string{
		fmt.Errorf("%w: %w", model.ErrCommitUnknown, ingress.ErrAccepted): "200",
		model.ErrCommitUnknown:                          "500 InternalFailure;Receiver",
		model.ErrKeyUnsettled:                           "503 ServiceUnavailable;Receiver",
		model.ErrHeldBack:                               "400 AWS.SimpleQueueService.UnsupportedOperation;Sender",
		&ingress.MessageError{Err: model.ErrSchemaBusy}: "503 ServiceUnavailable;Receiver",
	} {
		p, node := startingPipeline(), failingIngress{err: err}
		service := queue.New(queue.Options{Config: config.Default().HTTP, Memory: p.pool, Directory: node, Ingress: node, Clock: clock.Real()})
		p.Begin(Backends{Queue: service, Directory: node})
		for action, members := range map[string]string{"SendMessage": `"MessageBody":"x"`, "SendMessageBatch": `"Entries":[{"Id":"a","MessageBody":"x"}]`} {
			r := httptest.NewRequest("POST", "/", strings.NewReader(`{"QueueUrl":"q",`+members+`}`))
			r.Header.Set(targetHeader, targetPrefix+action)
			if body := p.expect(t, r, want).Body.String(); want == "200" && !strings.Contains(body, `"MessageId":"ab000000-`) {
				t.Errorf("%s: %s", action, body)
			}
		}
	}
}
