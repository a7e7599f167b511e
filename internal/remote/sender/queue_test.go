package sender

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/base/telemetry"
	"github.com/narad-mq/narad/internal/remote/remote"
)

// Each turn of a link with 48 partitions takes all the room there is, and 5 s to fail.
func TestRC25LinksTakeTurns(t *testing.T) {
	const slow = 5 * time.Second
	for name, state := range map[string]State{"first tries": Running, "retries": State(remote.Unavailable)} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := New(Options{Clock: clock.Real(), Logger: telemetry.Discard()})
				r := &route{gate: &gate{lanes: semaphore.NewWeighted(8), retries: semaphore.NewWeighted(8)}}
				retry, partitions := state != Running, 1
				if retry {
					r.lanes, partitions = semaphore.NewWeighted(16), 48
				}
				turns := func(partitions, lanes int, send func(*Stream)) *sync.WaitGroup {
					l := &link{s: s, stub: &model.Topic{Remote: &model.RemoteChild{}}, queue: newQueue()}
					var all sync.WaitGroup
					for range partitions {
						all.Go(func() {
							turn := turn{&Stream{link: l, lanes: make([]lane, lanes), state: state}, r, retry}
							if turn.begin(t.Context()) {
								send(turn.stream)
								turn.release()
							}
						})
					}
					return &all
				}
				defer turns(48, 8, func(*Stream) { <-time.After(slow) }).Wait()
				synctest.Wait()
				began := time.Now()
				turns(partitions, 1, func(st *Stream) {
					<-time.After(time.Millisecond)
					st.finishTurn(r, outcome{accepted: 1})
				}).Wait()
				if took := time.Since(began); took > 4*slow {
					t.Errorf("the other link was through after %v", took)
				}
			})
		})
	}
}
