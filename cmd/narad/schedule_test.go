package main

import (
	"path/filepath"
	"testing"
	"time"

	"github.com/narad-mq/narad/client"
	"github.com/narad-mq/narad/internal/testing/testutil"
)

func TestQ10ScheduledMessagesSurviveBackupAndRestore(t *testing.T) {
	from := testutil.NewNode(t, t.TempDir())
	from.Start()
	t.Setenv("NARAD_ADDR", from.URL)
	must(t, "", "topic", "create", "jobs", "--default-delay", "1h")
	must(t, "", "produce", "jobs", "0", "--committed")
	must(t, "0\n0\n", "produce", "jobs", "--lines", "--delay", "300d", "--committed")
	must(t, "", "produce", "jobs", "1", "--delay", "0")
	out, _ := must(t, "", "consume", "jobs", "--wait", "30s", "--ack")
	want(t, "the message without a delay", out, `.* 1\n`)
	must(t, "", "produce", "jobs", "0", "--idempotency-key", "a", "--key", "k")
	due := time.Now().Add(time.Second)
	must(t, "", "produce", "jobs", "2", "--at", due.Format(time.RFC3339Nano), "--committed")
	from.Stop() // the ack is then on disk
	from.Start()
	t.Setenv("NARAD_ADDR", from.URL)
	file := filepath.Join(t.TempDir(), "backup")
	must(t, "", "backup", file)
	from.Stop()

	to := testutil.NewNode(t, filepath.Join(t.TempDir(), "data"))
	must(t, "", "restore", file, "--node-id", to.ID, "--data-dir", to.Dir)
	to.Start()
	t.Setenv("NARAD_ADDR", to.URL)
	out, _ = must(t, "", "consume", "jobs", "--wait", "30s", "--ack")
	if want(t, "the scheduled message", out, `.* 2\n`); time.Now().Before(due) {
		t.Error("it came early")
	}
	failsWith(t, "no message with", "", "cancel", "jobs", "a")
	must(t, "", "cancel", "jobs", "a", "--key", "k")
	replayed := ""
	for d, err := range to.Client().Replay(t.Context(), "jobs", client.ReplayOptions{}) {
		if replayed += string(d.Payload); err != nil {
			t.Fatal(err)
		}
	}
	if replayed != "12" && replayed != "21" {
		t.Errorf("replayed %q", replayed)
	}
	out, _ = must(t, "", "topic", "describe", "jobs")
	want(t, "the setting", out, `(?s).*Default delay: +1h\n.*`)
	must(t, "", "topic", "alter", "jobs", "--default-delay", "0")
	if d, err := to.Client().DescribeTopic(t.Context(), "jobs"); err != nil || d.DefaultDelay != 0 {
		t.Errorf("%+v, %v", d, err)
	}
}

func TestQ21OrderSurvivesBackupAndRestore(t *testing.T) {
	from := testutil.NewNode(t, t.TempDir())
	from.Start()
	t.Setenv("NARAD_ADDR", from.URL)
	must(t, "", "topic", "create", "jobs", "--ordering", "key", "--partitions", "1")
	must(t, "", "produce", "jobs", "0", "--key", "a", "--delay", "300d")
	must(t, "1\n2\n", "produce", "jobs", "--key", "a", "--lines")
	must(t, "", "produce", "jobs", "3", "--key", "b")
	file := filepath.Join(t.TempDir(), "backup")
	must(t, "", "backup", file)
	from.Stop()

	to := testutil.NewNode(t, filepath.Join(t.TempDir(), "data"))
	must(t, "", "restore", file, "--node-id", to.ID, "--data-dir", to.Dir)
	to.Start()
	t.Setenv("NARAD_ADDR", to.URL)
	for _, payload := range []string{"1", "3"} { // 2 waits behind the lease of 1
		ds, err := to.Client().Receive(t.Context(), "jobs", client.ReceiveOptions{Max: 1, Wait: 10 * time.Second, Lease: time.Hour})
		if err != nil || len(ds) != 1 || string(ds[0].Payload) != payload {
			t.Fatalf("%+v, %v; want %s", ds, err, payload)
		}
	}
}
