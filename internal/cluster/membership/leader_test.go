package membership

import (
	"errors"
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/cluster/noderpc"
	"github.com/narad-mq/narad/internal/cluster/peer"
)

// A leader that took a change and died never answers: whoever waits for it gives up once
// another one leads.
func TestChangeGivesUpOnALeaderThatLeadsNoMore(t *testing.T) {
	t.Parallel()
	w := formed(t, 3, 3)
	w.changing = make(chan struct{})
	lead := w.leader()
	_, member := w.running((lead + 1) % 3)
	ended := make(chan error, 1)
	go func() {
		_, err := member.Change(t.Context(), noderpc.OpCreateTopic, peer.Change{})
		ended <- err
	}()
	<-w.changing
	w.stop(lead)
	select {
	case err := <-ended:
		if err == nil || errors.Is(err, errCut) {
			t.Errorf("it ended with %v", err)
		}
	case <-time.After(waitMax):
		t.Error("it still waits for the leader that is gone")
	}
}
