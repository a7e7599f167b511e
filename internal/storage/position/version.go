package position

import (
	"errors"
	"io/fs"
	"math/bits"
	"path"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/storage/disk"
)

// slotFormatError returns a *model.FormatError if the slot in b has a later version.
//
// The checksum of this version does not cover the magic, so it cannot tell a damaged version byte
// from a later version with the same layout. Only a single flipped bit counts as damage.
func slotFormatError(b []byte) error {
	const at = len(slotMagic) - 1
	found := disk.LaterVersion(b, slotMagic, func(known []byte) bool {
		_, _, err := decodeSlot(known)
		return err == nil && bits.OnesCount8(b[at]^slotMagic[at]) == 1
	})
	if found == 0 {
		return nil
	}
	return &model.FormatError{Kind: "position version", Found: found, Reads: int(slotMagic[at] - '0')}
}

// CheckFormat returns a *model.FormatError if the position in a partition's directory has another
// version. It writes nothing, and ignores damage and files that it cannot read.
func CheckFormat(fsys disk.FS, dir string) error {
	name := path.Join(dir, FileName)
	if _, err := fsys.Stat(name); !errors.Is(err, fs.ErrNotExist) {
		_, err := readState(fsys, name, "")
		return model.InFile(err, name)
	}
	for _, old := range []string{"consumer.offset", "consumer.ahead"} {
		if _, err := fsys.Stat(path.Join(dir, old)); err == nil {
			return model.Format1Error(path.Join(dir, old))
		}
	}
	return nil
}
