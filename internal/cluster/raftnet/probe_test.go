package raftnet

import (
	"errors"
	"io"
	"sync"
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/testing/testutil"
)

func TestCHK3APeerThatDoesNotKnowTheNewCAYet(t *testing.T) {
	end := time.Now().Add(80 * day)
	old, next := testutil.NewAuthority(t, end), testutil.NewAuthority(t, end)
	probe, _, err := NewProbe(filesOf(t, next, clusterName, end, old, next), time.Now())
	must(t, err)
	for peer, want := range map[*TLS]error{
		filesOf(t, old, clusterName, end, old):       ErrHandshake,
		filesOf(t, old, clusterName, end, old, next): nil,
	} {
		s, err := newStream(Options{BindAddr: "127.0.0.1:0", TLS: peer})
		must(t, err)
		var serving sync.WaitGroup
		serving.Go(func() {
			if conn, err := s.Accept(); err == nil {
				_, _ = io.Copy(io.Discard, conn)
				_ = conn.Close()
			}
		})
		if err := probe.Dial(s.advertise, testWait); !errors.Is(err, want) {
			t.Errorf("got %v, want %v", err, want)
		}
		must(t, s.Close())
		serving.Wait()
	}
}
