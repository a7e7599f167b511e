package crash

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/narad-mq/narad/client"
	"github.com/narad-mq/narad/internal/testing/testutil"
)

// takeLastByte has a file that is not the node's take all the room that is left, and names it.
func (l *load) takeLastByte() string {
	l.t.Helper()
	f, err := os.OpenFile(filepath.Join(l.node.Dir, "foreign"), os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
	if err != nil {
		l.t.Fatal(err)
	}
	defer f.Close()
	if _, err := f.Write(make([]byte, volumeBytes)); !errors.Is(err, syscall.ENOSPC) {
		l.t.Fatalf("filling the volume: %v, want ENOSPC", err)
	}
	return f.Name()
}

// awaitFullDiskNamed asks /readyz until it names a full disk and the way out.
func awaitFullDiskNamed(url string) error {
	tick := time.NewTicker(50 * time.Millisecond)
	defer tick.Stop()
	var said []byte
	for end := time.Now().Add(20 * time.Second); time.Now().Before(end); <-tick.C {
		resp, err := http.Get(url + "/readyz")
		if err != nil {
			continue
		}
		said, _ = io.ReadAll(resp.Body)
		_ = resp.Body.Close()
		if text := string(said); strings.Contains(text, "no space left on device") && strings.Contains(text, "free a few MB") {
			return nil
		}
	}
	return fmt.Errorf("/readyz says %s", said)
}

// F14: a node alone whose volume another file has filled says so, though it has no leader any
// more, and after a restart too. With room it goes on by itself.
func TestH16FullVolumeIsNamedByReadiness(t *testing.T) {
	l := newSmallLoad(t)
	l.boot()
	l.takeLastByte()
	var refused error
	for i := 0; refused == nil && i < metadataChanges; i++ {
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		_, refused = l.client().CreateTopic(ctx, client.CreateTopic{Name: fmt.Sprintf("t%d", i)})
		cancel()
	}
	url := l.node.URL
	if err := awaitFullDiskNamed(url); err != nil {
		t.Errorf("after a create was answered %v: %v", refused, err)
	}

	l.node.Kill()
	foreign := l.takeLastByte()
	l.node.Addr = strings.TrimPrefix(url, "http://") // its log names the port only once there is room
	named := make(chan error, 1)
	go func() { named <- errors.Join(awaitFullDiskNamed(url), os.Remove(foreign)) }()
	l.node.Start()
	if err := <-named; err != nil {
		t.Errorf("after a restart: %v", err)
	}
}

// F14: while no metadata was changed, a purge of what is acked frees a volume that has no byte left.
func TestQ32PurgeFreesTheLastByte(t *testing.T) {
	l := newSmallLoad(t)
	l.boot()
	ctx, cl, big := t.Context(), l.client(), client.Message{Payload: make([]byte, 512<<10)}
	if _, err := cl.CreateTopic(ctx, client.CreateTopic{Name: "bulk"}); err != nil {
		t.Fatal(err)
	}
	for range 40 {
		if _, err := cl.ProduceCommitted(ctx, "bulk", big); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := cl.Purge(ctx, "bulk", client.PurgeOptions{}); err != nil {
		t.Fatal(err)
	}
	l.takeLastByte()
	testutil.Eventually(t, patience, func() bool {
		_, err := cl.ProduceCommitted(ctx, "bulk", client.Message{Payload: []byte("1")})
		return err != nil
	}, "produces to be refused")
	done, err := cl.Purge(ctx, "bulk", client.PurgeOptions{AckedOnly: true})
	if err != nil || done.FreedBytes == 0 {
		t.Fatalf("%+v, %v", done, err)
	}
}
