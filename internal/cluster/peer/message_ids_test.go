package peer

import (
	"context"
	"encoding/hex"
	"reflect"
	"testing"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/noderpc"
)

const idVector = "00000001" + "01000000000000000000000000000002"

func TestQ40IDsFollowWhatAnOlderReleaseReads(t *testing.T) {
	ds := leased("t", 1, 1)
	ds[0].ID = model.MessageID{0: 1, 15: 2}
	old, _ := deliver(ds)
	q := &queue{consume: func(context.Context, ConsumeRequest) ([]model.Delivery, error) { return ds, nil }}
	for partition, backlog := range map[int]string{AnyPartition: "00000003", 1: "ffffffff"} {
		res, err := serveConsume(t.Context(), q, ConsumeRequest{ConsumeRequest: model.ConsumeRequest{Topic: "t", Partition: partition, Max: 1}})
		if got, want := hex.EncodeToString(res.Body), hex.EncodeToString(old.Body)+backlog+idVector; err != nil || got != want {
			t.Errorf("response %s, want %s: %v", got, want, err)
		}
	}
	plain := model.Receipt{Count: 1, Results: []model.Result{{Outcome: model.Duplicate, Offset: 7}}}
	r := model.Receipt{Count: 1, Results: []model.Result{{Outcome: model.Duplicate, Offset: 7, FirstID: ds[0].ID}}}
	got, err := decodeReceipt(noderpc.NewDecoder(encodeReceipt(r)), 1)
	if text := hex.EncodeToString(encodeReceipt(r)); err != nil || !reflect.DeepEqual(got, r) || text != hex.EncodeToString(encodeReceipt(plain))+idVector {
		t.Errorf("receipt %s is %+v, %v", text, got, err)
	}
}

// FuzzMessageIDs: an id is whole or absent.
func FuzzMessageIDs(f *testing.F) {
	whole, _ := hex.DecodeString(idVector)
	f.Add(whole)
	f.Add(whole[:len(whole)-1])
	f.Fuzz(func(t *testing.T, b []byte) {
		var id model.MessageID
		decodeMessageIDs(noderpc.NewDecoder(b), 1, func(int) *model.MessageID { return &id })
		if !id.IsZero() && (len(b) < len(whole) || id != model.MessageID(b[lengthBytes:])) {
			t.Fatalf("%x gives %s", b, id)
		}
	})
}
