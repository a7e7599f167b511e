package sqsapi

import (
	"reflect"
	"strconv"
	"strings"
	"testing"

	"github.com/narad-mq/narad/internal/base/model"
)

// BenchmarkBatch measures what the front end does for a full batch of messages of 1 KiB.
func BenchmarkBatch(b *testing.B) {
	c := &call{api: &API{receiptKeys: newReceiptKeys("secret", "")}}
	view, got := &model.TopicView{}, make([]model.Delivery, batchEntriesMax)
	var entries []string
	for i := range got {
		got[i].Payload = []byte(`{"id":12345,"kind":"order","text":"` + strings.Repeat("x", 987) + `"}`)
		got[i].Handle = model.Handle{Offset: int64(i), Nonce: 1}
		handles := c.api.receiptKeys.forTopic(&view.Topic)
		entries = append(entries, `{"Id":"`+strconv.Itoa(i)+`","ReceiptHandle":"`+handles.encode(receipt{Handle: got[i].Handle})+`"}`)
	}
	b.Run("receive", func(b *testing.B) {
		s := shapeOf("ReceiveMessage", reflect.TypeFor[receiveMessageOutput]())
		for b.Loop() {
			c.out = appendJSON(c.out[:0], s, reflect.ValueOf(c.showDeliveries(&receiveMessageInput{}, view, got, c.start)).Elem())
		}
	})
	b.Run("delete", func(b *testing.B) {
		s := shapeOf("DeleteMessageBatch", reflect.TypeFor[deleteMessageBatchInput]())
		body := []byte(`{"QueueUrl":"http://localhost/000000000000/q","Entries":[` + strings.Join(entries, ",") + `]}`)
		for b.Loop() {
			var in deleteMessageBatchInput
			if err := decodeJSON(body, s, reflect.ValueOf(&in).Elem()); err != nil {
				b.Fatal(err)
			}
			handles := c.api.receiptKeys.forTopic(&view.Topic)
			for _, e := range in.Entries {
				if _, ok := handles.decode(e.ReceiptHandle); !ok {
					b.Fatalf("handle %q is rejected", e.ReceiptHandle)
				}
			}
		}
	})
}
