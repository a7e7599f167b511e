package broker

import (
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/queue/commit"
)

func TestQ40ADuplicateOfAScheduledMessageGetsTheFirstID(t *testing.T) {
	r := newRig(t)
	v := r.create(view("t", 1))
	m := rec("later")
	m.DedupID, m.Attrs = model.KeyDedupID("k", &m.Content), m.Attrs.WithDueAt(r.clk.Now().Add(time.Second).UnixMilli())
	produce := func() model.MessageID {
		receipt, err := commit.Local(r.b)(t.Context(), model.Batch{PartitionKey: model.PartitionKey{Topic: "t"}, Records: []model.Record{m}})
		if err != nil {
			t.Fatal(err)
		}
		c := model.Content{Attrs: m.Attrs.WithID(receipt.At(0).FirstID)}
		return c.MessageID(m.DedupID, v.ID, 0, receipt.At(0).Offset)
	}
	first, pending := produce(), produce()
	var got []model.Delivery
	r.advance(time.Second, func() bool { got = r.consume("t", 1); return len(got) == 1 }, "the message to be due")
	if delivered := produce(); pending != first || got[0].ID != first || delivered != first {
		t.Errorf("the first has the id %s, its delivery %s, and its duplicates %s and %s", first, got[0].ID, pending, delivered)
	}
}
