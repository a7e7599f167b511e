package noderpc

import (
	"bytes"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"os"

	"github.com/narad-mq/narad/internal/storage/disk"
)

// ResetKey derives the stateless reset tokens with which a restarted node tells a peer that it no
// longer knows a connection (RFC 9000 section 10.3). Anyone who sends a datagram can get such a
// token, so the key is random and independent of the cluster secret.
type ResetKey [32]byte

// The file of a reset key: magic, key, and the CRC-32C of both.
const (
	resetKeyMagic = "NRK1"
	resetKeySize  = len(resetKeyMagic) + len(ResetKey{}) + 4
)

func newResetKey() (k ResetKey) {
	rand.Read(k[:]) // never fails since Go 1.24: it crashes the program instead
	return k
}

// KeepResetKey returns the key stored in the file name, and creates the file if it is missing or
// invalid. The returned key is usable even with an error. The next process may then have a
// different key, and peers detect the restart only when their connections stop responding. The file
// is not synced, because no connection survives a power loss.
func KeepResetKey(fsys disk.FS, name string) (ResetKey, error) {
	b, err := disk.ReadFile(fsys, name, int64(resetKeySize))
	if k, ok := decodeResetKey(b); ok && err == nil {
		return k, nil
	}
	if errors.Is(err, fs.ErrNotExist) {
		err = nil
	}
	k := newResetKey()
	f, failed := fsys.Open(name, os.O_RDWR|os.O_CREATE|os.O_TRUNC)
	if failed == nil {
		_, failed = f.WriteAt(encodeResetKey(k), 0)
		failed = errors.Join(failed, f.Close())
	}
	if failed != nil {
		return k, fmt.Errorf("persist the node RPC reset key: %w", errors.Join(err, failed))
	}
	return k, nil
}

func encodeResetKey(k ResetKey) []byte {
	b := append([]byte(resetKeyMagic), k[:]...)
	return binary.BigEndian.AppendUint32(b, crc32.Checksum(b, crc32.MakeTable(crc32.Castagnoli)))
}

func decodeResetKey(b []byte) (k ResetKey, ok bool) {
	if len(b) != resetKeySize {
		return k, false
	}
	copy(k[:], b[len(resetKeyMagic):])
	return k, bytes.Equal(b, encodeResetKey(k))
}
