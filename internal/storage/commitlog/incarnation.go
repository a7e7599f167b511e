package commitlog

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/storage/disk"
)

// IncarnationOf returns the topic incarnation in the first valid segment header of a partition directory, or ""
// if there are no segments. If no segment has a valid header, the error matches model.ErrCorrupt.
func IncarnationOf(fsys disk.FS, dir string) (model.Incarnation, error) {
	segs, err := listSegments(fsys, dir)
	if err != nil {
		return "", err
	}
	for _, s := range segs {
		f, err := fsys.Open(path.Join(dir, segmentName(s.base)), os.O_RDONLY)
		if err != nil {
			return "", err
		}
		var b [segmentHeaderSize]byte
		_, err = f.ReadAt(b[:], 0)
		if err = errors.Join(err, f.Close()); err != nil && !errors.Is(err, io.EOF) && !disk.IsMediumError(err) {
			return "", err
		}
		if h, version := parseSegmentHeader(b[:]); version != 0 {
			return h.incarnation, nil
		}
	}
	if len(segs) > 0 {
		return "", fmt.Errorf("%w: no segment in %s names its topic incarnation", model.ErrCorrupt, dir)
	}
	return "", nil
}
