package config

import (
	"net/url"
	"regexp"
	"strings"
)

// SQS configures the Amazon SQS API on the API port.
type SQS struct {
	Enabled   bool
	PublicURL string // scheme and host of queue URLs; "" = those of each request
	Region    string // in ARNs; a signature may name any region
	AccountID string // in queue URLs and ARNs
}

var (
	sqsRegion    = regexp.MustCompile(`^[a-z0-9-]{1,64}$`)
	sqsAccountID = regexp.MustCompile(`^[0-9]{12}$`)
)

func (c *Config) validateSQS(p *problems) {
	s := &c.SQS
	p.check(sqsRegion.MatchString(s.Region), "sqs.region %q: want 1 to 64 of a-z, 0-9 and -, such as us-east-1", s.Region)
	p.check(sqsAccountID.MatchString(s.AccountID), "sqs.account_id %q: want 12 digits", s.AccountID)
	// The value is not quoted, because a wrong one may hold a password.
	p.check(s.PublicURL == "" || isOrigin(s.PublicURL),
		"sqs.public_url must be http:// or https:// and a host, with a port or not, and nothing else, such as https://sqs.example.com")
}

// isOrigin reports whether a URL has a scheme and a host, and at most a slash after them.
func isOrigin(text string) bool {
	u, err := url.Parse(text)
	return err == nil && (u.Scheme == "http" || u.Scheme == "https") && u.Hostname() != "" &&
		strings.TrimSuffix(text, "/") == u.Scheme+"://"+u.Host
}
