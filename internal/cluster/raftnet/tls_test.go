package raftnet

import (
	"bytes"
	"crypto/tls"
	"errors"
	"io"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/testing/clocktest"
	"github.com/narad-mq/narad/internal/testing/testutil"
)

// filesOf writes a certificate of ca with its key and a bundle.
func filesOf(t testing.TB, ca testutil.Authority, name string, notAfter time.Time, bundle ...testutil.Authority) *TLS {
	t.Helper()
	f := &TLS{}
	f.CertFile, f.KeyFile, f.CAFile = ca.Files(t, name, notAfter, bundle...)
	return f
}

// handshakeBetween opens a TLS connection from one node's files to another's and
// sends a byte each way: under TLS 1.3 a client learns of its refusal by reading.
func handshakeBetween(t *testing.T, from, to *TLS) error {
	t.Helper()
	client, err := loadTLS(from)
	must(t, err)
	server, err := loadTLS(to)
	must(t, err)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	defer l.Close()
	done := make(chan error, 1)
	go func() {
		conn, err := l.Accept()
		if err != nil {
			done <- err
			return
		}
		defer conn.Close()
		secure := tls.Server(conn, server.server)
		_, err = io.CopyN(secure, secure, 1)
		done <- err
	}()
	raw, err := net.Dial("tcp", l.Addr().String())
	must(t, err)
	conn, err := client.dial(raw, testWait)
	if err == nil {
		defer conn.Close()
		_, err = conn.Write([]byte("x"))
		if err == nil {
			_, err = io.ReadFull(conn, make([]byte, 1))
		}
	}
	return errors.Join(err, <-done)
}

// Chain and name are checked on both sides, at TLS 1.3, and at the time of the
// connection.
func TestRaftTLSWhoMayConnect(t *testing.T) {
	now := time.Now()
	ours, theirs := testutil.NewAuthority(t, now.Add(300*day)), testutil.NewAuthority(t, now.Add(300*day))
	good := filesOf(t, ours, clusterName, now.Add(80*day), ours)
	both := filesOf(t, ours, clusterName, now.Add(80*day), ours, theirs) // a CA being rotated
	rotated := filesOf(t, theirs, clusterName, now.Add(80*day), ours, theirs)
	for _, c := range []struct {
		name     string
		from, to *TLS
		refused  string
	}{
		{"the same CA", good, good, ""},
		{"while the CA is rotated", both, rotated, ""},
		{"the other way round", rotated, both, ""},
		{"client of another CA", filesOf(t, theirs, clusterName, now.Add(80*day), ours), good, "unknown authority"},
		{"server of another CA", good, filesOf(t, theirs, clusterName, now.Add(80*day), ours), "unknown authority"},
		{"client of another name", filesOf(t, ours, "elsewhere.local", now.Add(80*day), ours), good, "not narad-cluster.local"},
		{"server of another name", good, filesOf(t, ours, "elsewhere.local", now.Add(80*day), ours), "not narad-cluster.local"},
		{"expired client", filesOf(t, ours, clusterName, now.Add(-time.Minute), ours), good, "expired"},
		{"expired server", good, filesOf(t, ours, clusterName, now.Add(-time.Minute), ours), "expired"},
	} {
		err := handshakeBetween(t, c.from, c.to)
		if (err == nil) != (c.refused == "") || err != nil && !strings.Contains(err.Error(), c.refused) {
			t.Errorf("%s: %v, want %q", c.name, err, c.refused)
		}
	}
	loaded, err := loadTLS(good)
	must(t, err)
	if loaded.server.MinVersion != tls.VersionTLS13 || loaded.client.MinVersion != tls.VersionTLS13 {
		t.Error("older TLS is spoken")
	}
}

func TestRaftTLSFiles(t *testing.T) {
	ca := testutil.NewAuthority(t, time.Now().Add(day))
	good := filesOf(t, ca, clusterName, time.Now().Add(day), ca)
	empty := filepath.Join(t.TempDir(), "empty.pem")
	must(t, os.WriteFile(empty, []byte("no pem"), 0o600))
	for _, c := range []struct {
		files TLS
		text  string
	}{
		{TLS{CertFile: good.CertFile, KeyFile: good.KeyFile}, "all or none"},
		{TLS{CAFile: good.CAFile}, "all or none"},
		{TLS{CertFile: good.CertFile, KeyFile: good.KeyFile, CAFile: good.CAFile + "x"}, "no such file"},
		{TLS{CertFile: good.CertFile, KeyFile: good.CertFile, CAFile: good.CAFile}, "raft TLS"},
		{TLS{CertFile: good.CertFile, KeyFile: good.KeyFile, CAFile: empty}, "no certificate"},
	} {
		if _, err := loadTLS(&c.files); err == nil || !strings.Contains(err.Error(), c.text) {
			t.Errorf("%+v: %v, want %q", c.files, err, c.text)
		}
	}
	if secure, err := loadTLS(nil); secure != nil || err != nil {
		t.Errorf("no files: %v, %v", secure, err)
	}
}

func TestCertificateLines(t *testing.T) {
	end := time.Date(2030, 6, 1, 0, 0, 0, 0, time.UTC)
	w := certWatch{kind: "leaf", name: "raft TLS certificate", notAfter: end}
	for _, c := range []struct {
		before time.Duration
		want   string
		level  slog.Level
	}{
		{31 * day, "", 0},
		{30 * day, "", 0},
		{30*day - 1, "raft TLS certificate expires in less than 30 days", slog.LevelWarn},
		{8 * day, "", 0},
		{7*day - 1, "raft TLS certificate expires in less than 7 days", slog.LevelWarn},
		{6 * day, "", 0},
		{day - 1, "raft TLS certificate expires in less than a day", slog.LevelError},
		{time.Hour, "", 0},
		{-time.Second, "raft TLS certificate has expired", slog.LevelError},
		{-23 * time.Hour, "", 0},
		{-25 * time.Hour, "raft TLS certificate has expired", slog.LevelError},
	} {
		line, due := w.due(end.Add(-c.before))
		if due != (c.want != "") || line.text != c.want || line.level != c.level {
			t.Errorf("%s before the end: %v, %t; want %q", c.before, line, due, c.want)
		}
	}
	late := certWatch{name: "raft TLS CA certificate", notAfter: end}
	if line, _ := late.due(end.Add(-time.Hour)); line.text != "raft TLS CA certificate expires in less than a day" {
		t.Errorf("a late start says %q", line.text)
	}
	if _, due := late.due(end.Add(-time.Minute)); due {
		t.Error("and says more after it")
	}
}

// The hourly look, on a clock that moves: an expired leaf degrades the node, a CA
// only when every one of the bundle has expired.
func TestCertificatesAreFollowed(t *testing.T) {
	start := time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)
	early, late := testutil.NewAuthority(t, start.Add(40*day)), testutil.NewAuthority(t, start.Add(400*day))
	secure, err := loadTLS(filesOf(t, early, clusterName, start.Add(20*day), early, late))
	must(t, err)
	clk := clocktest.NewFake(start)
	var log bytes.Buffer // read once done
	quit := make(chan struct{})
	done := make(chan struct{})
	go func() {
		defer close(done)
		secure.watchCertificates(clk, slog.New(slog.NewTextHandler(&log, nil)), quit)
	}()
	s := newTransport(Options{Clock: clk})
	s.stream = &stream{tls: secure}
	armed := func() {
		testutil.Eventually(t, testWait, func() bool { return clk.Timers() == 1 }, "the timer to be armed")
	}
	for hour := 0; hour < 22*24; hour++ {
		armed()
		clk.Advance(certCheckEvery)
	}
	armed()
	close(quit)
	<-done
	for text, n := range map[string]int{
		"raft TLS certificate in use": 1, "raft TLS certificate expires in less than 30 days": 1, "raft TLS certificate expires in less than 7 days": 1,
		"raft TLS certificate expires in less than a day": 1, "raft TLS certificate has expired": 2,
		"raft TLS CA certificate expires in less than 30 days": 1, "raft TLS CA certificate has expired": 0, "not valid yet": 0,
	} {
		if got := strings.Count(log.String(), text); got != n {
			t.Errorf("%q is said %d times, want %d", text, got, n)
		}
	}
	if d := s.Degraded(); !reflect.DeepEqual(d, []string{DegradedCertificate}) {
		t.Errorf("degraded: %v", d)
	}
	clk.Advance(400 * day)
	if d := s.Degraded(); !reflect.DeepEqual(d, []string{DegradedCertificate, DegradedCA}) {
		t.Errorf("degraded: %v", d)
	}
}

func TestCertificateNotValidYet(t *testing.T) {
	now := time.Now()
	ca := testutil.NewAuthority(t, now.Add(400*day))
	secure, err := loadTLS(filesOf(t, ca, clusterName, now.Add(200*day), ca))
	must(t, err)
	var log bytes.Buffer
	quit := make(chan struct{})
	close(quit)
	secure.watchCertificates(clocktest.NewFake(now), slog.New(slog.NewTextHandler(&log, nil)), quit)
	for _, text := range []string{"raft TLS certificate is not valid yet", "raft TLS CA certificate is not valid yet"} {
		if !strings.Contains(log.String(), text) {
			t.Errorf("not said: %q", text)
		}
	}
}
