package peer

import (
	"context"
	"errors"
	"testing"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/noderpc"
)

var retried = model.Batch{PartitionKey: model.PartitionKey{Topic: "t", Partition: 3}, Since: 1_700_000_000_001,
	Records: []model.Record{{Content: model.Content{Payload: []byte("p")}, DedupID: model.SequenceDedupID(1, 2)}}}

// commitOnceMessages are the golden vectors of op 63.
func commitOnceMessages() []message {
	receipt := func(name string, r model.Receipt, golden string) message {
		return message{
			name: name, want: r, golden: golden,
			encode: func(e *noderpc.Encoder) error { *e = encodeReceipt(r); return nil },
			decode: func(d *noderpc.Decoder) (any, error) { return decodeReceipt(d, r.Count) },
		}
	}
	return []message{
		{
			name: "commit once", want: retried,
			encode: func(e *noderpc.Encoder) error { _, err := encodeCommitOnce(e, retried); return err },
			decode: func(d *noderpc.Decoder) (any, error) { return decodeCommitOnce(d, model.LevelNewest) },
			golden: "0000018bcfe56801" + str("t") + "00000003" + "00000001" + "00" + "0000000000000000" + str("p") +
				"00000001" + "00000001" + "00000000" + "0000000000000001" + "0000000000000002",
		},
		receipt("all stored", model.Receipt{Count: 2, First: 7}, "0000000000000007"+"00000000"),
		receipt("duplicate and conflict", model.Receipt{Count: 2, Results: []model.Result{{Outcome: model.Duplicate, Offset: 9}, {Outcome: model.Conflict}}},
			"0000000000000000"+"00000002"+"01"+"0000000000000009"+"02"+"0000000000000000"),
	}
}

func TestReceiptThatDoesNotFitItsBatchIsRejected(t *testing.T) {
	for _, results := range [][]model.Result{{{}, {}}, {{Outcome: model.Skipped + 1}}} {
		if r, err := decodeReceipt(noderpc.NewDecoder(encodeReceipt(model.Receipt{Results: results})), 1); err == nil {
			t.Errorf("decoded %+v", r)
		}
	}
}

// NET-3: a peer without CommitOnce is not sent the records in vain again for 2 minutes.
func TestLevelsCommitOnce(t *testing.T) {
	n, c := newNode(t), newCaller(t, model.LevelNewest)
	Server{RPC: n, Level: model.Level32}.ServeCommitOnce(func(context.Context, model.Batch) (model.Receipt, error) {
		t.Error("it was served")
		return model.Receipt{}, nil
	})
	for range 2 {
		for range 3 {
			if _, err := c.CommitOnce(t.Context(), n.Addr(), retried); !errors.Is(err, ErrUnsupported) {
				t.Fatal(err)
			}
		}
		sent(t, c, noderpc.OpCommitOnce, 1)
		c.clock.Advance(unsupportedTTL)
	}
}

// reencodeCommitOnce is the row of op 63 in requestDecoders.
func reencodeCommitOnce(b []byte) (any, []byte, error) {
	r, err := decodeCommitOnce(noderpc.NewDecoder(b), model.LevelNewest)
	var e noderpc.Encoder
	_, _ = encodeCommitOnce(&e, r)
	return r, e, err
}
