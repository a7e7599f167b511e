package main

import (
	"strings"
	"testing"

	"github.com/narad-mq/narad/client"
)

// --json is read by the same parsers as a response, so it quotes the same payloads.
func TestENC2JSONOutputQuotesWhatParsersCannotRead(t *testing.T) {
	for _, payload := range []string{strings.Repeat("[", 2000) + strings.Repeat("]", 2000), strings.Repeat("7", 5000)} {
		var d client.Delivery
		d.Payload = []byte(payload)
		if got, _ := jsonMessage(d)["payload"].(string); got != payload {
			t.Errorf("%.10s... is not printed as a string", payload)
		}
	}
}
