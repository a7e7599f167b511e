package node

import (
	"net/http"

	"github.com/narad-mq/narad/internal/api/httpapi"
	"github.com/narad-mq/narad/internal/api/sqsapi"
)

// apiPort passes each request on the API port to the front end that it is for.
type apiPort struct {
	*httpapi.API // takes whatever no other front end does
	sqs          *sqsapi.API
}

// ServeHTTP implements http.Handler.
func (p apiPort) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	switch {
	case p.sqs.Handles(r):
		p.sqs.ServeHTTP(w, r)
	default:
		p.API.ServeHTTP(w, r)
	}
}
