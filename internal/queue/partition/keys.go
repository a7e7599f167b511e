package partition

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/queue/dedup"
	"github.com/narad-mq/narad/internal/storage/disk"
)

// keysMarkFile is the sidecar file that holds the dedup.KeysMark of the last purge that cleared the idempotency
// keys: two facts (disk.EncodeFact), the offset and the time. Its suffix has it replicated and backed up.
const keysMarkFile = "keys-cleared.offset"

// keysMarkReadMax leaves room for damage that has lengthened the file.
const keysMarkReadMax = 1 << 20

var keysMarkMagic = [4]byte{'N', 'K', 'C', '1'}

func encodeKeysMark(m dedup.KeysMark) []byte {
	offset, at := disk.EncodeFact(keysMarkMagic, m.Offset), disk.EncodeFact(keysMarkMagic, m.At)
	return append(offset[:], at[:]...)
}

func decodeKeysMark(b []byte) (m dedup.KeysMark, ok bool) {
	half := min(len(b), disk.FactSize)
	offset, okOffset := disk.DecodeFact(keysMarkMagic, b[:half])
	at, okAt := disk.DecodeFact(keysMarkMagic, b[half:])
	if !okOffset || !okAt {
		return m, false
	}
	return dedup.KeysMark{Offset: offset, At: at}, true
}

// KeyWindow implements dedup.Partition.
func (p *Partition) KeyWindow() time.Duration {
	if p.opts.KeyWindow == nil {
		return new(model.Topic).DedupWindow()
	}
	return p.opts.KeyWindow()
}

// KeysCleared implements dedup.Partition. A damaged file counts as missing, so the cleared keys apply again
// until their window ends.
func (p *Partition) KeysCleared() (dedup.KeysMark, error) {
	b, err := disk.ReadFile(p.opts.Log.FS, path.Join(p.Dir(), keysMarkFile), keysMarkReadMax)
	if errors.Is(err, fs.ErrNotExist) {
		return dedup.KeysMark{}, nil
	}
	if err != nil && !disk.IsMediumError(err) {
		return dedup.KeysMark{}, fmt.Errorf("read %s of %s: %w", keysMarkFile, p.key, err)
	}
	mark, ok := decodeKeysMark(b)
	if !ok {
		p.logger.Warn("file is damaged; idempotency keys that a purge cleared apply again",
			"topic", p.key.Topic, "partition", p.key.Partition, "file", keysMarkFile)
	}
	return mark, nil
}

// clearKeys durably forgets the idempotency keys of all committed messages. The caller flushes the
// followers.
func (p *Partition) clearKeys(ctx context.Context) error {
	return p.dedup.ClearKeys(ctx, func(mark dedup.KeysMark) error {
		if mark.Offset == 0 {
			return nil // no keys, and perhaps no directory
		}
		return disk.WriteFileAtomic(p.opts.Log.FS, path.Join(p.Dir(), keysMarkFile), encodeKeysMark(mark))
	})
}
