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

	"github.com/narad-mq/narad/internal/clock"
	"github.com/narad-mq/narad/internal/config"
	"github.com/narad-mq/narad/internal/telemetry"
	"github.com/narad-mq/narad/internal/testutil"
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
	clk, log := clock.NewFake(start), &bytes.Buffer{}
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

func TestTLS3FilesThatCannotBeUsedAreRefused(t *testing.T) {
	for size, refused := range map[int64]bool{0: true, pemBytesMax: false, pemBytesMax + 1: true} {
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
	limited := &limitConn{}
	for _, conn := range []net.Conn{limited, tls.Server(limited, nil)} {
		if withConn(t.Context(), conn).Value(connKey{}) != limited {
			t.Errorf("not found in a %T", conn)
		}
	}
}
