package httpapi

import (
	"net/http"
	"strings"

	"github.com/narad-mq/narad/internal/api/httpserver"
)

// Hot implements httpserver.Handler: it picks the requests that produce, consume and settle messages. A
// streaming consume is not among them, because its response has no length.
func (a *API) Hot(r *http.Request) bool {
	path, query := httpserver.Target(r)
	path, ok := strings.CutPrefix(path, "/v1/topics/")
	if !ok {
		return false
	}
	switch _, action, _ := strings.Cut(path, "/"); action {
	case "produce", "produce/batch", "ack", "nack", "extend":
		return true
	case "consume":
		var stream [1]param
		return queryParams(query, []string{"stream"}, stream[:]) == nil && !stream[0].set
	}
	return false
}
