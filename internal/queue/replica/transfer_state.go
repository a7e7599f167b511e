package replica

import (
	"bytes"
	"encoding/binary"
	"encoding/gob"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"
	"syscall"

	"github.com/klauspost/compress/s2"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/peer"
	"github.com/narad-mq/narad/internal/queue/lease"
	"github.com/narad-mq/narad/internal/storage/disk"
)

// handOverFile is the sidecar file that holds the queue state from a leadership transfer until the new leader starts.
const handOverFile = "handover"

// Limits of that file, in bytes.
const (
	handOverMax     = 15 << 20            // together with the other files of its request; about 600,000 leases
	handOverJSONMax = peer.AppendBytesMax // what an older release reads; about 60,000 leases
	handOverRawMax  = 256 << 20           // uncompressed
)

// handOverMagic begins the file, followed by the CRC-32C of the rest as a big-endian u32, and a transferState as gob
// in one S2 block. An older release reads and writes JSON instead.
const handOverMagic = "NHO2"

// TransfersQueue reports whether a request transfers the queue state to the follower.
func TransfersQueue(s *peer.AppendRequest) bool {
	return slices.ContainsFunc(s.Files, func(f peer.Sidecar) bool { return f.Name == handOverFile })
}

// transferState is the content of handOverFile. The names of its fields, and of those of lease.State, are part of the
// format.
type transferState struct {
	Epoch uint64       `json:"epoch"` // the epoch at which the successor will lead
	Queue *lease.State `json:"queue"`
}

// encode returns the file's content, as JSON for an older release, and whether it fits in room bytes. It shortens the
// reasons of nacks if that makes it fit.
func (l transferState) encode(older bool, room int) (b []byte, fits bool, err error) {
	if older {
		b, err = json.Marshal(l)
		return b, len(b) <= min(room, handOverJSONMax), err
	}
	for _, reasonBytes := range []int{model.ReasonBytesMax, 64, 0} {
		if b != nil {
			queue := *l.Queue
			queue.Entries = slices.Clone(queue.Entries)
			for i := range queue.Entries {
				if e := &queue.Entries[i]; len(e.Reason) > reasonBytes {
					e.Reason = strings.ToValidUTF8(e.Reason[:reasonBytes], "")
				}
			}
			l.Queue = &queue
		}
		var raw bytes.Buffer
		if err := gob.NewEncoder(&raw).Encode(l); err != nil {
			return nil, false, err
		}
		body := s2.Encode(nil, raw.Bytes())
		b = append(binary.BigEndian.AppendUint32([]byte(handOverMagic), disk.CRC32C(0, body)), body...)
		if len(b) <= room && raw.Len() <= handOverRawMax {
			return b, true, nil
		}
	}
	return b, false, nil
}

// decodeTransferState reads both forms of the file.
func decodeTransferState(b []byte) (l transferState, ok bool) {
	rest, compact := bytes.CutPrefix(b, []byte(handOverMagic))
	if !compact {
		ok = json.Unmarshal(b, &l) == nil
		return l, ok
	}
	if len(rest) < 4 || binary.BigEndian.Uint32(rest) != disk.CRC32C(0, rest[4:]) {
		return l, false
	}
	if n, err := s2.DecodedLen(rest[4:]); err != nil || n > handOverRawMax {
		return l, false
	}
	raw, err := s2.Decode(nil, rest[4:])
	ok = err == nil && gob.NewDecoder(bytes.NewReader(raw)).Decode(&l) == nil
	return l, ok
}

// at returns the queue state for a leader that starts at epoch. It returns nil for any epoch but the intended one,
// because the transfer may have failed and the old leader may have continued.
func (l *transferState) at(epoch uint64) *lease.State {
	if l.Epoch != epoch {
		return nil
	}
	return l.Queue
}

// TransferredQueue returns the queue state that the previous leader transferred for this epoch. The state is nil if there was no
// transfer, or the file is damaged. The caller calls done after loading the state, so that it is used only once.
func TransferredQueue(fsys disk.FS, dir string, epoch uint64) (queue *lease.State, done func() error, err error) {
	name := path.Join(dir, handOverFile)
	b, err := disk.ReadFile(fsys, name, handOverMax)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, func() error { return nil }, nil
	}
	if errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE) {
		return nil, nil, fmt.Errorf("take over delivery state: %w", err) // a retry may get a file descriptor
	}
	done = func() error {
		if err := fsys.Remove(name); err != nil {
			return fmt.Errorf("take over delivery state: %w", err)
		}
		return nil
	}
	l, ok := decodeTransferState(b)
	if err != nil || !ok {
		return nil, done, nil // the position and the delivery state suffice; leased messages are redelivered
	}
	return l.at(epoch), done, nil
}
