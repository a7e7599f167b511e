package preflight

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/storage/deliveries"
	"github.com/narad-mq/narad/internal/storage/disk"
)

func TestQ1CheckKnowsTheVersionOfTheDeliveryState(t *testing.T) {
	current, _ := deliveries.Encode([]deliveries.Entry{{Count: 1}}, "", 1024)
	for content, newer := range map[string]bool{string(current): false, "damaged": false, "NDS2": true} {
		dir := t.TempDir()
		file := filepath.Join(dir, "topics", "jobs", "p00000", deliveries.FileName)
		if err := errors.Join(os.MkdirAll(filepath.Dir(file), 0o700), os.WriteFile(file, []byte(content), 0o600)); err != nil {
			t.Fatal(err)
		}
		err := checkFormats(disk.OS{}, dir)
		if (err != nil) != newer || newer && (!errors.Is(err, model.ErrFormatVersion) || !strings.Contains(err.Error(), deliveries.FileName)) {
			t.Errorf("%q: %v", content, err)
		}
	}
}
