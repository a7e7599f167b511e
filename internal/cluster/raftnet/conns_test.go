package raftnet

import (
	"crypto/tls"
	"errors"
	"net"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/narad-mq/narad/internal/testing/testutil"
)

// Raft's port holds a bounded number of connections: an address with many loses
// its own first, with and without TLS.
func TestRaftConnectionsAreBounded(t *testing.T) {
	ca := testutil.NewAuthority(t, time.Now().Add(time.Hour))
	for name, secure := range map[string]*TLS{"plain": nil, "tls": filesOf(t, ca, clusterName, time.Now().Add(time.Hour), ca)} {
		t.Run(name, func(t *testing.T) {
			s := listen(t, Options{TLS: secure})
			dial := func(from string) net.Conn {
				conn, err := (&net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(from)}}).Dial("tcp", s.Listening())
				must(t, err)
				t.Cleanup(func() { _ = conn.Close() })
				return conn
			}
			alone := dial("127.0.0.2")
			first := dial("127.0.0.1")
			for range acceptedMax {
				dial("127.0.0.1")
			}
			must(t, first.SetReadDeadline(time.Now().Add(testWait)))
			if _, err := first.Read(make([]byte, 1)); err == nil || errors.Is(err, os.ErrDeadlineExceeded) {
				t.Errorf("the oldest one of many: %v", err)
			}
			held := &s.stream.Listener.(*listener).accepted
			held.mu.Lock()
			n := len(held.open)
			held.mu.Unlock()
			if n > acceptedMax {
				t.Errorf("%d connections, at most %d", n, acceptedMax)
			}
			must(t, alone.SetReadDeadline(time.Now().Add(10*time.Millisecond)))
			if _, err := alone.Read(make([]byte, 1)); !errors.Is(err, os.ErrDeadlineExceeded) {
				t.Errorf("the only one of another address: %v", err)
			}
		})
	}
}

// Strangers that show no certificate come from many addresses, one connection each. No peer that has shown one
// loses a connection to them.
func TestStrangersCostNoPeerItsConnection(t *testing.T) {
	ca := testutil.NewAuthority(t, time.Now().Add(time.Hour))
	files := filesOf(t, ca, clusterName, time.Now().Add(time.Hour), ca)
	s := listen(t, Options{TLS: files})
	secure, err := loadTLS(files)
	must(t, err)
	held := &s.stream.Listener.(*listener).accepted
	members := func() (n int) {
		held.mu.Lock()
		defer held.mu.Unlock()
		for c := range held.open {
			if c.member {
				n++
			}
		}
		return n
	}
	var peers [2]net.Conn
	for i := range peers {
		peers[i], err = tls.Dial("tcp", s.Listening(), secure.client)
		must(t, err)
		defer peers[i].Close()
	}
	testutil.Eventually(t, testWait, func() bool { return members() == len(peers) }, "the certificates to be seen")
	for i := range acceptedMax {
		from := &net.TCPAddr{IP: net.IPv4(127, 1, byte(i/250), byte(1+i%250))}
		conn, err := (&net.Dialer{LocalAddr: from}).Dial("tcp", s.Listening())
		must(t, err)
		defer conn.Close()
	}
	testutil.Eventually(t, testWait, func() bool {
		held.mu.Lock()
		defer held.mu.Unlock()
		return held.opened == acceptedMax+uint64(len(peers)) && len(held.open) == acceptedMax
	}, "the strangers to be accepted")
	if n := members(); n != len(peers) {
		t.Errorf("%d of %d connections of peers are left", n, len(peers))
	}
}

// handed is a listener for connections that a test makes.
type handed chan net.Conn

func (h handed) Accept() (net.Conn, error) { return <-h, nil }
func (h handed) Close() error              { return nil }
func (h handed) Addr() net.Addr            { return address("test") }

// A connection says something soon, or ends. Between two requests it may be silent for long, but
// not within one.
func TestSilentRaftConnectionEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		accept := func() (in, out net.Conn) {
			out, in = net.Pipe()
			h := make(handed, 1)
			h <- in
			in, err := (&listener{Listener: h}).Accept()
			must(t, err)
			return in, out
		}
		b := make([]byte, 1)
		began := time.Now()
		in, _ := accept()
		if _, err := in.Read(b); err == nil || time.Since(began) != firstRequestWait {
			t.Errorf("a silent one ended with %v after %v", err, time.Since(began))
		}
		in, out := accept()
		go func() {
			for range 2 {
				time.Sleep(firstRequestWait - 1)
				_, _ = out.Write(b)
				_, _ = out.Read(make([]byte, 1))
			}
			_, _ = out.Write(b)
		}()
		for i := range 2 {
			if _, err := in.Read(b); err != nil {
				t.Errorf("request %d: %v", i, err)
			}
			_, err := in.Write(b)
			must(t, err)
		}
		_, err := in.Read(b)
		must(t, err)
		began = time.Now()
		if _, err := in.Read(b); err == nil || time.Since(began) != requestSilenceMax {
			t.Errorf("one that is silent within a request ended with %v after %v", err, time.Since(began))
		}
	})
}

// A listener on every address has none that a peer could dial.
func TestWildcardListenerIsNotAdvertised(t *testing.T) {
	for _, bind := range []string{"0.0.0.0:0", ":0"} {
		if _, err := Listen(Options{BindAddr: bind}); !errors.Is(err, errNotAdvertisable) {
			t.Errorf("%s: %v", bind, err)
		}
	}
}
