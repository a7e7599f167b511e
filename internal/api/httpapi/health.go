package httpapi

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/service/request"
)

// Health reports whether this node can serve requests.
type Health interface {
	// Ready returns nil, or an error whose text is the reason (H-5 to H-16).
	Ready() error
	// Degraded lists the problems that leave the node ready.
	Degraded() []string
}

func (a *API) healthz(c *call, _ *Backends) error {
	if a.stopping.Err() != nil {
		return model.ErrShuttingDown
	}
	_ = c.send(200, typeJSON, []byte("{\"status\":\"ok\"}\n"))
	return nil
}

func (a *API) readyz(c *call, be *Backends) error {
	if a.stopping.Err() != nil {
		return model.ErrShuttingDown
	}
	if be == nil {
		if a.starting != nil {
			if err := a.starting(); err != nil {
				return notReady(err)
			}
		}
		return request.ErrNotReady
	}
	err := be.Health.Ready()
	if err == nil {
		err = c.checkCurrent(be) // as other requests do
	}
	if err != nil {
		return notReady(err)
	}
	body := []byte("{\"status\":\"ready\"}\n")
	if wrong := be.Health.Degraded(); len(wrong) > 0 {
		list, err := json.Marshal(wrong)
		if err != nil {
			return err
		}
		body = fmt.Appendf(nil, "{\"status\":\"ready\",\"degraded\":%s}\n", list)
	}
	_ = c.send(200, typeJSON, body)
	return nil
}

func notReady(why error) error {
	return &apiError{Status: 503, Code: request.CodeNotReady, Text: why.Error(), Cause: why}
}

// scrapeMetrics serves /metrics through the handler of the Prometheus library.
// The exposition is collected in memory first, like every response.
func (a *API) scrapeMetrics(c *call, _ *Backends) error {
	if a.scrape == nil {
		return errNoRoute
	}
	header := http.Header{}
	for _, name := range []string{"Accept", "Accept-Encoding"} {
		if v := c.req.Header.Get(name); v != "" {
			header.Set(name, v)
		}
	}
	r := &http.Request{Method: http.MethodGet, URL: &url.URL{Path: metricsPath}, Header: header, Body: http.NoBody}
	w := recorder{header: http.Header{}, status: 200}
	a.scrape.ServeHTTP(&w, r.WithContext(c.req.Context()))
	if enc := w.header.Get("Content-Encoding"); enc != "" {
		c.resp.Header().Set("Content-Encoding", enc)
	}
	_ = c.send(w.status, w.header.Get("Content-Type"), w.body.Bytes())
	return nil
}
