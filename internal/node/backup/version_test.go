package backup

import (
	"encoding/binary"
	"errors"
	"strings"
	"testing"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/peer"
	"github.com/narad-mq/narad/internal/storage/disk"
)

func TestFMT7NewerContentOfAnArchiveIsNotCorrupt(t *testing.T) {
	frame := []byte(segment[36:])
	frame[51] = 99
	binary.BigEndian.PutUint32(frame[39:], disk.CRC32C(0, frame[47:]))
	binary.BigEndian.PutUint32(frame[43:], disk.CRC32C(disk.CRC32C(0, []byte(segment[4:24])), frame[2:43]))
	for _, c := range []struct {
		entry      int
		with, want string
	}{
		{1, "A\x63 and anything", "WAL record version 99"},
		{2, `U{"username":"admin","colour":1}`, "colour"},
		{9, extent(0, 3, peer.Sidecar{Name: "consumer.position", Data: []byte("NPO2")}), "position version 2"},
		{9, extent(0, 3, peer.Sidecar{Name: "fanout-u.offset", Data: []byte(`{"version":2}`)}), "cursor version 2"},
		{10, strings.Replace(golden()[10], "NSG1\x00", "NSG2\x01", 1), "segment version 2"},
		{10, strings.Replace(golden()[10], segment[36:], string(frame), 1), "record version 99"},
	} {
		entries := golden()
		entries[c.entry] = c.with
		_, err := verify(t, seal(entries))
		if !errors.Is(err, model.ErrFormatVersion) || errors.Is(err, model.ErrCorrupt) || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: %v", c.want, err)
		}
	}
}
