package node

import (
	"errors"
	"path/filepath"
	"strings"
	"testing"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/base/telemetry"
	"github.com/narad-mq/narad/internal/storage/disk"
	"github.com/narad-mq/narad/internal/storage/identity"
)

func TestFMT23ANodeIsNotMarkedWithAFormatThatItCannotRead(t *testing.T) {
	dir := filepath.ToSlash(t.TempDir())
	before, err := identity.Open(disk.OS{}, dir, "n1")
	if err != nil {
		t.Fatal(err)
	}
	mark := formatMark{fs: disk.OS{}, dir: dir, node: "n1", log: telemetry.Discard()}
	if err := mark.raise(model.NewestDataFormat + 1); !errors.Is(err, model.ErrUnavailable) || !strings.Contains(err.Error(), `node "n1"`) {
		t.Errorf("got %v", err)
	}
	if after, err := identity.Read(disk.OS{}, dir, "n1"); after != before || err != nil || mark.get() != model.DataFormat2 {
		t.Errorf("identity %+v, %v, format %d", after, err, mark.get())
	}
}
