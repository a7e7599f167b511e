package peer

import (
	"testing"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/noderpc"
)

func FuzzManageRequest(f *testing.F) {
	golden, err := manageRequest[model.PurgeRequest]{model.PartitionID{Topic: "t", Incarnation: "00112233aabbccdd", Partition: 2}, model.PurgeRequest{Storage: true}}.encode()
	const want = `{"topic":"t","id":"00112233aabbccdd","partition":2,"args":{"settle":false,"storage":true}}`
	if err != nil || string(noderpc.NewDecoder(golden).Bytes()) != want {
		f.Fatalf("%q, %v; want %s", golden, err, want)
	}
	f.Add([]byte(golden))
	f.Fuzz(func(t *testing.T, b []byte) {
		r, err := decodeManage[model.PurgeRequest](noderpc.NewDecoder(b))
		if err != nil {
			return
		}
		e, _ := r.encode()
		if again, err := decodeManage[model.PurgeRequest](noderpc.NewDecoder(e)); err != nil || again != r {
			t.Errorf("%+v came back as %+v, %v", r, again, err)
		}
	})
}
