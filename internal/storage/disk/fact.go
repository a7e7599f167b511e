package disk

import (
	"encoding/binary"
	"hash/crc32"
)

// FactSize is the size in bytes of a fact: a small file that holds one checksummed int64. A fact fits in
// one sector, so an in-place overwrite leaves either the old value or the new one.
const FactSize = 16

// EncodeFact encodes one int64 as a fact:
//
//	 0         4                    12        16
//	+---------+--------------------+---------+
//	| magic   | value (big endian) | CRC-32C |
//	+---------+--------------------+---------+
//
// The CRC covers the 12 bytes before it. Magics in use: NHW1 (hwm), NCP1
// (dispatch.checkpoint), NKC1 (keys-cleared.offset).
func EncodeFact(magic [4]byte, v int64) (b [FactSize]byte) {
	copy(b[:4], magic[:])
	binary.BigEndian.PutUint64(b[4:12], uint64(v))
	binary.BigEndian.PutUint32(b[12:], CRC32C(0, b[:12]))
	return b
}

// DecodeFact reads what EncodeFact wrote. ok is false for any other length or magic and a
// wrong CRC: a zero-filled fact never reads as the value 0.
func DecodeFact(magic [4]byte, b []byte) (v int64, ok bool) {
	if len(b) != FactSize || [4]byte(b[:4]) != magic || binary.BigEndian.Uint32(b[12:]) != CRC32C(0, b[:12]) {
		return 0, false
	}
	return int64(binary.BigEndian.Uint64(b[4:12])), true
}

// CRC32C extends crc, which starts as 0, with the CRC-32C of b. crc32.MakeTable returns a cached table.
func CRC32C(crc uint32, b []byte) uint32 {
	return crc32.Update(crc, crc32.MakeTable(crc32.Castagnoli), b)
}
