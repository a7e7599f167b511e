package config

import (
	"strings"
	"testing"
)

func TestSQSSettings(t *testing.T) {
	for _, v := range []struct {
		key       string
		good, bad []string
	}{
		{"public_url", []string{"https://sqs.example.com", "http://[::1]:7942/"},
			[]string{"sqs.example.com", "ftp://h", "https://", "https://h/sqs", "https://h?a", "https://h#a", "https://user:hunter2@h"}},
		{"region", []string{"eu-west-1", strings.Repeat("a", 64)}, []string{"a:b", "EU", strings.Repeat("a", 65)}},
		{"account_id", []string{"012345678901"}, []string{"0", "0123456789012", "01234567890x"}},
	} {
		for i, value := range append(v.good, v.bad...) {
			c := Default()
			if err := c.applyFile("narad.yaml", []byte("sqs:\n  "+v.key+`: "`+value+`"`)); err != nil {
				t.Fatal(err)
			}
			err := c.Validate()
			if (err == nil) != (i < len(v.good)) || err != nil && (!strings.Contains(err.Error(), "sqs."+v.key) || strings.Contains(err.Error(), "hunter2")) {
				t.Errorf("sqs.%s %q: %v", v.key, value, err)
			}
		}
	}
}
