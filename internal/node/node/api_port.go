package node

import (
	"net/http"

	"github.com/narad-mq/narad/internal/api/console"
	"github.com/narad-mq/narad/internal/api/httpapi"
	"github.com/narad-mq/narad/internal/api/sqsapi"
)

// apiPort passes each request on the API port to the front end that it is for.
type apiPort struct {
	*httpapi.API // takes whatever no other front end does
	sqs          *sqsapi.API
	console      *console.Console // nil = console.enabled is off
}

// ServeHTTP implements http.Handler.
func (p apiPort) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	switch {
	case p.console != nil && (console.Handles(r) || console.IsBrowserAtRoot(r) && sqsapi.NamesNoAction(r)):
		p.console.ServeHTTP(w, r)
	case p.sqs.Handles(r):
		p.sqs.ServeHTTP(w, r)
	default:
		p.API.ServeHTTP(w, r)
	}
}

// Hot implements httpserver.Handler. Every SQS call that is a POST is hot, because the Query protocol names
// its action in the body.
func (p apiPort) Hot(r *http.Request) bool {
	return p.API.Hot(r) || r.Method == http.MethodPost && p.sqs.Handles(r)
}
