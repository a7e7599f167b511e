package node

import (
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/narad-mq/narad/internal/api/httpapi"
	"github.com/narad-mq/narad/internal/api/sqsapi"
	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/config"
)

func TestHotRequests(t *testing.T) {
	port := apiPort{
		API: httpapi.New(httpapi.Options{Clock: clock.Real()}),
		sqs: sqsapi.New(sqsapi.Options{Config: config.SQS{Enabled: true}, Clock: clock.Real()}),
	}
	for line, want := range map[string]bool{
		"POST /v1/topics/a/produce?key=b":          true,
		"POST /v1/topics/a/produce/batch":          true,
		"GET /v1/topics/a/consume?wait=1s":         true,
		"POST /v1/topics/a/ack":                    true,
		"POST /v1/topics/a/nack":                   true,
		"POST /v1/topics/a/extend":                 true,
		"POST /":                                   true,
		"POST /000000000000/a":                     true,
		"GET /v1/topics/a/consume?stream=true":     false,
		"GET /v1/topics/a/consume?a&%73tream=true": false,
		"GET /v1/topics/produce":                   false,
		"POST /v1/topics/a/children/produce":       false,
		"POST /v1/cluster/backup":                  false,
		"GET /":                                    false,
	} {
		method, target, _ := strings.Cut(line, " ")
		if got := port.Hot(httptest.NewRequest(method, target, nil)); got != want {
			t.Errorf("%s: hot is %v", line, got)
		}
	}
}
