package remote

import (
	"bytes"
	"cmp"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"strings"
	"unicode"

	"github.com/narad-mq/narad/internal/base/access"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/base/rawjson"
)

// Bounds of a remote's fields.
const (
	passwordMin, passwordMax = 24, 72 // bytes
	caBytesMax               = 64 << 10
	caCertificatesMax        = 16
)

func defaultLimits() model.RemoteLimits {
	return model.RemoteLimits{
		MaxInFlight: 32, RequestTimeoutMS: 30_000, IdleConnTimeoutMS: 30_000, ConnMaxAgeMS: 300_000, CheckIntervalMS: 60_000, Compression: "none",
	}
}

// Fields are the fields of a remote that a request sets; nil leaves a field unchanged.
type Fields struct {
	URL      *string         `json:"url"`
	Username *string         `json:"username"`
	Password *string         `json:"password"`
	CAPEM    *string         `json:"ca_pem"`
	Limits   json.RawMessage `json:"limits"` // some of model.RemoteLimits

	Private bool `json:"-"` // the request could not be read on the network
}

// applyTo validates the fields and sets all but the password. It returns r's resulting location.
func (f *Fields) applyTo(r *model.Remote) (location, error) {
	r.Username, r.CAPEM = *cmp.Or(f.Username, &r.Username), *cmp.Or(f.CAPEM, &r.CAPEM)
	at, err := parseURL(*cmp.Or(f.URL, &r.URL))
	if err != nil {
		return at, err
	}
	r.URL = at.String()
	if access.ValidateUsername(r.Username) != nil {
		return at, invalid("username must be 1 to 64 of A-Z a-z 0-9 . _ -")
	}
	if p := f.Password; p != nil && (len(*p) < passwordMin || len(*p) > passwordMax || strings.ContainsFunc(*p, unicode.IsControl)) {
		return at, invalid("password must have %d to %d bytes and no control character", passwordMin, passwordMax)
	}
	if _, err := parseCA(r.CAPEM); err != nil {
		return at, err
	}
	if f.Limits != nil {
		if err := rawjson.DecodeStrict(f.Limits, "the value", &r.Limits); err != nil {
			return at, invalid("limits: %v", err)
		}
	}
	return at, checkLimits(r.Limits)
}

// checkDestination rejects a password that would be sent to a destination chosen by another user (REM-14). The URL and CA
// change only together with the password, so whoever last set the password has set them or passed this check.
func (f *Fields) checkDestination(r *model.Remote, by string) error {
	if f.Password == nil || r.PasswordSetBy == by || f.URL != nil && (f.CAPEM != nil || r.CAPEM == "") {
		return nil
	}
	want := "url"
	if r.CAPEM != "" {
		want = "url and ca_pem"
	}
	return fmt.Errorf("%w: user %q last chose where the password of remote %q is sent; pass %s together with the password, from a source that you trust",
		model.ErrConflict, r.PasswordSetBy, r.Name, want)
}

func checkLimits(l model.RemoteLimits) error {
	for _, b := range []struct {
		name            string
		is, least, most int64
	}{
		{"max_in_flight", int64(l.MaxInFlight), 1, 256},
		{"request_timeout_ms", l.RequestTimeoutMS, 5_000, 120_000},
		{"idle_conn_timeout_ms", l.IdleConnTimeoutMS, 1_000, 300_000},
		{"conn_max_age_ms", l.ConnMaxAgeMS, 10_000, 3_600_000},
		{"check_interval_ms", l.CheckIntervalMS, 10_000, 3_600_000},
	} {
		if b.is < b.least || b.is > b.most {
			return invalid("limits.%s is %d, want %d to %d", b.name, b.is, b.least, b.most)
		}
	}
	if l.Compression != "none" && l.Compression != "zstd" {
		return invalid("limits.compression must be none or zstd")
	}
	return nil
}

// parseCA reads a CA bundle. An empty one means the system's roots and gives a nil pool. The bundle is stored
// unencrypted, so it must not contain a private key by mistake.
func parseCA(bundle string) (*x509.CertPool, error) {
	if bundle == "" {
		return nil, nil
	}
	refused := invalid("ca_pem must be 1 to %d PEM certificates and nothing else, in at most %d bytes", caCertificatesMax, caBytesMax)
	const begin = "-----BEGIN"
	blocks := strings.Split(bundle, begin) // pem.Decode would skip what it cannot read
	if len(bundle) > caBytesMax || len(blocks) < 2 || len(blocks)-1 > caCertificatesMax || strings.TrimSpace(blocks[0]) != "" {
		return nil, refused
	}
	pool := x509.NewCertPool()
	for _, text := range blocks[1:] {
		block, rest := pem.Decode([]byte(begin + text))
		if block == nil || block.Type != "CERTIFICATE" || len(bytes.TrimSpace(rest)) > 0 {
			return nil, refused
		}
		cert, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			return nil, refused
		}
		pool.AddCert(cert)
	}
	return pool, nil
}
