// Email sends the emails that are queued in a topic. See README.md.
package main

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"log"
	"mime"
	"net/smtp"
	"os"
	"os/signal"
	"syscall"

	"github.com/narad-mq/narad/client"
)

// send handles one job. After an error, the topic's settings decide when and how often it is retried.
func send(_ context.Context, job client.Delivery) error {
	var email struct{ To, Subject, Body string }
	if err := json.Unmarshal(job.Payload, &email); err != nil {
		return client.DeadLetter(err) // no retry can help
	}
	const from = "shop@example.com"
	text := fmt.Appendf(nil, "From: %s\nTo: %s\nSubject: %s\n\n%s", from, email.To, mime.QEncoding.Encode("utf-8", email.Subject), email.Body)
	return smtp.SendMail(cmp.Or(os.Getenv("SMTP_ADDR"), "localhost:1025"), nil, from, []string{email.To}, text)
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	context.AfterFunc(ctx, func() { log.Print("stopping after the running jobs") })
	var options []client.Option
	if user := os.Getenv("NARAD_USER"); user != "" {
		options = append(options, client.WithBasicAuth(user, os.Getenv("NARAD_PASS")))
	}
	narad, err := client.New(cmp.Or(os.Getenv("NARAD_ADDR"), "http://localhost:7942"), options...)
	if err == nil {
		// Consume extends leases, and retries while the server is unreachable.
		err = narad.Consume(ctx, "emails", send, client.ConsumeOptions{Workers: 3})
	}
	if err != nil {
		log.Fatal(err)
	}
}
