package httpapi

import (
	"fmt"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/peer"
)

func TestSRV5ErrorsAboutTheNodeCloseTheConnection(t *testing.T) {
	closes := func(s *server) bool {
		req, got := httptest.NewRequest("POST", "/v1/topics/t/produce", strings.NewReader("x")), httptest.NewRecorder()
		req.Header.Set("Content-Type", typeJSON)
		s.api.ServeHTTP(got, req)
		return got.Header().Get("Connection") == "close"
	}
	for err, want := range map[error]bool{
		model.ErrNodeDraining: true, model.ErrDiskReserve: true, model.ErrWALFailed: true, model.ErrShuttingDown: true, model.ErrBehind: true,
		model.ErrUsersUnknown: true, model.ErrAuthUnavailable: true, model.ErrUnavailable: true,
		model.ErrOverloaded: false, model.ErrSchemaBusy: false, model.ErrNotEnoughReplicas: false, model.ErrOwnerDown: false,
		model.ErrCommitUnknown: false, model.ErrTopicNotFound: false, &peer.StatusError{Status: 503, Code: "shutting_down"}: false,
	} {
		if got := closes(serveFake(t, &fake{err: fmt.Errorf("accept: %w", err)}, nil)); got != want {
			t.Errorf("%v: closes %v, want %v", err, got, want)
		}
	}
	if !closes(serve(t, nil)) {
		t.Error("a node that is starting keeps the connection")
	}
}

func TestSRV6NoResponseMayBeCached(t *testing.T) {
	s := serveFake(t, &fake{deliver: []model.Delivery{{Message: model.Message{Topic: "t", Content: model.Content{Payload: []byte("1")}}}}}, nil)
	for _, path := range []string{"/v1/topics/t/consume", "/v1/topics/t/consume?partition=0&offset=9", "/v1/topics", "/v1/topics/missing", "/nowhere", "/readyz", "/metrics"} {
		if got := s.do(t, "GET", path, ""); got.header.Get("Cache-Control") != "no-store" {
			t.Errorf("%s: %d with %v", path, got.status, got.header)
		}
	}
}
