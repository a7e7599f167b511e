package ingress

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/testing/disktest"
	"github.com/narad-mq/narad/internal/testing/testutil"
)

func TestFMT28EveryProduceWithAttributesNeedsFormat3(t *testing.T) {
	w := newWorld()
	w.create("t", idA, 3)
	plain := Message{Content: model.Content{Payload: text("m")}, Partition: AnyPartition}
	attributed, invalid := plain, plain
	attributed.Attrs, invalid.Attrs = testutil.HeaderAttributes("a", "b"), model.Attributes("\xf0\x00")
	synctest.Test(t, func(t *testing.T) {
		o, asked := w.options(disktest.NewSim(1), clock.Real()), 0
		o.RequireFormat = func(_ context.Context, f model.DataFormat) error {
			asked++
			return &model.HeldBackError{Format: f}
		}
		in := mustOpen(t, o)
		defer mustClose(t, in)
		stream := Stream{Origin: "o", Positions: []SourcePosition{{0, 0}, {1, 0}}}
		for name, produce := range map[string]func(Message) error{
			"Accept":       func(m Message) error { return in.Accept(bg, "t", m) },
			"idempotent":   func(m Message) error { m.IdempotencyKey = "k"; return in.Accept(bg, "t", m) },
			"AcceptMany":   func(m Message) error { return in.AcceptMany(bg, "t", []Message{plain, m}) },
			"Commit":       func(m Message) error { _, err := in.Commit(bg, "t", m); return err },
			"CommitMany":   func(m Message) error { _, err := in.CommitMany(bg, "t", []Message{m, plain}); return err },
			"CommitStream": func(m Message) error { return in.CommitStream(bg, "t", stream, []Message{plain, m}) },
		} {
			asked = 0
			if err := produce(invalid); !errors.Is(err, model.ErrInvalid) || asked != 0 {
				t.Errorf("%s of an unknown attribute: asked for the format %d times, %v", name, asked, err)
			}
			if e, ok := errors.AsType[*model.HeldBackError](produce(attributed)); !ok || e.Format != model.DataFormat3 || asked != 1 {
				t.Errorf("%s: asked for the format %d times, %v", name, asked, e)
			}
		}
		local := plain
		local.Attrs = model.Attributes("\xf4\x00")
		if err := in.CommitStream(bg, "t", stream, []Message{plain, local}); !strings.Contains(fmt.Sprint(err), "does not travel") {
			t.Errorf("a local attribute from another cluster: %v", err)
		}
		mustAccept(t, in, "t", plain)
		after(time.Second)
		if n := w.all()["m"]; n != 1 {
			t.Errorf("%d messages are stored, want only the one without attributes", n)
		}
	})
}

func TestReappendKeepsAttributes(t *testing.T) {
	w := newWorld()
	w.create("t", idA, 3)
	run(t, w, func(t *testing.T, in *Ingress) {
		in.StopDispatch()
		r := attributedRecord("\x02\x02hi")
		if err := appendCopies(in.log, in.waits, []item{{n: 1, rec: r}}); err != nil {
			t.Fatal(err)
		}
		got, _, err := fetch(in.log, []item{{seq: in.log.Next() - 1, n: 1}})
		if err != nil || string(got[0].rec.Attrs) != string(r.Attrs) {
			t.Errorf("got %+v, %v", got[0].rec, err)
		}
	})
}
