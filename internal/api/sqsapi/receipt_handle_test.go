package sqsapi

import (
	"testing"

	"github.com/narad-mq/narad/internal/base/model"
)

var (
	goldenTopic   = model.Topic{Name: "jobs", ID: "0123456789abcdef"}
	goldenReceipt = receipt{Handle: model.Handle{Partition: 1, Offset: 2, Nonce: 3}, receivedAt: 1_700_000_001_000, sentAt: 1_700_000_000_000}
)

// goldenHandle is goldenReceipt under the secret "secret". Consumers hold handles across an upgrade.
const goldenHandle = "AQAAAAEAAAAAAAAAAgAAAAAAAAADAAABi8_la-gAAAGLz-VoAAJgV4NLSMilvBvJ0ffastI"

func TestSQS108GoldenHandle(t *testing.T) {
	c := newReceiptKeys("secret", "").forTopic(&goldenTopic)
	for range 2 {
		if got := c.encode(goldenReceipt); got != goldenHandle {
			t.Errorf("encoded %s", got)
		}
		if got, ok := c.decode(goldenHandle); !ok || got != goldenReceipt {
			t.Errorf("decoded %+v, %v", got, ok)
		}
	}
}

func TestSQS108AHandleBelongsToItsTopicAndSecret(t *testing.T) {
	for _, c := range []struct {
		secret, previous string
		topic            model.Topic
		valid            bool
	}{
		{"new", "secret", goldenTopic, true},
		{"secret", "old", goldenTopic, true},
		{"new", "", goldenTopic, false},
		{"", "", goldenTopic, false},
		{"secret", "", model.Topic{Name: "other", ID: goldenTopic.ID}, false},
		{"secret", "", model.Topic{Name: "jobs", ID: "fedcba9876543210"}, false},
		{"secret", "", model.Topic{Name: "jobs", ID: goldenTopic.ID, RestoreID: model.ID{1}}, false},
	} {
		codec := newReceiptKeys(c.secret, c.previous).forTopic(&c.topic)
		if _, ok := codec.decode(goldenHandle); ok != c.valid {
			t.Errorf("%+v: valid is %v", c, ok)
		}
	}
}

// A single node can be started with the previous secret alone, which still opens its access keys.
func TestSQS108OnlyAPreviousSecretSignsHandles(t *testing.T) {
	secured, public := newReceiptKeys("", "secret").forTopic(&goldenTopic), newReceiptKeys("", "").forTopic(&goldenTopic)
	if got := secured.encode(goldenReceipt); got != goldenHandle {
		t.Errorf("encoded %s", got)
	}
	if _, ok := secured.decode(public.encode(goldenReceipt)); ok {
		t.Error("a handle that anybody can make is valid")
	}
}

func FuzzReceiptHandle(f *testing.F) {
	f.Add(goldenHandle)
	for i := range len(goldenHandle) {
		f.Add(goldenHandle[:i])
		f.Add(goldenHandle[:i] + "B" + goldenHandle[i+1:])
		f.Add(goldenHandle[:i] + "\n" + goldenHandle[i+1:])
	}
	f.Fuzz(func(t *testing.T, handle string) {
		c := newReceiptKeys("secret", "old").forTopic(&goldenTopic)
		if r, ok := c.decode(handle); ok != (handle == goldenHandle) {
			t.Errorf("%q decodes to %+v, %v", handle, r, ok)
		}
	})
}
