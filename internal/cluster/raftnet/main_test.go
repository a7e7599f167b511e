package raftnet

import (
	"cmp"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"go.uber.org/goleak"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/base/telemetry"
)

const testWait = 10 * time.Second

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// listen opens a transport on loopback that takes connections and answers nothing.
func listen(t testing.TB, o Options) *Transport {
	t.Helper()
	o.BindAddr, o.Clock, o.Logger, o.RaftLog = "127.0.0.1:0", cmp.Or(o.Clock, clock.Real()), telemetry.Discard(), hclog.NewNullLogger()
	o.Cluster = func() model.ID { return model.ID{} }
	tr, err := Listen(o)
	must(t, err)
	t.Cleanup(func() { must(t, tr.Close()) })
	return tr
}
