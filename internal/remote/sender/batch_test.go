package sender

import (
	"reflect"
	"strings"
	"testing"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/storage/commitlog"
)

// A new field of a stored record fails this test until it is listed here. What a user sent has to
// be in every form of a batch: a target that does not know it rejects the batch, and the link waits.
func TestFMT27EveryFormOfABatchCarriesUserData(t *testing.T) {
	rec := commitlog.Stored{Content: model.Content{Key: []byte("the-key"), Payload: []byte("\x00\x00\x00"), Attrs: model.Attributes("\x02\x01a")}}
	sent := map[string]string{"Key": `"key":"the-key"`, "Payload": `"payload":"AAAA"`, "Attrs": `"attributes":"AgFh"`}
	local := map[string]bool{"Offset": true, "CommittedAt": true, "DedupID": true} // the target assigns its own
	for _, b := range []batch{{}, {opaque: true}, {origin: "o", topicID: "id"}} {
		b.encode([]*commitlog.Stored{&rec}, 1<<20)
		for _, field := range reflect.VisibleFields(reflect.TypeOf(rec)) {
			if want, ok := sent[field.Name]; field.IsExported() && !field.Anonymous && !local[field.Name] && (!ok || !strings.Contains(string(b.body), want)) {
				t.Errorf("Stored.%s is missing from %s", field.Name, b.body)
			}
		}
	}
}
