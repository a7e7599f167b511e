// Email sends the emails that are queued in a topic. See README.md.
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"log"
	"mime"
	"net/smtp"
	"os"
	"os/signal"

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
	return smtp.SendMail(os.Getenv("SMTP_ADDR"), nil, from, []string{email.To}, text)
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	narad, err := client.New(os.Getenv("NARAD_ADDR"))
	if err == nil {
		err = narad.Consume(ctx, "emails", send, client.ConsumeOptions{Workers: 3})
	}
	if err != nil {
		log.Fatal(err)
	}
}
