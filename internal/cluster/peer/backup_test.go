package peer

import (
	"encoding/hex"
	"reflect"
	"strings"
	"testing"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/noderpc"
	"github.com/narad-mq/narad/internal/storage/commitlog"
)

func roundTrip[M any](t *testing.T, m M, encode func(M) noderpc.Encoder, decode func(*noderpc.Decoder) (M, error), golden string) {
	t.Helper()
	b := encode(m)
	if back, err := decode(noderpc.NewDecoder(b)); hex.EncodeToString(b) != strings.ReplaceAll(golden, " ", "") || err != nil || !reflect.DeepEqual(m, back) {
		t.Errorf("%+v is %x, and reads as %+v, %v", m, []byte(b), back, err)
	}
}

func TestBackupMessagesGolden(t *testing.T) {
	roundTrip(t, LogRange{"t", "i", 1, 2, 3}, LogRange.encode, decodeLogRange, "0000000174 0000000169 00000001 0000000000000002 0000000000000003")
	roundTrip(t, Backlog{[][]byte{{9}}, 1, 2, true, 3, model.ID{4}}, Backlog.encode, decodeBacklog, "0000000000000001 0000000000000002 01 0000000000000003 04000000000000000000000000000000 00000001 0000000109")
	h, history := History{3, model.Volume{Node: "n", Instance: model.ID{4}}}, "0000000000000003 000000016e 04000000000000000000000000000000"
	roundTrip(t, Extent{1, 2, []Sidecar{{"f", []byte{9}}}, h}, Extent.answer, decodeExtentAnswer, history+"0000000000000001 0000000000000002 00000001 0000000166 0000000109")
	roundTrip(t, Frames{commitlog.Chunk{Frames: []byte{9}, Next: 2}, true, h}, Frames.answer, decodeFramesAnswer, history+"01 0000000000000002"+strings.Repeat("00", 36)+"0000000109")
}
