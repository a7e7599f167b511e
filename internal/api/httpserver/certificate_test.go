package httpserver

import (
	"bytes"
	"crypto/tls"
	"log/slog"
	"net"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/config"
	"github.com/narad-mq/narad/internal/base/telemetry"
	"github.com/narad-mq/narad/internal/base/userfile"
	"github.com/narad-mq/narad/internal/testing/clocktest"
	"github.com/narad-mq/narad/internal/testing/testutil"
)

func certificateUntil(t *testing.T, notAfter time.Time) (cfg config.HTTP) {
	t.Helper()
	cfg.TLSCertFile, cfg.TLSKeyFile, _ = testutil.NewAuthority(t, notAfter).Files(t, "localhost", notAfter)
	return cfg
}

func TestTLS4TheCertificateFollowsItsFiles(t *testing.T) {
	start := time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)
	first, second := start.Add(time.Hour), start.Add(2*time.Hour)
	files, renewed := certificateUntil(t, first), certificateUntil(t, second)
	clk, log := clocktest.NewFake(start), &bytes.Buffer{}
	c, err := LoadCertificate(files, clk, slog.New(slog.NewTextHandler(log, nil)))
	if err != nil {
		t.Fatal(err)
	}
	for _, step := range []struct {
		name, from, to string
		after          time.Duration
		want           time.Time
		logged         string
	}{
		{"nothing has changed", "", "", reloadEvery, first, ""},
		{"the key is not there yet", renewed.TLSCertFile, files.TLSCertFile, reloadEvery, first, "does not match"},
		{"too soon to look again", renewed.TLSKeyFile, files.TLSKeyFile, reloadEvery - 1, first, ""},
		{"both are new", "", "", 1, second, "certificate in use"},
		{"gone, and warned of a moment ago", files.TLSCertFile, renewed.TLSCertFile, reloadEvery, second, ""},
		{"still gone", "", "", warnEvery, second, "http.tls_cert_file"},
		{"expired", "", "", 2 * time.Hour, second, "has expired"},
	} {
		if step.from != "" {
			if err := os.Rename(step.from, step.to); err != nil {
				t.Fatal(err)
			}
		}
		log.Reset()
		clk.Advance(step.after)
		c.reload()
		if got := log.String(); !c.NotAfter().Equal(step.want) || !strings.Contains(got, step.logged) || step.logged == "" && got != "" {
			t.Errorf("%s: valid until %v, logged %q; want %v and %q", step.name, c.NotAfter(), got, step.want, step.logged)
		}
	}
}

// A key that is replaced first is half a renewal; one that stays alone would fail the next start.
func TestTLS4AKeyThatStaysWithoutItsCertificateIsWarnedOf(t *testing.T) {
	start := time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)
	files, other := certificateUntil(t, start.Add(time.Hour)), certificateUntil(t, start.Add(time.Hour))
	clk, log := clocktest.NewFake(start), &bytes.Buffer{}
	c, err := LoadCertificate(files, clk, slog.New(slog.NewTextHandler(log, nil)))
	if err != nil {
		t.Fatal(err)
	}
	own := files.TLSKeyFile + ".own"
	look := func(after time.Duration, warnings int) {
		t.Helper()
		log.Reset()
		clk.Advance(after)
		c.reload()
		if got := log.String(); strings.Count(got, "\n") != warnings || strings.Count(got, "does not match") != warnings {
			t.Errorf("logged %q, want %d warnings", got, warnings)
		}
	}
	for range 2 { // the wait begins anew
		rename(t, files.TLSKeyFile, own)
		rename(t, other.TLSKeyFile, files.TLSKeyFile)
		look(reloadEvery, 0)
		look(keyGrace-reloadEvery, 0)
		look(reloadEvery, 1)
		look(reloadEvery, 0)
		rename(t, files.TLSKeyFile, other.TLSKeyFile)
		rename(t, own, files.TLSKeyFile)
		look(warnEvery, 0)
	}
}

func TestTLS4AnExpiredCertificateReplacesNoValidOne(t *testing.T) {
	start := time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)
	valid, over := start.Add(time.Hour), start.Add(-time.Hour)
	files, expired := certificateUntil(t, valid), certificateUntil(t, over)
	clk, log := clocktest.NewFake(start), &bytes.Buffer{}
	logger := slog.New(slog.NewTextHandler(log, nil))
	c, err := LoadCertificate(files, clk, logger)
	if err != nil {
		t.Fatal(err)
	}
	rename(t, expired.TLSCertFile, files.TLSCertFile)
	clk.Advance(reloadEvery)
	c.reload() // its warning of half a pair must not hide the next
	rename(t, expired.TLSKeyFile, files.TLSKeyFile)
	log.Reset()
	clk.Advance(reloadEvery)
	c.reload()
	if got := log.String(); !c.NotAfter().Equal(valid) || !strings.Contains(got, "level=WARN") || !strings.Contains(got, "has expired") {
		t.Errorf("valid until %v, logged %q", c.NotAfter(), got)
	}
	if first, err := LoadCertificate(files, clk, logger); err != nil || !first.NotAfter().Equal(over) {
		t.Errorf("at a start it is not taken: %v", err)
	}
	clk.Advance(time.Hour)
	if c.reload(); !c.NotAfter().Equal(over) {
		t.Errorf("both have expired, and the one until %v is in use", c.NotAfter())
	}
}

func rename(t *testing.T, from, to string) {
	t.Helper()
	if err := os.Rename(from, to); err != nil {
		t.Fatal(err)
	}
}

func TestTLS3FilesThatCannotBeUsedAreRefused(t *testing.T) {
	for size, refused := range map[int64]bool{0: true, userfile.PEMBytesMax: false, userfile.PEMBytesMax + 1: true} {
		files := certificateUntil(t, time.Now())
		if err := os.Truncate(files.TLSCertFile, size); err != nil {
			t.Fatal(err)
		}
		_, err := LoadCertificate(files, clock.Real(), telemetry.Discard())
		if (err != nil) != refused || refused && !strings.Contains(err.Error(), "http.tls_cert_file") {
			t.Errorf("a file of %d bytes: %v", size, err)
		}
	}
}

// Else a long poll over TLS would count as a connection at rest, and be closed for another.
func TestRequestsFindTheirConnectionUnderTLS(t *testing.T) {
	limited, s := &limitConn{Conn: &scripted{}}, start(t, echo, nil)
	for _, conn := range []net.Conn{limited, tls.Server(limited, nil)} {
		if limitedOf(s.connected(t.Context(), conn)) != limited {
			t.Errorf("not found in a %T", conn)
		}
	}
}
