package testutil

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"time"
)

// Flood sends one body from many connections, each as fast as the responses allow.
type Flood struct {
	URLs        []string // the connections are spread over them
	Body        []byte
	Connections int
	For         time.Duration // no request starts later
}

// Accepted is the outcome of a request that got a 202.
const Accepted = "202"

// floodTimeout bounds one request of a flood.
const floodTimeout = time.Minute

// Run returns how many requests had each outcome: Accepted, a status with its error code and
// " retry" if there was a Retry-After header, such as "503 overloaded retry", or a network error.
func (f Flood) Run(ctx context.Context) map[string]int {
	transport := &http.Transport{MaxIdleConnsPerHost: f.Connections}
	defer transport.CloseIdleConnections()
	c := &http.Client{Transport: transport, Timeout: floodTimeout}
	sending, cancel := context.WithTimeout(ctx, f.For)
	defer cancel()
	var mu sync.Mutex
	outcomes := map[string]int{}
	var senders sync.WaitGroup
	for i := range f.Connections {
		senders.Go(func() {
			for sending.Err() == nil {
				outcome := post(c, f.URLs[i%len(f.URLs)], f.Body)
				mu.Lock()
				outcomes[outcome]++
				mu.Unlock()
			}
		})
	}
	senders.Wait()
	return outcomes
}

func post(c *http.Client, url string, body []byte) (outcome string) {
	resp, err := c.Post(url, "application/json", bytes.NewReader(body))
	if err != nil {
		return err.Error()
	}
	defer resp.Body.Close()
	text, _ := io.ReadAll(resp.Body)
	if resp.StatusCode == http.StatusAccepted {
		return Accepted
	}
	var refusal struct{ Code string }
	_ = json.Unmarshal(text, &refusal) // plain text has no code
	if outcome = fmt.Sprint(resp.StatusCode, " ", refusal.Code); resp.Header.Get("Retry-After") != "" {
		outcome += " retry"
	}
	return outcome
}

// BatchBody is the body of a batch produce of n messages of 100 to 200 bytes, with different keys
// or without any.
func BatchBody(n int, keyed bool) []byte {
	messages := make([]string, n)
	for i := range messages {
		key := ""
		if keyed {
			key = fmt.Sprintf(`"key":"k%d",`, i)
		}
		messages[i] = fmt.Sprintf(`{%s"payload":"%s"}`, key, strings.Repeat("x", 98+i%101))
	}
	return []byte(`{"messages":[` + strings.Join(messages, ",") + `]}`)
}
